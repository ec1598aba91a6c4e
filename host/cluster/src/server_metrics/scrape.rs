//! Scrapes every instance at its own address, using the server's TLS name.

use std::{fmt, net::SocketAddr, sync::Arc, time::Duration};

use kperf_engine::config::Target;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::{
    address_scrape::AddressScrape,
    error::ScrapeError,
    http_get::{get, read_json},
    instance_discovery::{self, Endpoint, Origin, Resolve, SystemResolver},
    instance_registry::InstanceRegistry,
    metrics_request::MetricsClient,
    snapshot::InstanceSample,
};
use crate::{
    api::{Idempotent, retry_transient, transient_status},
    target::proxy::authority,
};

/// Timeout for scraping one address, from the first dial to the end of the last response.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for each step of instance discovery.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub struct ScrapeFailure {
    /// The name of the instance, or the address and port if no instance is known there.
    pub instance: String,
    pub origin: Origin,
    pub error: ScrapeError,
}

#[derive(Clone, Debug, Default)]
pub struct Scrape {
    /// One sample per process, even if the process has several addresses.
    pub samples: Vec<InstanceSample>,
    pub failures: Vec<ScrapeFailure>,
}

impl Scrape {
    /// Returns the number of cores of each instance, or `None` where it is unknown.
    pub fn cores(&self) -> Vec<(String, Option<u32>)> {
        let failed = self
            .failures
            .iter()
            .filter(|failure| failure.origin == Origin::Url)
            .map(|failure| (failure.instance.clone(), None));
        self.samples
            .iter()
            .map(|sample| (sample.instance.clone(), sample.cores()))
            .chain(failed)
            .collect()
    }
}

/// Scrapes the instances of an API server. Clones share the instances that they have seen.
///
/// ```no_run
/// # async fn example(target: &kperf_engine::config::Target) {
/// use kperf_cluster::server_metrics::{ScrapeDelta, Scraper};
/// let scraper = Scraper::discover(target).await;
/// let before = scraper.scrape().await;
/// let after = scraper.scrape().await;
/// for delta in ScrapeDelta::between(&before, &after).instances {
///     println!("{}: {:?} CPU seconds", delta.instance, delta.counters.cpu_seconds);
/// }
/// # }
/// ```
#[derive(Clone)]
pub struct Scraper {
    client: Arc<MetricsClient>,
    endpoints: Vec<Endpoint>,
    registry: Arc<Mutex<InstanceRegistry>>,
    /// The error from resolving the host name.
    resolve_error: Option<String>,
    timeout: Duration,
}

impl fmt::Debug for Scraper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scraper")
            .field("url", &self.client.target.url())
            .field("endpoints", &self.endpoints)
            .finish_non_exhaustive()
    }
}

impl Scraper {
    /// Discovers the instances: all addresses of the host name and, if certificates are verified, the addresses in the
    /// EndpointSlice. Each of the two steps takes at most five seconds. A failure to resolve the name is reported by
    /// [`Self::scrape`].
    pub async fn discover(target: &Target) -> Self {
        Self::discover_with(target, &SystemResolver).await
    }

    pub async fn discover_with(target: &Target, resolver: &dyn Resolve) -> Self {
        let mut scraper = Self {
            client: Arc::new(MetricsClient::new(target.clone())),
            registry: Arc::default(),
            endpoints: Vec::new(),
            resolve_error: None,
            timeout: SCRAPE_TIMEOUT,
        };
        match tokio::time::timeout(
            DISCOVERY_TIMEOUT,
            instance_discovery::resolve_endpoints(target, resolver),
        )
        .await
        {
            Ok(Ok(endpoints)) if !endpoints.is_empty() => scraper.endpoints = endpoints,
            Ok(Ok(_)) => scraper.resolve_error = Some("the host name has no addresses".to_owned()),
            Ok(Err(error)) => scraper.resolve_error = Some(error.to_string()),
            Err(_) => scraper.resolve_error = Some("timed out resolving the host name".to_owned()),
        }
        // Requests carry the run's credentials, and only a verified certificate proves that an address from the
        // EndpointSlice belongs to the cluster. A proxy may reach different addresses than this machine does.
        let verifies_certificates = target.tls.as_ref().is_some_and(|tls| tls.is_verified);
        if verifies_certificates && target.proxy.is_none() {
            let slice_addresses =
                tokio::time::timeout(DISCOVERY_TIMEOUT, scraper.endpoint_slice_addresses()).await;
            for address in slice_addresses.unwrap_or_default() {
                if scraper
                    .endpoints
                    .iter()
                    .all(|endpoint| endpoint.address != Some(address))
                {
                    scraper
                        .endpoints
                        .push(Endpoint::direct(address, Origin::Cluster));
                }
            }
        }
        tracing::debug!(endpoints = ?scraper.endpoints, "discovered API server instances");
        scraper
    }

