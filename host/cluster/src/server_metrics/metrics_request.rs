//! Requests `/metrics` from whichever instance a new connection to an address reaches.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Instant,
};

use http::{HeaderMap, StatusCode};
use kperf_engine::config::Target;
use prometheus_text::Sample;

use super::{
    error::ScrapeError,
    http_get::{Connection, HeldConnection, read_body, read_json},
    instance_discovery::{Endpoint, Origin},
    is_same_start_time, kernel_cpu_stats,
    metrics_response::{metrics_request, read_metrics, server_time},
    snapshot::{InstanceSample, is_collected},
};
use crate::api::{ApiFailure, Code, Idempotent, retry_transient, transient_status};

/// Larger than the `/metrics` response of any API server.
const MAX_TEXT_BYTES: usize = 512 << 20;
/// Has the process start time in a few kilobytes, whereas `/metrics` has megabytes.
const PROBE_PATH: &str = "/metrics/slis";

pub(super) struct MetricsClient {
    pub(super) target: Target,
    /// Cleared once the server denies or lacks [`PROBE_PATH`].
    can_probe: AtomicBool,
    /// Cleared once a probe has failed to predict the process of the next request.
    is_sticky: AtomicBool,
}

/// The result of a probe, of a scrape, or of both.
pub(super) struct Attempt {
    /// The start time of the process that responded to the probe.
    pub(super) probed: Option<f64>,
    pub(super) sample: Option<InstanceSample>,
    pub(super) connection: HeldConnection,
}

impl MetricsClient {
    pub(super) fn new(target: Target) -> Self {
        Self {
            target,
            can_probe: AtomicBool::new(true),
            is_sticky: AtomicBool::new(true),
        }
    }

    /// Returns whether a process may be identifiable without a request for `/metrics`.
    pub(super) fn can_probe(&self) -> bool {
        self.can_probe.load(Ordering::Relaxed)
    }

    /// Returns false if consecutive requests may reach different processes, because the load balancer assigns each request,
    /// or closes each connection after one request.
    pub(super) fn is_sticky(&self) -> bool {
        self.is_sticky.load(Ordering::Relaxed)
    }

    /// Scrapes an instance, and retries after transient errors. Takes no sample if a probe reaches a process with one of the
    /// start times in `skip`.
    pub(super) async fn scrape(
        &self,
        endpoint: &Endpoint,
        skip: &[f64],
    ) -> Result<Attempt, ScrapeError> {
        let attempt = || self.scrape_once(endpoint, skip);
        retry_transient(Idempotent::Yes, attempt, |result| match result {
            // `Retry-After` is ignored, because a late scrape would extend the measured period.
            Err(ScrapeError::Status(status)) => transient_status(*status, &HeaderMap::new()),
            Err(ScrapeError::ConnectionLost(reason)) => Some(ApiFailure {
                may_have_executed: true,
                ..ApiFailure::new(Code::Unreachable, reason)
            }),
            _ => None,
        })
        .await
    }

    async fn scrape_once(&self, endpoint: &Endpoint, skip: &[f64]) -> Result<Attempt, ScrapeError> {
        let mut connection = Connection::open(&self.target, endpoint).await?;
        let mut probed = None;
        if !skip.is_empty() && self.can_probe() {
            probed = self.probe_start_time(&mut connection).await?;
            if probed.is_some_and(|probed| skip.contains(&probed)) {
                return Ok(Attempt {
                    probed,
                    sample: None,
                    connection: connection.hold(),
                });
            }
            if !connection.is_reusable().await {
                connection = Connection::open(&self.target, endpoint).await?;
            }
        }
        let mut sample = read_sample(&mut connection, endpoint).await?;
        if let Some((probed, scraped)) = probed.zip(sample.start_time)
            && !is_same_start_time(probed, scraped)
        {
            self.is_sticky.store(false, Ordering::Relaxed);
        }
        self.add_kernel_cpu_stats(&mut sample, endpoint).await;
        Ok(Attempt {
            probed,
            sample: Some(sample),
            connection: connection.hold(),
        })
    }

    pub(super) async fn probe_start_time(
        &self,
        connection: &mut Connection<'_>,
    ) -> Result<Option<f64>, ScrapeError> {
        let response = connection.get(PROBE_PATH, metrics_request()).await?;
        let status = response.status();
        let mut start_time = None;
        if status.is_success() {
            let is_start_time = |name: &str| name == "process_start_time_seconds";
            let record = |line: &Sample<'_>| start_time = Some(line.value);
            let read = read_metrics(response, MAX_TEXT_BYTES, is_start_time, record);
            read.await.ok();
        } else {
            // The connection is reusable only after the body has been read.
            read_body(response).await;
        }
        let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
        if start_time.is_none() && !is_transient {
            self.can_probe.store(false, Ordering::Relaxed);
        }
        Ok(start_time)
    }

    /// Adds the kernel's statistics if the server runs on this machine, possibly behind a local proxy.
    async fn add_kernel_cpu_stats(&self, sample: &mut InstanceSample, endpoint: &Endpoint) {
        let is_local = match (endpoint.address, &self.target.proxy) {
            (Some(address), _) => kernel_cpu_stats::is_local_address(address.ip()),
            (None, Some(proxy)) => {
                proxy.host == "localhost"
                    || proxy
                        .host
                        .parse()
                        .is_ok_and(kernel_cpu_stats::is_local_address)
            }
            (None, None) => false,
        };
        let Some(start_time) = sample.start_time.filter(|_| is_local) else {
            return;
        };
        // The load is sent to the URL, so an address from the EndpointSlice does not show whether it passes a proxy.
        let address = endpoint.address.filter(|_| endpoint.origin == Origin::Url);
        let cpu_seconds = sample.counters.cpu_seconds.unwrap_or_default();
        let times = tokio::task::spawn_blocking(move || {
            kernel_cpu_stats::for_local_server(address, start_time, cpu_seconds)
        });
        (sample.counters.cpu_times, sample.counters.etcd_cpu_times) =
            times.await.unwrap_or_default();
    }
}

async fn read_sample(
    connection: &mut Connection<'_>,
    endpoint: &Endpoint,
) -> Result<InstanceSample, ScrapeError> {
    let sent_at = Instant::now();
    let response = connection.get("/metrics", metrics_request()).await?;
    let scraped_at = Instant::now();
    match response.status() {
        StatusCode::FORBIDDEN => {
            let status = read_json(response).await;
            let message = status
                .as_ref()
                .and_then(|status| status["message"].as_str());
            return Err(ScrapeError::Forbidden {
                server_message: message.map_or_else(String::new, |message| {
                    let message = kperf_engine::request::redaction::redact_server_text(message);
                    let message: String = message.chars().take(300).collect();
                    format!(": {message}")
                }),
            });
        }
        status if !status.is_success() => return Err(ScrapeError::Status(status)),
        _ => {}
    }
    let mut sample = InstanceSample::new(endpoint.name.clone(), scraped_at, server_time(&response));
    let record = |line: &Sample<'_>| sample.record(line);
    read_metrics(response, MAX_TEXT_BYTES, is_collected, record).await?;
    if sample.is_empty() {
        return Err(ScrapeError::NotAnApiServer);
    }
    sample.scrape_duration = sent_at.elapsed();
    Ok(sample)
}
