//! Builds the report from the measurements of a run.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kperf_engine::{
    histogram::TimeHistogram,
    measure::{self, SelfCheckResult, SelfCheckStatus},
    non_api_response,
    phase_result::{Counters, EndReason, Interval, PhaseResult, Samples, Series, counter},
};
use kperf_formats::finding_subjects;
use kperf_report::{self as report, EndState, LoadGeneratorStatus, Metric, Severity};

use crate::{
    histogram::histogram,
    series_aggregation::{self, SeriesSum},
    user_results,
};

/// A phase in the report's format, with its findings.
#[derive(Clone, Debug)]
pub struct MeasuredPhase {
    pub report: report::Phase,
    /// The load generator's status during the phase.
    pub generator_status: LoadGeneratorStatus,
    /// The reasons for the status, and the reason why the phase ended early.
    pub findings: Vec<report::Finding>,
    /// Latency from each write to its event on each watch.
    pub watch_delivery: TimeHistogram,
    /// The sums of the requests by user, each named after its user.
    pub users: Vec<report::Series>,
}

impl MeasuredPhase {
    /// Converts the engine's result. `settings` are the names and values of the requested settings.
    pub fn new(
        result: &PhaseResult,
        settings: &[(String, String)],
        self_check: &SelfCheckResult,
    ) -> Self {
        // A failed source is reported below, with the code of its error.
        let checks = self_check
            .findings
            .iter()
            .filter(|finding| finding.code != "source-failed");
        let mut findings: Vec<report::Finding> = checks
            .map(|finding| {
                let severity = match finding.severity {
                    measure::Severity::Note => Severity::Info,
                    measure::Severity::Warning => Severity::Warning,
                    measure::Severity::Error => Severity::Error,
                };
                let code = format!("self-check/{}", finding.code);
                report::Finding::with_severity(severity, &code, &*finding.message)
            })
            .collect();
        let early_end = match &result.end_reason {
            EndReason::Completed | EndReason::Interrupted => None,
            EndReason::Unreachable(time) => Some((
                TARGET_UNREACHABLE.to_owned(),
                format!(
                    "load stopped early: no connection to the server for {:.0} s (--max-outage)",
                    time.as_secs_f64()
                ),
            )),
            EndReason::Failed(error) => Some((
                format!("{PLUGIN_FAILURE_PREFIX}{}", error.code),
                error.message.clone(),
            )),
        };
        let early_end = early_end.map(|(code, message)| report::Finding::error(&code, message));
        findings.extend(early_end);
        findings.extend(ended_watches(result));
        Self {
            report: phase(result, settings),
            generator_status: match self_check.status {
                SelfCheckStatus::Ok => LoadGeneratorStatus::Ok,
                SelfCheckStatus::Degraded => LoadGeneratorStatus::Degraded,
                SelfCheckStatus::Saturated => LoadGeneratorStatus::Saturated,
            },
            findings,
            watch_delivery: result.watch_delivery.clone(),
            users: result.users.iter().map(series).collect(),
        }
    }

    /// Discards the self-check status and findings, for a phase whose metrics do not affect any result. The reason for
    /// an early end remains.
    pub fn discard_self_check(&mut self) {
        self.generator_status = LoadGeneratorStatus::Ok;
        self.findings.retain(is_early_end);
    }

    /// Turns the errors of the self-check into warnings, for a phase whose effect is much larger than their influence.
    pub fn downgrade_self_check(&mut self) {
        self.generator_status = self.generator_status.min(LoadGeneratorStatus::Degraded);
        for finding in &mut self.findings {
            if finding.is_error() && !is_early_end(finding) {
                finding.severity = Severity::Warning.to_string();
            }
        }
    }

    /// True if the load generator was saturated for a reason other than a slow or failing server.
    pub fn is_generator_bottleneck(&self) -> bool {
        let mut errors = self.findings.iter().filter(|finding| finding.is_error());
        errors.any(|finding| {
            let check = finding.code.strip_prefix("self-check/");
            check.is_some_and(|check| !matches!(check, "dropped" | "no-success"))
        })
    }

    /// True for a load, false for a benchmark's bulk operation.
    pub fn is_load(&self) -> bool {
        !self.report.is_bulk()
    }

