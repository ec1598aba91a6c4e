//! Scrapes every instance at its own address, using the server's TLS name.

use std::{
    fmt,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use http::{StatusCode, header};
use http_body_util::BodyExt as _;
use kperf_engine::config::Target;
use tokio::task::JoinSet;

use super::{
    error::ScrapeError,
    http_get::{connection_error, get, read_json},
    instance_discovery::{self, Endpoint, Origin, Resolve, SystemResolver},
    kernel_cpu_stats,
    prometheus_parser::Parser,
    snapshot::{InstanceSample, is_collected},
};
use crate::target::proxy::authority;

/// Timeout for scraping one instance, from dialling to the end of the response.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for each step of instance discovery.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Delays before the retries after a 429 or 503.
const RETRY_DELAYS: [Duration; 4] = [
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(200),
    Duration::from_millis(400),
];
/// Larger than the `/metrics` response of any API server.
const MAX_TEXT_BYTES: usize = 512 << 20;

#[derive(Clone, Debug)]
pub struct ScrapeFailure {
    /// Address and port.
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

/// Scrapes the instances of an API server.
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
    target: Arc<Target>,
    endpoints: Vec<Endpoint>,
    /// The error from resolving the host name.
    resolve_error: Option<String>,
    timeout: Duration,
}

impl fmt::Debug for Scraper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scraper")
            .field("url", &self.target.url())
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
            target: Arc::new(target.clone()),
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

    /// Sets the timeout for scraping one instance. The default is 10 s.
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

    /// Scrapes all instances concurrently. An instance with several addresses is reported once.
    pub async fn scrape(&self) -> Scrape {
        let mut scrape = Scrape::default();
        if let Some(reason) = &self.resolve_error {
            scrape.failures.push(ScrapeFailure {
                instance: authority(&self.target.host, self.target.port),
                origin: Origin::Url,
                error: ScrapeError::Connection(format!("{}: {reason}", self.target.host)),
            });
        }
        let mut tasks = JoinSet::new();
        for (index, endpoint) in self.endpoints.iter().cloned().enumerate() {
            let (target, timeout) = (Arc::clone(&self.target), self.timeout);
            tasks.spawn(async move {
                let result = tokio::time::timeout(timeout, scrape_with_retries(&target, &endpoint))
                    .await
                    .unwrap_or(Err(ScrapeError::Timeout(timeout)));
                (index, endpoint, result)
            });
        }
        let mut results = Vec::new();
        while let Some(result) = tasks.join_next().await {
            // A panic has already been reported.
            results.extend(result.ok());
        }
        // Addresses of the URL come first, so that they name an instance that is also in the EndpointSlice.
        results.sort_by_key(|(index, ..)| *index);
        for (_, endpoint, result) in results {
            match result {
                Ok(sample) => {
                    if !scrape.samples.iter().any(|existing| {
                        existing.start_time.is_some() && existing.is_same_process(&sample)
                    }) {
                        scrape.samples.push(sample);
                    }
                }
                Err(error) => scrape.failures.push(ScrapeFailure {
                    instance: endpoint.name,
                    origin: endpoint.origin,
                    error,
                }),
            }
        }
        scrape
    }

    /// Returns the addresses in the EndpointSlice; empty if it cannot be read.
    async fn endpoint_slice_addresses(&self) -> Vec<SocketAddr> {
        for endpoint in &self.endpoints {
            match get(
                &self.target,
                endpoint,
                instance_discovery::ENDPOINT_SLICE_PATH,
                "application/json",
            )
            .await
            {
                Ok((response, _)) if response.status().is_success() => {
                    let slice = read_json(response).await;
                    return slice.map_or_else(Vec::new, |slice| {
                        instance_discovery::ready_addresses(&slice)
                    });
                }
                Ok((response, _)) => {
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

/// Scrapes an instance, and retries if it responds with 429 or 503.
async fn scrape_with_retries(
    target: &Target,
    endpoint: &Endpoint,
) -> Result<InstanceSample, ScrapeError> {
    for delay in RETRY_DELAYS {
        match scrape_once(target, endpoint).await {
            Err(ScrapeError::Status(
                StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE,
            )) => tokio::time::sleep(delay).await,
            result => return result,
        }
    }
    scrape_once(target, endpoint).await
}

async fn scrape_once(target: &Target, endpoint: &Endpoint) -> Result<InstanceSample, ScrapeError> {
    let (response, sent_at) = get(target, endpoint, "/metrics", "text/plain;version=0.0.4").await?;
    let scraped_at = Instant::now();
    match response.status() {
        StatusCode::FORBIDDEN => {
            let status = read_json(response).await;
            let message = status
                .as_ref()
                .and_then(|status| status["message"].as_str());
            return Err(ScrapeError::Forbidden {
                server_message: message.map_or_else(String::new, |message| {
                    let message: String = message.chars().take(300).collect();
                    format!(": {message}")
                }),
            });
        }
        status if !status.is_success() => return Err(ScrapeError::Status(status)),
        _ => {}
    }
    let server_time = response
        .headers()
        .get(header::DATE)
        .and_then(|date| date.to_str().ok())
        .and_then(|date| jiff::fmt::rfc2822::parse(date).ok())
        .map(|date| date.timestamp().as_second() as f64);
    let mut sample = InstanceSample::new(endpoint.name.clone(), scraped_at, server_time);
    let mut parser = Parser::default();
    let mut body = response.into_body();
    let mut bytes = 0;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| connection_error(&error))?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        bytes += data.len();
        if bytes > MAX_TEXT_BYTES {
            return Err(ScrapeError::NotAnApiServer);
        }
        parser.feed(&data, is_collected, |line| sample.record(line))?;
    }
    parser.finish()?;
    if sample.is_empty() {
        return Err(ScrapeError::NotAnApiServer);
    }
    sample.scrape_duration = sent_at.elapsed();
    if let (Some(address), Some(start_time)) = (endpoint.address, sample.start_time)
        && kernel_cpu_stats::is_local_address(address.ip())
    {
        let cpu_seconds = sample.counters.cpu_seconds.unwrap_or_default();
        let times = tokio::task::spawn_blocking(move || {
            kernel_cpu_stats::for_local_server(address.port(), start_time, cpu_seconds)
        });
        (sample.counters.cpu_times, sample.counters.etcd_cpu_times) =
            times.await.unwrap_or_default();
    }
    Ok(sample)
}
