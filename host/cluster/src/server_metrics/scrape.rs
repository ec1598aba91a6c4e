//! Scrapes every instance at its own address, using the server's TLS name.

use std::{
    fmt,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use http::{StatusCode, header};
use http_body_util::BodyExt as _;
use kperf_load::plan::Target;
use tokio::task::JoinSet;

use super::{
    connection::{broken, get, json},
    cores,
    error::ScrapeError,
    find::{self, Origin, Place, Resolve, SystemResolver},
    sample::{InstanceSample, wanted},
    text::Reader,
};
use crate::target::proxy::authority;

/// Timeout for scraping one instance, from dialling to the end of the response.
const DEADLINE: Duration = Duration::from_secs(10);
/// Timeout for each step of instance discovery.
const FIND: Duration = Duration::from_secs(5);
/// Delays before the retries after a 429 or 503.
const PAUSES: [Duration; 4] = [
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
/// # async fn example(target: &kperf_load::plan::Target) {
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
    places: Vec<Place>,
    /// The error from resolving the host name.
    unresolved: Option<String>,
    deadline: Duration,
}

impl fmt::Debug for Scraper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scraper")
            .field("url", &self.target.url())
            .field("endpoints", &self.places)
            .finish_non_exhaustive()
    }
}

impl Scraper {
    /// Discovers the instances: all addresses of the host name and, if certificates are verified, the addresses in the
    /// EndpointSlice. Each of the two steps takes at most five seconds. A failure to resolve the name is reported by
    /// [`Self::scrape`].
    pub async fn find(target: &Target) -> Self {
        Self::find_with(target, &SystemResolver).await
    }

    pub async fn find_with(target: &Target, resolver: &dyn Resolve) -> Self {
        let mut scraper = Self {
            target: Arc::new(target.clone()),
            places: Vec::new(),
            unresolved: None,
            deadline: DEADLINE,
        };
        match tokio::time::timeout(FIND, find::of_url(target, resolver)).await {
            Ok(Ok(places)) if !places.is_empty() => scraper.places = places,
            Ok(Ok(_)) => scraper.unresolved = Some("the host name has no addresses".to_owned()),
            Ok(Err(error)) => scraper.unresolved = Some(error.to_string()),
            Err(_) => scraper.unresolved = Some("timed out resolving the host name".to_owned()),
        }
        // Requests carry the run's credentials, and only a verified certificate proves that an address from the
        // EndpointSlice belongs to the cluster. A proxy may reach different addresses than this machine does.
        let is_proven = target.tls.as_ref().is_some_and(|tls| tls.is_verified);
        if is_proven && target.proxy.is_none() {
            let named = tokio::time::timeout(FIND, scraper.named_by_cluster()).await;
            for address in named.unwrap_or_default() {
                if scraper
                    .places
                    .iter()
                    .all(|place| place.address != Some(address))
                {
                    scraper.places.push(Place::direct(address, Origin::Cluster));
                }
            }
        }
        tracing::debug!(endpoints = ?scraper.places, "discovered API server instances");
        scraper
    }

    /// Sets the timeout for scraping one instance. The default is 10 s.
    #[must_use]
    pub fn with_deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    pub fn addresses(&self) -> Vec<&str> {
        self.places
            .iter()
            .map(|place| place.name.as_str())
            .collect()
    }

    /// Scrapes all instances concurrently. An instance with several addresses is reported once.
    pub async fn scrape(&self) -> Scrape {
        let mut scrape = Scrape::default();
        if let Some(reason) = &self.unresolved {
            scrape.failures.push(ScrapeFailure {
                instance: authority(&self.target.host, self.target.port),
                origin: Origin::Url,
                error: ScrapeError::Connection(format!("{}: {reason}", self.target.host)),
            });
        }
        let mut asked = JoinSet::new();
        for (number, place) in self.places.iter().cloned().enumerate() {
            let (target, deadline) = (Arc::clone(&self.target), self.deadline);
            asked.spawn(async move {
                let answer = tokio::time::timeout(deadline, numbers(&target, &place))
                    .await
                    .unwrap_or(Err(ScrapeError::Deadline(deadline)));
                (number, place, answer)
            });
        }
        let mut answers = Vec::new();
        while let Some(answer) = asked.join_next().await {
            // A panic has already been reported.
            answers.extend(answer.ok());
        }
        // Addresses of the URL come first, so that they name an instance that is also in the EndpointSlice.
        answers.sort_by_key(|(number, ..)| *number);
        for (_, place, answer) in answers {
            match answer {
                Ok(sample) => {
                    if !scrape
                        .samples
                        .iter()
                        .any(|known| known.start_time.is_some() && known.is_same_process(&sample))
                    {
                        scrape.samples.push(sample);
                    }
                }
                Err(error) => scrape.failures.push(ScrapeFailure {
                    instance: place.name,
                    origin: place.origin,
                    error,
                }),
            }
        }
        scrape
    }

    /// Returns the addresses in the EndpointSlice; empty if it cannot be read.
    async fn named_by_cluster(&self) -> Vec<SocketAddr> {
        for place in &self.places {
            match get(&self.target, place, find::SLICE, "application/json").await {
                Ok((response, _)) if response.status().is_success() => {
                    let slice = json(response).await;
                    return slice.map_or_else(Vec::new, |slice| find::of_slice(&slice));
                }
                Ok((response, _)) => {
                    let status = response.status();
                    tracing::debug!(%status, "cannot read the API server's EndpointSlice");
                    return Vec::new();
                }
                Err(error) => {
                    tracing::debug!(%error, endpoint = place.name, "API server address is unreachable");
                }
            }
        }
        Vec::new()
    }
}

/// Scrapes an instance, and retries if it responds with 429 or 503.
async fn numbers(target: &Target, place: &Place) -> Result<InstanceSample, ScrapeError> {
    for pause in PAUSES {
        match look(target, place).await {
            Err(ScrapeError::Status(
                StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE,
            )) => tokio::time::sleep(pause).await,
            answer => return answer,
        }
    }
    look(target, place).await
}

async fn look(target: &Target, place: &Place) -> Result<InstanceSample, ScrapeError> {
    let (response, sent) = get(target, place, "/metrics", "text/plain;version=0.0.4").await?;
    let taken = Instant::now();
    match response.status() {
        StatusCode::FORBIDDEN => {
            let status = json(response).await;
            let message = status
                .as_ref()
                .and_then(|status| status["message"].as_str());
            return Err(ScrapeError::Forbidden {
                of_server: message.map_or_else(String::new, |message| {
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
    let mut sample = InstanceSample::new(place.name.clone(), taken, server_time);
    let mut reader = Reader::default();
    let mut body = response.into_body();
    let mut bytes = 0;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| broken(&error))?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        bytes += data.len();
        if bytes > MAX_TEXT_BYTES {
            return Err(ScrapeError::NotAnApiServer);
        }
        reader.feed(&data, wanted, |line| sample.take(line))?;
    }
    reader.finish()?;
    if sample.is_empty() {
        return Err(ScrapeError::NotAnApiServer);
    }
    sample.took = sent.elapsed();
    if let (Some(address), Some(start_time)) = (place.address, sample.start_time)
        && cores::is_here(address.ip())
    {
        let cpu_seconds = sample.counters.cpu_seconds.unwrap_or_default();
        let times = tokio::task::spawn_blocking(move || {
            cores::of_server(address.port(), start_time, cpu_seconds)
        });
        (sample.counters.core_times, sample.counters.etcd_core_times) =
            times.await.unwrap_or_default();
    }
    Ok(sample)
}