    /// Why the phase ended early, if its source or the server was the cause.
    pub fn failure(&self) -> Option<&str> {
        let mut findings = self.findings.iter();
        Some(&findings.find(|finding| is_early_end(finding))?.message)
    }
}

fn is_early_end(finding: &report::Finding) -> bool {
    finding.code.starts_with(PLUGIN_FAILURE_PREFIX) || finding.code == TARGET_UNREACHABLE
}

/// Name of the distribution of latencies from a write to its event on each watch.
pub const WATCH_DELIVERY: &str = "watch_delivery";
/// Prefix of the finding codes for a failed request source.
pub const PLUGIN_FAILURE_PREFIX: &str = "plugin/";
/// Finding code for a load that ended because the server was unreachable for too long.
pub const TARGET_UNREACHABLE: &str = "target/away";

/// Everything about a run that is not a measurement.
#[derive(Clone, Debug)]
pub struct RunMetadata {
    pub run_id: String,
    pub description: String,
    /// Labels given by the user.
    pub labels: Vec<(String, String)>,
    /// URL of the server: scheme, host, port and path prefix.
    pub server: String,
    /// Properties of the machine and the target.
    pub environment: Vec<(String, String)>,
    pub plugins: Vec<report::Plugin>,
    pub start: SystemTime,
}

/// Results of a run other than its phases, such as those of a benchmark.
#[derive(Debug, Default)]
pub struct ExtraResults {
    pub metrics: Vec<Metric>,
    pub distributions: Vec<report::Distribution>,
    pub objects: Vec<report::ObjectTable>,
    pub documents: Vec<report::Document>,
    pub findings: Vec<report::Finding>,
    /// Defaults to the total length of the phases.
    pub length: Option<Duration>,
    /// By default derived from how the phases ended.
    pub ended: Option<EndReason>,
}

impl ExtraResults {
    /// Adds findings, and one document that lists their subjects. Each item is a subject and its finding.
    pub fn with_subject_findings(
        mut self,
        findings: impl IntoIterator<Item = (String, report::Finding)>,
    ) -> Self {
        let mut subjects = finding_subjects::Subjects::new();
        for (subject, finding) in findings {
            subjects.insert(finding.message.clone(), subject);
            self.findings.push(finding);
        }
        if !subjects.is_empty() {
            self.documents.push(report::Document {
                name: finding_subjects::DOCUMENT.to_owned(),
                labels: report::Labels::new(),
                text: serde_json::Value::from_iter(subjects).to_string(),
            });
        }
        self
    }
}

/// Builds the report. Thresholds are evaluated later.
pub fn build(
    metadata: &RunMetadata,
    phases: &[MeasuredPhase],
    results: ExtraResults,
) -> report::Report {
    let phases_length_ns: u64 = phases.iter().map(|phase| phase.report.length_ns).sum();
    let series =
        series_aggregation::sum_by_name(phases.iter().flat_map(|phase| &phase.report.series));
    let overall = SeriesSum::total("overall", &series);
    let mut findings = results.findings;
    findings.extend(auth_failure_finding(&overall));
    findings.extend(content_type_finding(&overall));
    findings.extend(error_ratio_finding(&overall));
    for phase in phases {
        findings.extend(phase.findings.iter().cloned().map(|mut finding| {
            if phases.len() > 1 && !finding.code.starts_with(PLUGIN_FAILURE_PREFIX) {
                finding.message = format!("{}: {}", phase.report.name, finding.message);
            }
            finding
        }));
    }
    let generator_status = phases.iter().map(|phase| phase.generator_status).max();
    let ended = results.ended.as_ref().map(end_state).or_else(|| {
        let mut states = phases.iter().filter_map(|phase| phase.report.end_state());
        states.find(|state| *state != EndState::Completed)
    });
    let mut metrics = Vec::new();
    if !phases.is_empty() {
        let sent = phases
            .iter()
            .map(|phase| phase.report.counter(counter::SENT));
        metrics.extend(rates(sent.sum(), overall.received_bytes, phases_length_ns));
    }
    metrics.extend(results.metrics);
    let mut distributions = results.distributions;
    distributions.extend(watch_delivery(phases));
    let users = series_aggregation::sum_by_name(phases.iter().flat_map(|phase| &phase.users));
    metrics.extend(users.iter().flat_map(user_results::metrics));
    distributions.extend(users.iter().map(user_results::distribution));
    let start_unix_us = unix_us(metadata.start);
    report::Report {
        schema: report::SCHEMA.to_owned(),
        run_id: metadata.run_id.clone(),
        host_version: env!("CARGO_PKG_VERSION").to_owned(),
        description: metadata.description.clone(),
        labels: report::labels(metadata.labels.iter().cloned()),
        start: rfc3339(start_unix_us),
        start_unix_us,
        length_ns: results.length.map_or(phases_length_ns, nanos),
        server: metadata.server.clone(),
        environment: snake_case_labels(&metadata.environment),
        plugins: metadata.plugins.clone(),
        overall,
        series,
        metrics,
        distributions,
        objects: results.objects,
        documents: results.documents,
        thresholds: Vec::new(),
        phases: phases.iter().map(|phase| phase.report.clone()).collect(),
        verdict: generator_status
            .unwrap_or(LoadGeneratorStatus::Ok)
            .to_string(),
        answer: report::Answer::default(),
        findings,
        ended: ended.unwrap_or(EndState::Completed).to_string(),
        intervals: Vec::new(),
    }
}

