//! Converts a kperf-host report into kperf's report format.
//!
//! The output has `perSpecResults` and `aggregated`, with kperf's field names, order, types and omitted fields.
//! Latencies are *response times*, measured from the scheduled send time: if a rate is set, they include the time that
//! clients waited for a stalled server. In a closed loop, a request is scheduled when its client becomes free, which is
//! also when kperf starts its timer. *Service times*, measured from the actual send time, are under `serviceTimes`.
//!
//! Values that kperf is known to get wrong or omit are corrected:
//! * `total` is the configured total. In a run limited by duration it is the number of requests sent (kperf writes 0).
//!   For merged runners it is the number of requests actually sent (kperf writes the number of successes).
//! * Received bytes include `watchList` (kperf writes 0) and the bodies of error responses.

use std::{collections::BTreeMap, time::Duration};

use kperf_formats::{go_duration, go_json, rfc3339};
use serde::Serialize;

use kperf_sdk::report;

use crate::{
    error_stats::{ErrorStats, ErrorStatsFormat, error_stats, is_kperf_class},
    percentiles::{Latencies, PercentilePairs, histogram_percentiles},
};

/// The output of `kperf runner run` since v0.3.5.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Envelope {
    pub(crate) per_spec_results: Vec<KperfReport>,
    pub(crate) aggregated: KperfReport,
}

/// The output of earlier versions. Both parts of the envelope also have this format.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KperfReport {
    total: u64,
    duration: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<ResponseError>,
    #[serde(skip_serializing_if = "ErrorStats::is_omitted")]
    error_stats: ErrorStats,
    total_received_bytes: u64,
    #[serde(flatten)]
    response_times: LatencyStats,
    /// A kperf-host extension that kperf does not write.
    #[serde(skip_serializing_if = "LatencyStats::is_empty")]
    service_times: LatencyStats,
}

/// Response times or service times, under kperf's field names.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LatencyStats {
    #[serde(rename = "latenciesByURL", skip_serializing_if = "BTreeMap::is_empty")]
    latencies_by_url: BTreeMap<String, Vec<f64>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    percentile_latencies: PercentilePairs,
    #[serde(
        rename = "percentileLatenciesByURL",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    percentile_latencies_by_url: BTreeMap<String, PercentilePairs>,
}

/// Selects response time (from the scheduled send) or service time (from the actual send).
#[derive(Clone, Copy)]
enum LatencyKind {
    Response,
    Service,
}

impl LatencyKind {
    fn histogram(self, series: &report::Series) -> &report::Histogram {
        match self {
            Self::Response => &series.response_time,
            Self::Service => &series.service_time,
        }
    }

    fn column(self, raw: &report::Exchanges) -> &[u64] {
        match self {
            Self::Response => &raw.response_ns,
            Self::Service => &raw.service_ns,
        }
    }
}

impl LatencyStats {
    fn new(
        kind: LatencyKind,
        phases: &[report::Phase],
        overall: &report::Series,
        series: &[report::Series],
        server: &str,
    ) -> Self {
        let raw = raw_latencies(kind, phases, server);
        Self {
            percentile_latencies: match &raw {
                Some(by_key) => Latencies::merge(by_key.values()).percentiles(),
                None => histogram_percentiles(kind.histogram(overall)),
            },
            percentile_latencies_by_url: match &raw {
                Some(by_key) => by_key
                    .iter()
                    .map(|(key, latencies)| (key.clone(), latencies.percentiles()))
                    .collect(),
                None => series
                    .iter()
                    .map(|series| (series, kind.histogram(series)))
                    .filter(|(_, histogram)| histogram.count > 0)
                    .map(|(series, histogram)| {
                        (
                            url_key(&series.name, server),
                            histogram_percentiles(histogram),
                        )
                    })
                    .collect(),
            },
            latencies_by_url: raw
                .unwrap_or_default()
                .into_iter()
                .map(|(key, latencies)| (key, latencies.into_seconds()))
                .collect(),
        }
    }

    fn is_empty(&self) -> bool {
        self.latencies_by_url.is_empty()
            && self.percentile_latencies.is_empty()
            && self.percentile_latencies_by_url.is_empty()
    }
}

#[derive(Clone, Serialize)]
struct ResponseError {
    method: String,
    url: String,
    /// When the error occurred.
    timestamp: String,
    /// Response time in seconds.
    duration: f64,
    #[serde(rename = "type")]
    class: String,
    code: u32,
    message: String,
}