    /// Sets the timeout for scraping one address. The default is 10 s.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    pub fn addresses(&self) -> Vec<&str> {
        self.endpoints
            .iter()
            .map(|endpoint| endpoint.name.as_str())
            .collect()
    }

    /// Scrapes all addresses concurrently, and reports each process once. An address with one instance receives one
    /// request. If several instances have been seen behind an address, the request is repeated on new connections until
    /// each has responded.
    pub async fn scrape(&self) -> Scrape {
        self.scrape_addresses(false).await
    }

    /// Like [`Self::scrape`], but sends a few more requests to find unknown instances behind a load balancer. The
    /// samples may be older than the return from this call by the duration of those requests.
    pub async fn scrape_all_instances(&self) -> Scrape {
        self.scrape_addresses(true).await
    }

    async fn scrape_addresses(&self, find_unknown: bool) -> Scrape {
        if let Some(reason) = &self.resolve_error {
            let target = &self.client.target;
            return Scrape {
                samples: Vec::new(),
                failures: vec![ScrapeFailure {
                    instance: authority(&target.host, target.port),
                    origin: Origin::Url,
                    error: ScrapeError::Connection(format!("{}: {reason}", target.host)),
                }],
            };
        }
        let mut tasks = JoinSet::new();
        for (index, endpoint) in self.endpoints.iter().enumerate() {
            let expected = self.registry.lock().expected_at(&endpoint.name);
            // An address from the EndpointSlice belongs to one instance.
            let find_unknown = find_unknown && endpoint.origin == Origin::Url;
            let scrape = AddressScrape::new(endpoint.clone(), expected, find_unknown)
                .run(Arc::clone(&self.client), self.timeout);
            tasks.spawn(async move { (index, scrape.await) });
        }
        let mut results = Vec::new();
        while let Some(result) = tasks.join_next().await {
            // A panic has already been reported.
            results.extend(result.ok());
        }
        // Addresses of the URL come first, so that they name an instance that is also in the EndpointSlice.
        results.sort_by_key(|(index, _)| *index);
        let results = results.into_iter().map(|(_, result)| result).collect();
        self.registry.lock().record(results)
    }

    /// Returns the addresses in the EndpointSlice; empty if it cannot be read.
    async fn endpoint_slice_addresses(&self) -> Vec<SocketAddr> {
        for endpoint in &self.endpoints {
            let attempt = || {
                get(
                    &self.client.target,
                    endpoint,
                    instance_discovery::ENDPOINT_SLICE_PATH,
                    "application/json",
                )
            };
            let response = retry_transient(Idempotent::Yes, attempt, |result| {
                let response = result.as_ref().ok()?;
                transient_status(response.status(), response.headers())
            });
            match response.await {
                Ok(response) if response.status().is_success() => {
                    let slice = read_json(response).await;
                    return slice.map_or_else(Vec::new, |slice| {
                        instance_discovery::ready_addresses(&slice)
                    });
                }
                Ok(response) => {
                    let status = response.status();
                    tracing::debug!(%status, "cannot read the API server's EndpointSlice");
                    return Vec::new();
                }
                Err(error) => {
                    tracing::debug!(%error, endpoint = endpoint.name, "API server address is unreachable");
                }
            }
        }
        Vec::new()
    }
}