/// The latency from a write to its watch events, for loads that both write and watch a resource.
fn watch_delivery(phases: &[MeasuredPhase]) -> Option<report::Distribution> {
    let mut times = TimeHistogram::default();
    for phase in phases {
        times.add(&phase.watch_delivery);
    }
    (!times.is_empty()).then(|| report::Distribution {
        name: WATCH_DELIVERY.to_owned(),
        labels: report::Labels::new(),
        times: histogram(&times),
        missing: 0,
    })
}

/// Returns a finding if the server closed watches early.
fn ended_watches(result: &PhaseResult) -> Option<report::Finding> {
    let series = result.series.iter();
    let ended: u64 = series
        .filter_map(|series| series.counters.get(counter::WATCHES_ENDED))
        .sum();
    (ended > 0).then(|| {
let message = format!(
"the server closed {} early: either the client read too slowly, or the server's watch timeout (30 minutes or more) expired",
kperf_text::count_as(ended, "watch", "watches")
);
        report::Finding::info("target/watches-ended", message)
    })
}

/// Builds a latency distribution with exact quantiles (nearest-rank method).
pub fn distribution(
    name: String,
    labels: report::Labels,
    mut values_ns: Vec<u64>,
    missing: u64,
) -> report::Distribution {
    values_ns.sort_unstable();
    let mut times = histogram(&values_ns.iter().copied().collect());
    let rank = |q: f64| {
        let rank = (q * values_ns.len() as f64).ceil() as usize;
        values_ns.get(rank.saturating_sub(1)).copied()
    };
    for quantile in &mut times.percentiles_ns.0 {
        quantile.value_ns = rank(quantile.q).unwrap_or(quantile.value_ns);
    }
    if let (Some(min), Some(max)) = (values_ns.first(), values_ns.last()) {
        (times.min_ns, times.max_ns) = (*min, *max);
        times.mean_ns =
            values_ns.iter().map(|value| *value as f64).sum::<f64>() / values_ns.len() as f64;
    }
    report::Distribution {
        name,
        labels,
        times,
        missing,
    }
}

/// Returns a finding if the server rejected every request with 401, or every request with 403. Other failed requests
/// are valid results, but such a run measured nothing.
fn auth_failure_finding(overall: &report::Series) -> Option<report::Finding> {
    if overall.succeeded > 0 {
        return None;
    }
    let mut classes = overall.errors.iter().filter(|(_, count)| **count > 0);
    let (Some((class, _)), None) = (classes.next(), classes.next()) else {
        return None;
    };
    let (code, message) = match class.as_str() {
        "http/401" => (
            "target/unauthorized",
            "every request failed with HTTP 401 Unauthorized: check the credentials",
        ),
        "http/403" => (
            "target/forbidden",
            "every request failed with HTTP 403 Forbidden: check the user's RBAC permissions",
        ),
        _ => return None,
    };
    Some(report::Finding::warning(code, message))
}