/// Builds a report per phase and an aggregated report.
pub(crate) fn envelope(run: &report::Report, style: ErrorStatsFormat) -> Envelope {
    let server = run.server.trim_end_matches('/');
    Envelope {
        per_spec_results: run
            .phases
            .iter()
            .map(|phase| phase_report(phase, server, style))
            .collect(),
        aggregated: aggregated(run, server, style),
    }
}

/// Builds the single report of older versions, from the only phase or from the aggregate of all phases.
pub(crate) fn flat(run: &report::Report, style: ErrorStatsFormat) -> KperfReport {
    let server = run.server.trim_end_matches('/');
    match run.phases.as_slice() {
        [phase] => phase_report(phase, server, style),
        _ => aggregated(run, server, style),
    }
}

/// Builds the single report of a runner group. Pipelines divide the number of failures by its `total`.
pub(crate) fn group(run: &report::Report, style: ErrorStatsFormat) -> KperfReport {
    let mut report = flat(run, style);
    report.total = run.overall.succeeded;
    report.response_times.latencies_by_url.clear();
    report.service_times.latencies_by_url.clear();
    report
}

fn phase_report(phase: &report::Phase, server: &str, style: ErrorStatsFormat) -> KperfReport {
    let latency_stats = |kind| {
        let phases = std::slice::from_ref(phase);
        LatencyStats::new(kind, phases, &phase.overall, &phase.series, server)
    };
    KperfReport {
        total: total(phase),
        duration: go_duration::format(
            max_runner_duration_ns(&phase.metrics)
                .unwrap_or(phase.length_ns)
                .saturating_add(drain_ns(phase)),
        ),
        errors: errors(phase, server),
        error_stats: error_stats(&phase.overall.errors, style),
        total_received_bytes: received_bytes(&phase.overall),
        response_times: latency_stats(LatencyKind::Response),
        service_times: latency_stats(LatencyKind::Service),
    }
}

fn aggregated(run: &report::Report, server: &str, style: ErrorStatsFormat) -> KperfReport {
    // The phases of the set-up come first.
    let setup_count = run
        .phases
        .partition_point(run_result::rates::measured::is_setup);
    let phases = &run.phases[setup_count..];
    let latency_stats = |kind| LatencyStats::new(kind, phases, &run.overall, &run.series, server);
    KperfReport {
        total: phases.iter().map(total).fold(0, u64::saturating_add),
        duration: go_duration::format(
            max_runner_duration_ns(&run.metrics)
                .unwrap_or_else(|| run_result::rates::total_length_ns(phases))
                .saturating_add(run_result::rates::total_drain_ns(phases)),
        ),
        errors: phases
            .iter()
            .flat_map(|phase| errors(phase, server))
            .collect(),
        error_stats: error_stats(&run.overall.errors, style),
        total_received_bytes: received_bytes(&run.overall),
        response_times: latency_stats(LatencyKind::Response),
        service_times: latency_stats(LatencyKind::Service),
    }
}

/// kperf's duration includes the wait for the last responses.
fn drain_ns(phase: &report::Phase) -> u64 {
    run_result::rates::receiving_ns(phase) - phase.length_ns
}

/// kperf counts bodies after decompression.
fn received_bytes(series: &report::Series) -> u64 {
    let uncompressed = series.counters.get("uncompressed_bytes");
    uncompressed.copied().unwrap_or(series.received_bytes)
}

/// Returns the duration of the slowest runner, which kperf reports for runner groups. Only merged reports have this
/// metric.
fn max_runner_duration_ns(metrics: &[report::Metric]) -> Option<u64> {
    let metric = metrics
        .iter()
        .find(|metric| metric.name == "longest_runner")?;
    let duration = Duration::try_from_secs_f64(metric.value).ok()?;
    u64::try_from(duration.as_nanos()).ok()
}

/// Returns the configured total, or the number of requests sent if there is none. Merged reports always use the number
/// sent, because some runners may have stopped early. The configured total counts a workflow once, so its later steps are
/// added: pipelines divide the failed requests by this number.
fn total(phase: &report::Phase) -> u64 {
    if phase.setting("runners").is_some() {
        return phase.overall.sent;
    }
    match phase
        .setting("total")
        .and_then(|total| total.parse::<u64>().ok())
    {
        Some(total) if total > 0 => total.saturating_add(phase.counter("follow_up_steps")),
        _ => phase.overall.sent,
    }
}

