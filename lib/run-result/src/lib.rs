//! Typed readers of a report, which the terminal summary and the exporters share.

mod apf_seats;
pub mod benchmark_threshold;
mod breakdown;
pub mod comparison;
pub mod component;
pub mod controller_bottleneck;
pub mod experiment;
mod generator_state;
pub mod growth;
mod histogram_bucket;
mod impact;
pub mod latency_by_arrival;
mod metric_value;
pub mod metric_visibility;
pub mod missing_objects;
pub mod names;
pub mod network;
pub mod observer_measures;
pub mod per_object;
pub mod rates;
mod relevance;
mod send_lag;
pub mod slowest_objects;
mod statuses;
mod step;
mod threshold_row;
pub mod time_series;
pub mod user;
pub mod work_queue;
pub mod workflow;

use kperf_report::{Distribution, Document, Metric, Outcome, Report, Threshold, ThresholdCause};

use self::names::code;
pub use self::{
    apf_seats::describe_free_seats,
    breakdown::{Breakdown, Part},
    comparison::{Change, is_comparison},
    generator_state::GeneratorState,
    histogram_bucket::Bucket,
    impact::{Impact, LoadImpact},
    metric_value::format_metric,
    relevance::{Relevance, relevant_findings},
    send_lag::{DELAYS_PER_REQUEST, send_lag_remark},
    statuses::{describe_successes, expected_statuses, failed_before_sending},
    step::Step,
    threshold_row::ThresholdRow,
};

/// Returns true for the name of a server-side metric, and for a threshold that starts with such a name.
pub fn is_server_metric(name: &str) -> bool {
    name.starts_with("server_") || name.starts_with("server-")
}

/// Returns the message of the result, followed by a benchmark's own conclusion if something else decided the result,
/// and by [`describe_free_seats`].
pub fn conclusion(report: &Report) -> String {
    let message = &report.answer.message;
    let mut findings = report.findings.iter();
    let conclusion = match findings.find(|finding| finding.code == code::BENCHMARK_PASSED) {
        Some(own) if !message.is_empty() && own.message != *message => {
            format!("{message}. {}", own.message)
        }
        _ => message.clone(),
    };
    match describe_free_seats(report) {
        Some(seats) if !conclusion.is_empty() => format!("{conclusion}. {seats}"),
        seats => seats.unwrap_or(conclusion),
    }
}

/// The document that repeats the `cause` of a threshold. Its label `index` is the position of the threshold.
pub const THRESHOLD_CODE_DOCUMENT: &str = "threshold-code";

/// Returns the run-level metrics with this name.
pub fn named<'a>(report: &'a Report, name: &'a str) -> impl Iterator<Item = &'a Metric> {
    let metrics = report.metrics.iter();
    metrics.filter(move |metric| metric.name == name)
}

/// Returns true for a document that describes the report itself. Exporters must not write it as a file of another tool.
pub fn is_host_document(document: &Document) -> bool {
    document.name.starts_with("kperf-host.io/")
}

/// Returns whether the report has a finding with this code. Only for display: decisions read `report.facts`.
pub fn has_finding(report: &Report, code: &str) -> bool {
    report.findings.iter().any(|finding| finding.code == code)
}

/// The entry of a report's `environment` that marks a run of `kperf-host check`.
pub const CHECK_KEY: &str = "check";

/// The entry of a report's `environment` that names one of the several runs of a command, such as `2-writes`.
pub const INPUT_NAME_KEY: &str = "input_name";

/// Ends the description and the names of the reads of a check that may not create objects.
pub const READ_ONLY_SUFFIX: &str = " (read-only)";

pub fn is_check(report: &Report) -> bool {
    report.environment.contains_key(CHECK_KEY)
}

/// Returns whether the table of requests has the same latencies. Each operation of a check is one kind of API call.
pub fn repeats_requests(distribution: &Distribution, report: &Report) -> bool {
    is_check(report) && distribution.name == names::metric::API_CALL_LATENCY
}

/// Returns whether a benchmark plugin drove the run. Its loads are then a means to its measurements.
pub fn is_benchmark(report: &Report) -> bool {
    let mut plugins = report.plugins.iter();
    plugins.any(|plugin| plugin.world == "benchmark")
}

/// Returns the run, or the statistic over many runs, that a metric of a merged report describes. Returns `None` if all runs
/// have the same value.
pub fn run_of(metric: &Metric) -> Option<&str> {
    metric
        .label("of_runners")
        .or_else(|| metric.label("runner"))
}

/// Returns whether a metric has the value for a result of [`run_of`].
pub fn applies_to_run(metric: &Metric, run: Option<&str>) -> bool {
    run_of(metric).is_none_or(|own| Some(own) == run)
}

/// Groups the items that have a key. The groups are in the order of their first items.
pub fn group_by<T, K: PartialEq>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> Option<K>,
) -> Vec<(K, Vec<T>)> {
    let mut groups: Vec<(K, Vec<T>)> = Vec::new();
    for item in items {
        let Some(key) = key(&item) else { continue };
        match groups.iter_mut().rfind(|(other, _)| *other == key) {
            Some((_, group)) => group.push(item),
            None => groups.push((key, vec![item])),
        }
    }
    groups
}

/// Returns the messages of the findings that quote the server.
pub fn server_messages(report: &Report) -> impl Iterator<Item = &str> {
    let findings = report.findings.iter();
    findings
        .filter(|finding| finding.code == code::TARGET_SERVER_MESSAGE)
        .map(|finding| finding.message.as_str())
}

/// Ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RunResult {
    /// There was nothing to evaluate.
    Completed,
    Pass,
    Inconclusive,
    Fail,
    Error,
}

impl From<Outcome> for RunResult {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Completed => Self::Completed,
            Outcome::Passed => Self::Pass,
            Outcome::Inconclusive => Self::Inconclusive,
            Outcome::Failed => Self::Fail,
            _ => Self::Error,
        }
    }
}

impl RunResult {
    /// A missing or unknown outcome is an error, because it must not count as a success.
    pub fn of(report: &Report) -> Self {
        report.answer.outcome().map_or(Self::Error, Self::from)
    }

    pub fn label(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Inconclusive => "INCONCLUSIVE",
            Self::Error => "ERROR",
            Self::Completed => "COMPLETED",
        }
    }
}

/// Stands for the value of a threshold that has none. A reason may quote a value that decides nothing.
pub fn missing_value(threshold: &Threshold) -> &'static str {
    match &*threshold.reason {
        "" => "no samples",
        _ => "unknown",
    }
}

/// Ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ThresholdStatus {
    Failed,
    /// The metric has no samples, the load generator was saturated or failed, or the comparison is inconclusive.
    NotEvaluated,
    Passed,
}

impl ThresholdStatus {
    pub const ALL: [Self; 3] = [Self::Failed, Self::NotEvaluated, Self::Passed];

    pub fn of(threshold: &Threshold) -> Self {
        let is_unknown = match threshold.cause() {
            Some(cause) => cause != ThresholdCause::NoSuccess,
            None => threshold.measured.is_none(),
        };
        if threshold.passed {
            Self::Passed
        } else if is_unknown {
            Self::NotEvaluated
        } else {
            Self::Failed
        }
    }

    pub fn label(self) -> &'static str {
        match self {
            Self::Failed => "FAIL",
            Self::NotEvaluated => "NOT EVALUATED",
            Self::Passed => "PASS",
        }
    }
}