/// Returns a finding if any 2xx response was not a Kubernetes API response.
fn content_type_finding(overall: &report::Series) -> Option<report::Finding> {
    let types = overall.errors.iter().filter_map(|(key, count)| {
        let (class, media_type) = key.split_once('/')?;
        (class == non_api_response::ERROR_CLASS).then_some((*count, media_type))
    });
    let count: u64 = types.clone().map(|(count, _)| count).sum();
    let (_, media_type) = types.max()?;
    let message = format!(
        "{count} of {} requests received a 2xx response that is not an API response (content type: {media_type}); a gateway or a \
         sign-in page may have responded instead of the API server: check the server URL, the proxy and the credentials",
        overall.sent
    );
    Some(report::Finding::warning("target/content-type", message))
}

/// Error ratio at which the percentiles no longer describe the requested load.
pub(crate) const HIGH_ERROR_RATIO: f64 = 0.01;

/// Returns a finding if the error ratio is high. Percentiles include only successes and timeouts, so with many other
/// failures they do not describe the requested load.
fn error_ratio_finding(overall: &report::Series) -> Option<report::Finding> {
    let ratio = overall.failed as f64 / overall.sent.max(1) as f64;
    let advice = if overall.failed > overall.succeeded {
        "and latency thresholds cannot pass when most requests fail; check the errors"
    } else {
        "but include timeouts; check the errors, and set a threshold such as `errors ratio <= 1%`"
    };
    (ratio >= HIGH_ERROR_RATIO && overall.succeeded > 0).then(|| {
        let message = format!(
            "{:.1} % of the requests failed; latency percentiles exclude failed requests, {advice}",
            ratio * 100.0
        );
        report::Finding::warning("target/failures", message)
    })
}

/// Converts an interval to the report's format. The caller sets its index.
pub fn interval(measured: &Interval) -> report::Interval {
    let mut counters = counters(&measured.counters);
    counters.insert("in_flight".to_owned(), measured.in_flight);
    report::Interval {
        phase: measured.phase.clone(),
        index: 0,
        start_unix_us: unix_us(measured.start),
        length_ns: nanos(measured.length),
        series: measured.series.iter().map(series).collect(),
        counters,
    }
}

fn phase(result: &PhaseResult, settings: &[(String, String)]) -> report::Phase {
    let series: Vec<report::Series> = result.series.iter().map(series).collect();
    report::Phase {
        name: result.name.clone(),
        start_unix_us: unix_us(result.start),
        length_ns: nanos(result.length),
        settings: snake_case_labels(settings),
        overall: SeriesSum::total("overall", &series),
        series,
        counters: counters(&result.counters),
        metrics: phase_metrics(result),
        raw: result.raw.as_ref().map(exchanges),
        ended: end_state(&result.end_reason).to_string(),
    }
}

fn series(series: &Series) -> report::Series {
    report::Series {
        name: series.name.clone(),
        labels: report::Labels::new(),
        response_time: histogram(&series.response_time),
        service_time: histogram(&series.service_time),
        sent: series.sent,
        succeeded: series.succeeded,
        failed: series.failed,
        received_bytes: series.received_bytes,
        errors: series.errors.clone().into_iter().collect(),
        counters: counters(&series.counters),
    }
}

fn counters(counters: &Counters) -> report::Counts {
    report::counts(counters.iter().map(|(name, count)| (*name, *count)))
}

/// A rate per second; 0 if the length is zero.
pub(crate) fn per_second(count: u64, length_ns: u64) -> f64 {
    if length_ns == 0 {
        0.0
    } else {
        count as f64 / (length_ns as f64 / 1e9)
    }
}

/// Requests and bytes per second over a whole run.
pub(crate) fn rates(sent: u64, received_bytes: u64, length_ns: u64) -> [Metric; 2] {
    let received = per_second(received_bytes, length_ns);
    [
        achieved_rate(sent, length_ns),
        Metric::new("received_rate", received, "bytes-per-second"),
    ]
}

pub(crate) fn achieved_rate(sent: u64, length_ns: u64) -> Metric {
    let rate = per_second(sent, length_ns);
    Metric::new("achieved_rate", rate, "requests-per-second")
}

pub(crate) fn cpu_per_request(cpu_seconds: f64, sent: u64) -> Metric {
    let seconds = if sent == 0 {
        0.0
    } else {
        cpu_seconds / sent as f64
    };
    Metric::new("cpu_per_request", seconds, "seconds")
}