/// Returns sorted latencies by key, or `None` unless every phase has raw data. Percentiles of a subset of the requests
/// would be silently wrong.
fn raw_latencies(
    kind: LatencyKind,
    phases: &[report::Phase],
    server: &str,
) -> Option<BTreeMap<String, Latencies>> {
    let mut by_key: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    if phases.is_empty() {
        return None;
    }
    for phase in phases {
        let raw = phase.raw.as_ref()?;
        // The raw data has one column per field. `failure` is 0 for a request that succeeded.
        let succeeded = raw.failure.iter().filter(|failure| **failure == 0).count();
        if (succeeded as u64) < phase.overall.succeeded {
            // The raw data contains only the failures.
            return None;
        }
        let keys: Vec<String> = phase
            .series
            .iter()
            .map(|series| url_key(&series.name, server))
            .collect();
        let mut columns: Vec<Vec<u64>> = vec![Vec::new(); keys.len()];
        let exchanges = raw.series.iter().zip(kind.column(raw)).zip(&raw.failure);
        for ((series, ns), failure) in exchanges {
            if let (0, Some(column)) = (*failure, columns.get_mut(*series as usize)) {
                column.push(*ns);
            }
        }
        for (key, column) in keys.into_iter().zip(columns) {
            if !column.is_empty() {
                by_key.entry(key).or_default().extend(column);
            }
        }
    }
    Some(
        by_key
            .into_iter()
            .map(|(key, values)| (key, Latencies::new(values)))
            .collect(),
    )
}

fn errors(phase: &report::Phase, server: &str) -> Vec<ResponseError> {
    let Some(raw) = &phase.raw else {
        return Vec::new();
    };
    let times = raw.intended_unix_us.iter().zip(&raw.response_ns);
    raw.series
        .iter()
        .zip(&raw.failure)
        .zip(times)
        .filter_map(|((series, failure), (intended_unix_us, response_ns))| {
            // `failure` is 0 for a success, and otherwise 1 + an index into `failures`.
            let failure = raw.failures.get((*failure as usize).checked_sub(1)?)?;
            let name = phase
                .series
                .get(*series as usize)
                .map(|series| series.name.as_str())
                .unwrap_or_default();
            let (method, url) = method_and_url(name, server);
            let (class, code, message) = match failure.class.as_str() {
                "http" => ("http", failure.status, String::new()),
                class if is_kperf_class(class) => (class, 0, failure.message.clone()),
                class => ("unknown", 0, format!("{class}/{}", failure.message)),
            };
            Some(ResponseError {
                method,
                url,
                timestamp: end_timestamp(*intended_unix_us, *response_ns),
                duration: go_json::seconds(*response_ns),
                class: class.to_owned(),
                code,
                message,
            })
        })
        .collect()
}

/// Formats the end time of a request in UTC. kperf uses its local time zone. Both use RFC 3339 with nanoseconds.
fn end_timestamp(scheduled_unix_us: u64, response_ns: u64) -> String {
    rfc3339::format_nanos(u128::from(scheduled_unix_us) * 1_000 + u128::from(response_ns))
}

/// Turns `LIST /api/v1/pods?limit=1` into `LIST https://10.0.0.1:443/api/v1/pods?limit=1`. A name in another format,
/// which a third-party generator may use, is returned unchanged.
fn url_key(name: &str, server: &str) -> String {
    match split_method_and_path(name) {
        Some((method, path)) => format!("{method} {server}{path}"),
        None => name.to_owned(),
    }
}

fn method_and_url(name: &str, server: &str) -> (String, String) {
    match split_method_and_path(name) {
        Some((method, path)) => (method.to_owned(), format!("{server}{path}")),
        None => (String::new(), name.to_owned()),
    }
}

fn split_method_and_path(name: &str) -> Option<(&str, &str)> {
    let (method, path) = name.split_once(' ')?;
    let is_method =
        !method.is_empty() && method.bytes().all(|b| b.is_ascii_uppercase() || b == b'_');
    (is_method && path.starts_with('/')).then_some((method, path))
}

#[cfg(test)]
mod tests;
