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
    resolver: Arc<dyn Resolve>,
    endpoints: Arc<Mutex<Vec<Endpoint>>>,
    registry: Arc<Mutex<InstanceRegistry>>,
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
        Self::discover_with(target, Arc::new(SystemResolver)).await
    }

    pub async fn discover_with(target: &Target, resolver: Arc<dyn Resolve>) -> Self {
        let scraper = Self {
            client: Arc::new(MetricsClient::new(target.clone())),
            resolver,
            endpoints: Arc::default(),
            registry: Arc::default(),
            timeout: SCRAPE_TIMEOUT,
        };
        let mut endpoints = scraper.resolve().await.unwrap_or_default();
        // Requests carry the run's credentials, and only a verified certificate proves that an address from the
        // EndpointSlice belongs to the cluster. A proxy may reach different addresses than this machine does.
        let verifies_certificates = target.tls.as_ref().is_some_and(|tls| tls.is_verified);
        if verifies_certificates && target.proxy.is_none() {
            let slice_addresses = scraper.endpoint_slice_addresses(&endpoints);
            let slice_addresses = tokio::time::timeout(DISCOVERY_TIMEOUT, slice_addresses).await;
            for address in slice_addresses.unwrap_or_default() {
                if (endpoints.iter()).all(|endpoint| endpoint.address != Some(address)) {
                    endpoints.push(Endpoint::direct(address, Origin::Cluster));
                }
            }
        }
        tracing::debug!(?endpoints, "discovered API server instances");
        *scraper.endpoints.lock() = endpoints;
        scraper
    }

    /// Returns the current addresses of the server's URL.
    async fn resolve(&self) -> Result<Vec<Endpoint>, String> {
        let resolve = instance_discovery::resolve_endpoints(&self.client.target, &*self.resolver);
        match tokio::time::timeout(DISCOVERY_TIMEOUT.min(self.timeout), resolve).await {
            Ok(Ok(endpoints)) if !endpoints.is_empty() => Ok(endpoints),
            Ok(Ok(_)) => Err("the host name has no addresses".to_owned()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("timed out resolving the host name".to_owned()),
        }
    }

    /// Sets the timeout for scraping one address. The default is 10 s.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    pub fn addresses(&self) -> Vec<String> {
        let endpoints = self.endpoints.lock();
        endpoints
            .iter()
            .map(|endpoint| endpoint.name.clone())
            .collect()
    }

    /// Scrapes all addresses concurrently, and reports each process once. An address with one instance receives one
    /// request. If several instances have been seen behind an address, the request is repeated on new connections until
    /// each has responded. The host name is resolved again, because a managed control plane changes its addresses.
    pub async fn scrape(&self) -> Scrape {
        self.scrape_addresses(false).await
    }

    /// Like [`Self::scrape`], but sends a few more requests to find unknown instances behind a load balancer. The
    /// samples may be older than the return from this call by the duration of those requests.
    pub async fn scrape_all_instances(&self) -> Scrape {
        self.scrape_addresses(true).await
    }

    async fn scrape_addresses(&self, find_unknown: bool) -> Scrape {
        let mut endpoints = self.endpoints.lock().clone();
        let mut tasks = JoinSet::new();
        // A slow resolver must not delay the samples of the known addresses.
        for endpoint in &endpoints {
            // An address from the EndpointSlice belongs to one instance.
            let find_unknown = find_unknown && endpoint.origin == Origin::Url;
            tasks.spawn(self.scrape_address(endpoint, find_unknown));
        }
        let current = match self.resolve().await {
            Ok(current) => current,
            Err(reason) if endpoints.is_empty() => return self.unresolved(&reason),
            Err(_) => endpoints.clone(),
        };
        for endpoint in &current {
            if endpoints.iter().all(|known| known.name != endpoint.name) {
                tasks.spawn(self.scrape_address(endpoint, true));
                endpoints.push(endpoint.clone());
            }
        }
        let mut results = Vec::new();
        while let Some(result) = tasks.join_next().await {
            // A panic has already been reported.
            results.extend(result.ok());
        }
        // Addresses of the URL come first, so that they name an instance that is also in the EndpointSlice.
        results.sort_unstable_by_key(|result| {
            endpoints.iter().position(|known| *known == result.endpoint)
        });

        let mut registry = self.registry.lock();
        // A former address stays while it responds, because open connections of the load may still use it.
        let is_retired = |result: &mut AddressScrape| {
            result.endpoint.origin == Origin::Url
                && result.samples.is_empty()
                && !current.contains(&result.endpoint)
        };
        for retired in results.extract_if(.., is_retired) {
            registry.forget_address(&retired.endpoint.name);
            endpoints.retain(|endpoint| *endpoint != retired.endpoint);
        }
        *self.endpoints.lock() = endpoints;
        registry.record(results)
    }

    fn scrape_address(
        &self,
        endpoint: &Endpoint,
        find_unknown: bool,
    ) -> impl Future<Output = AddressScrape> + use<> {
        let expected = self.registry.lock().expected_at(&endpoint.name);
        AddressScrape::new(endpoint.clone(), expected, find_unknown)
            .run(Arc::clone(&self.client), self.timeout)
    }

    fn unresolved(&self, reason: &str) -> Scrape {
        let target = &self.client.target;
        Scrape {
            samples: Vec::new(),
            failures: vec![ScrapeFailure {
                instance: authority(&target.host, target.port),
                origin: Origin::Url,
                error: ScrapeError::Connection(format!("{}: {reason}", target.host)),
            }],
        }
    }

    /// Returns the addresses in the EndpointSlice; empty if it cannot be read.
    async fn endpoint_slice_addresses(&self, endpoints: &[Endpoint]) -> Vec<SocketAddr> {
        for endpoint in endpoints {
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