fn phase_metrics(result: &PhaseResult) -> Vec<Metric> {
    let sent = result.counters.get(counter::SENT).copied().unwrap_or(0);
    let cpu: Duration = result.shards.iter().map(|shard| shard.cpu).sum();
    let cpu = cpu.as_secs_f64();
    let mut lag = TimeHistogram::default();
    for shard in &result.shards {
        lag.add(&shard.send_lag);
    }
    let mut metrics = vec![
        achieved_rate(sent, nanos(result.length)),
        Metric::new("cpu", cpu, "seconds"),
        cpu_per_request(cpu, sent),
    ];
    for shard in &result.shards {
        for (name, time) in [
            ("shard_cpu", shard.sending_cpu),
            ("shard_without_core", shard.sending_cpu_wait),
        ] {
            let ratio = time.as_secs_f64() / shard.sending.as_secs_f64().max(1e-9);
            let mut ratio = Metric::new(name, ratio, "ratio");
            ratio.labels = report::labels([("shard", shard.shard.to_string())]);
            metrics.push(ratio);
        }
    }
    for (name, q) in [
        ("send_lag_p50", 0.5),
        ("send_lag_p99", 0.99),
        ("send_lag_max", 1.0),
    ] {
        if let Some(ns) = lag.quantile(q) {
            metrics.push(Metric::new(name, ns as f64 / 1e9, "seconds"));
        }
    }
    // A benchmark's bulk operations have no shards, and do not use the engine's connections.
    if !result.shards.is_empty() {
        let waits = result.streams().waits;
        let mean_wait_ns = waits.mean() * waits.len() as f64 / sent.max(1) as f64;
        metrics.extend(stream_wait_metrics(&waits, sent));
        metrics.push(Metric::new(
            "stream_wait_mean",
            mean_wait_ns / 1e9,
            "seconds",
        ));
        metrics.push(Metric::new("send_lag_mean", lag.mean() / 1e9, "seconds"));
    }
    // A gap of the whole load is a gap of every shard.
    if let Some(gap) = result.shards.iter().map(|shard| shard.longest_gap).min() {
        metrics.push(Metric::new("longest_gap", gap.as_secs_f64(), "seconds"));
    }
    metrics
}

/// Percentiles over all requests, as for latencies: a request that found a free stream counts as zero.
fn stream_wait_metrics(waits: &TimeHistogram, sent: u64) -> [Metric; 3] {
    [
        ("stream_wait_p50", 0.5),
        ("stream_wait_p99", 0.99),
        ("stream_wait_max", 1.0),
    ]
    .map(|(name, q)| {
        let tail_count = (1.0 - q) * sent as f64;
        let q_among_waits = 1.0 - tail_count / waits.len() as f64;
        let ns = if q_among_waits > 0.0 {
            waits.quantile(q_among_waits).unwrap_or_default()
        } else {
            0
        };
        Metric::new(name, ns as f64 / 1e9, "seconds")
    })
}

fn exchanges(raw: &Samples) -> report::Exchanges {
    report::Exchanges {
        series: raw.series.clone(),
        intended_unix_us: raw.scheduled.iter().map(|time| unix_us(*time)).collect(),
        response_ns: raw.response_ns.clone(),
        service_ns: raw.service_ns.clone(),
        failure: raw.failure.clone(),
        failures: raw
            .failures
            .iter()
            .map(|failure| report::FailedExchange {
                class: failure.class.to_owned(),
                status: u32::from(failure.status),
                message: failure.message.clone(),
            })
            .collect(),
    }
}

fn end_state(ended: &EndReason) -> EndState {
    match ended {
        EndReason::Completed => EndState::Completed,
        EndReason::Interrupted | EndReason::Unreachable(_) => EndState::Interrupted,
        EndReason::Failed(_) => EndState::Failed,
    }
}

/// Converts names to snake_case, as all names in reports are.
fn snake_case_labels(pairs: &[(String, String)]) -> report::Labels {
    let pairs = pairs.iter();
    report::labels(pairs.map(|(name, text)| (name.replace('-', "_"), text.clone())))
}

/// Formats a timestamp as RFC 3339. Timestamps after the year 9999 are clamped, because the format cannot represent
/// them.
pub fn rfc3339(unix_us: u64) -> String {
    let time = i64::try_from(unix_us)
        .ok()
        .and_then(|us| jiff::Timestamp::from_microsecond(us).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

fn unix_us(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH)
        .map_or(0, |elapsed| u64::try_from(elapsed.as_micros()).unwrap_or(0))
}

#[cfg(test)]
mod tests;
