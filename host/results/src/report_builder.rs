//! Builds the report from the measurements of a run.

mod backlog;
mod failure_findings;
mod measured_phase;
mod phase_metrics;
mod response_gaps;
mod totals;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kperf_engine::{
    phase_result::{Counters, EndReason, Interval, Series},
    request::redaction::redact_output,
};
use kperf_formats::finding_subjects::{self, Subjects};
use kperf_report::{self as report, EndState, LoadGeneratorStatus, Metric};
pub(crate) use run_result::rates::per_second;
use run_result::rates::total_length_ns;

pub use self::{
    failure_findings::is_derived_finding, measured_phase::MeasuredPhase, response_gaps::OpenGap,
};
pub(crate) use self::{
    phase_metrics::{add_rates, cpu_per_request, rate_metrics},
    totals::Totals,
};
use crate::{
    histogram::{DecodeCache, histogram},
    interval_state, iteration_counters,
    ordered_map::OrderedMap,
    series_aggregation::{self, HistogramSum},
    user_results, workflow_results,
};

/// Prefix of the finding codes for a failed request source.
pub const PLUGIN_FAILURE_PREFIX: &str = "plugin/";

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

impl RunMetadata {
    /// Describes a run about which nothing else is known yet.
    pub fn now(run_id: String) -> Self {
        Self {
            run_id,
            description: String::new(),
            labels: Vec::new(),
            server: String::new(),
            environment: Vec::new(),
            plugins: Vec::new(),
            start: SystemTime::now(),
        }
    }
}

/// Results of a run other than its phases, such as those of a benchmark.
#[derive(Debug, Default)]
pub struct ExtraResults {
    pub metrics: Vec<Metric>,
    pub distributions: Vec<report::Distribution>,
    pub objects: Vec<report::ObjectTable>,
    pub documents: Vec<report::Document>,
    pub facts: report::Facts,
    pub findings: Vec<report::Finding>,
    /// The time since [`RunMetadata::start`]. By default, the report starts with its first phase, and has the total
    /// length of the phases.
    pub length: Option<Duration>,
    /// By default derived from how the phases ended.
    pub ended: Option<EndReason>,
}

/// Returns the document that repeats the subjects of the findings; `None` if no finding has a subject.
pub fn subjects_document(findings: &[report::Finding]) -> Option<report::Document> {
    // A key must equal the message in the concluded report.
    let subjects: Subjects = findings
        .iter()
        .filter_map(|finding| {
            let subject = finding.subject.clone()?;
            Some((redact_output(&finding.message), subject))
        })
        .collect();
    (!subjects.is_empty()).then(|| report::Document {
        name: finding_subjects::DOCUMENT.to_owned(),
        labels: report::Labels::new(),
        text: serde_json::Value::from_iter(subjects).to_string(),
    })
}

/// Builds the report. Thresholds are evaluated later.
pub fn build(
    metadata: &RunMetadata,
    phases: &[MeasuredPhase],
    results: ExtraResults,
) -> report::Report {
    let phase_reports: Vec<&report::Phase> = phases.iter().map(|phase| &phase.report).collect();
    let Totals {
        overall,
        series,
        rates: mut metrics,
    } = Totals::from_phases(&phase_reports);
    let mut findings = results.findings;
    let is_load = phases.iter().all(MeasuredPhase::is_load);
    findings.extend(failure_findings::findings(&overall, is_load));
    findings.extend(workflow_results::findings(&phase_reports));
    let mut facts = results.facts;
    for phase in phases {
        facts.merge(phase.facts.clone().attributed_to(Some(&phase.report.name)));
        findings.extend(phase.findings.iter().cloned().map(|mut finding| {
            if phases.len() > 1 && !finding.code.starts_with(PLUGIN_FAILURE_PREFIX) {
                finding.message = format!("{}: {}", phase.report.name, finding.message);
            }
            finding
        }));
    }
    let generator_status = phases.iter().map(|phase| phase.generator_status).max();
    let ended = results.ended.as_ref().map(end_state).or_else(|| {
        // A failed load interrupts its concurrent loads.
        let states = phases.iter().filter_map(|phase| phase.report.end_state());
        states.max_by_key(|state| (*state == EndState::Failed, *state != EndState::Completed))
    });
    metrics.extend(results.metrics);
    metrics.extend(workflow_results::run_metrics(&phase_reports));
    let users = series_aggregation::sum_by_name(phases.iter().flat_map(|phase| &phase.users));
    metrics.extend(users.iter().flat_map(user_results::metrics));
    let of_phases = phases.iter().flat_map(|phase| &phase.distributions);
    let of_users = Vec::from_iter(users.iter().map(user_results::distribution));
    let mut distributions = results.distributions;
    distributions.extend(sum_distributions(of_phases.chain(&of_users)));
    let first_phase_us = phase_reports.iter().map(|phase| phase.start_unix_us).min();
    let (start_unix_us, length_ns) = match (results.length, first_phase_us) {
        (None, Some(start_us)) => (start_us, total_length_ns(phase_reports.iter().copied())),
        (length, _) => (unix_us(metadata.start), length.map_or(0, nanos)),
    };
    report::Report {
        schema: report::SCHEMA.to_owned(),
        revision: report::REVISION,
        run_id: metadata.run_id.clone(),
        host_version: env!("CARGO_PKG_VERSION").to_owned(),
        description: metadata.description.clone(),
        labels: report::labels(metadata.labels.iter().cloned()),
        start: rfc3339(start_unix_us),
        start_unix_us,
        length_ns,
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
        phases: phase_reports.into_iter().cloned().collect(),
        verdict: generator_status
            .unwrap_or(LoadGeneratorStatus::Ok)
            .to_string(),
        answer: report::Answer::default(),
        facts,
        findings,
        ended: ended.unwrap_or(EndState::Completed).to_string(),
        intervals: Vec::new(),
    }
}

/// Builds a report of a part of a run, without metadata, on which thresholds can be evaluated.
pub fn build_part(phases: &[MeasuredPhase], results: ExtraResults) -> report::Report {
    let metadata = RunMetadata {
        start: UNIX_EPOCH,
        ..RunMetadata::now(String::new())
    };
    build(&metadata, phases, results)
}

/// Adds up the distributions that have the same name and labels.
fn sum_distributions<'a>(
    parts: impl IntoIterator<Item = &'a report::Distribution>,
) -> Vec<report::Distribution> {
    let mut sums: OrderedMap<(String, report::Labels), (HistogramSum, u64)> = OrderedMap::default();
    for part in parts {
        if let Some((times, missing)) =
            sums.entry((part.name.clone(), part.labels.clone()), usize::MAX)
        {
            times.add(&part.times, &DecodeCache::default());
            *missing = missing.saturating_add(part.missing);
        }
    }
    let sums = sums.entries.into_iter();
    sums.map(|((name, labels), (times, missing))| report::Distribution {
        name,
        labels,
        times: times.finish(),
        missing,
    })
    .collect()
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

/// Converts an interval to the report's format. The caller sets its index.
pub fn interval(measured: &Interval) -> report::Interval {
    let mut counters = counters(&measured.counters);
    counters.insert(interval_state::IN_FLIGHT.to_owned(), measured.in_flight);
    counters.extend(interval_state::from_interval(measured));
    let mut series = Vec::from_iter(measured.series.iter().map(series));
    iteration_counters::record(&mut series, &measured.workflows);
    report::Interval {
        phase: measured.phase.clone(),
        index: 0,
        start_unix_us: unix_us(measured.start),
        length_ns: nanos(measured.length),
        series,
        counters,
    }
}

pub(crate) fn series(series: &Series) -> report::Series {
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
