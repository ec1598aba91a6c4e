//! The top-level [`Report`] and its run-level types.

use serde::{Deserialize, Deserializer, Serialize};

use crate::{
    Check, EndState, Facts, Histogram, Interval, Labels, LoadGeneratorStatus, Outcome, Phase,
    Series, Severity, ThresholdCause,
};

/// The name and version of the report format, which is the value of [`Report::schema`].
pub const SCHEMA: &str = "kperf-host/report/v1";

/// The revision of the reports that this version writes, which is the value of [`Report::revision`].
pub const REVISION: u32 = 2;

/// The key in [`Report::environment`] that is set to `true` if the target was the simulator.
pub const SIMULATOR_KEY: &str = "simulator";

/// The measurements and the result of one run. The keys of `labels`, `settings`, `environment`, `counters` and
/// `errors`, and the names of metrics, are open sets: later versions of the host may add more.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Report {
    /// Format and version of this document: always `kperf-host/report/v1`.
    #[cfg_attr(feature = "schema", schemars(extend("const" = SCHEMA)))]
    pub schema: String,
    /// Revision of the contents within the format. The host migrates a stored report with a lower revision when it
    /// loads the report, and rejects a higher revision. A report without this field has revision 0.
    #[serde(default, skip_serializing_if = "is_first_revision")]
    pub revision: u32,
    /// Unique identifier of the run.
    pub run_id: String,
    /// Version of the host that produced the report.
    pub host_version: String,
    /// User-provided description of the run. May be empty.
    pub description: String,
    /// User-provided labels of the run.
    pub labels: Labels,
    /// Start of the run, as an RFC 3339 timestamp in UTC with up to microsecond precision.
    #[cfg_attr(feature = "schema", schemars(extend("format" = "date-time")))]
    pub start: String,
    /// Start of the run, in microseconds since the Unix epoch.
    pub start_unix_us: u64,
    /// Duration of the run, in nanoseconds.
    pub length_ns: u64,
    /// How the run ended: `completed`, `interrupted` or `failed`.
    pub ended: String,
    /// Result of the load generator's self-check: `certified` (ok), `suspect` (degraded) or `invalid` (saturated). The
    /// reasons are in `findings`.
    pub verdict: String,
    /// Overall result of the run, which determines the exit code and which exporters display. Only a report of
    /// revision 0 can lack it.
    #[serde(default, skip_serializing_if = "Answer::is_empty")]
    pub answer: Answer,
    /// What happened during the run, as far as results depend on it. Omitted if empty.
    #[serde(default, skip_serializing_if = "Facts::is_empty")]
    pub facts: Facts,
    /// Messages for the user, such as the reasons for `verdict`, plugin errors and warnings.
    pub findings: Vec<Finding>,
    /// The server under test: scheme, host and port, and the path prefix if there is one.
    pub server: String,
    /// Information about the load generator's machine and the server under test.
    pub environment: Labels,
    /// The plugins that were used in the run.
    pub plugins: Vec<Plugin>,
    /// Run-level metrics other than latency histograms and counters.
    pub metrics: Vec<Metric>,
    /// Latency distributions of operations other than requests, such as pod startup.
    pub distributions: Vec<Distribution>,
    /// Tracked objects, in one table per tracker.
    pub objects: Vec<ObjectTable>,
    /// Documents in the formats of other tools, for exporters that write such files. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub documents: Vec<Document>,
    /// The thresholds of the run, and whether each passed.
    pub thresholds: Vec<Threshold>,
    /// Aggregate of all requests of all phases, except those of the set-up.
    pub overall: Series,
    /// Measurements per kind of request, aggregated like `overall`, and then the kinds that only the set-up has.
    pub series: Vec<Series>,
    /// The phases of the run in order, each with its own settings.
    pub phases: Vec<Phase>,
    /// Measurements of each interval, in order. Omitted if empty. In a long run, adjacent intervals are merged into
    /// longer ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intervals: Vec<Interval>,
}

/// A named value with a unit, other than a latency histogram or a counter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Metric {
    /// Name of the metric. Several metrics may have the same name and differ in `labels`.
    pub name: String,
    /// The value, in `unit`. Null if it is not finite.
    #[serde(deserialize_with = "nan_if_null")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<f64>"))]
    pub value: f64,
    /// Base unit, such as `seconds`, `bytes`, `ratio` or `requests-per-second`.
    pub unit: String,
    /// Labels of the metric. Omitted if empty.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
}

/// A latency distribution that was measured across many objects.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Distribution {
    /// Name of the measurement, for example `pod_startup`. Several distributions may have the same name and differ in
    /// `labels`.
    pub name: String,
    /// Labels of the distribution. Omitted if empty.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The latencies. Their percentiles are the nearest rank over all values. They are exact, except that a flow of more
    /// than 100,000 objects has three significant digits.
    pub times: Histogram,
    /// Number of objects without a sample, because they never reached the milestone or its timestamp was not observed.
    pub missing: u64,
}

/// The objects that a tracker observed. Each column has one entry per object, in the order in which the objects were
/// first observed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ObjectTable {
    /// Name of the tracker.
    pub name: String,
    /// API version of the objects, for example `v1`.
    pub api_version: String,
    /// Kind of the objects, for example `Pod`.
    pub kind: String,
    /// Namespaces of the objects; empty for cluster-scoped objects.
    pub namespaces: Vec<String>,
    /// Names of the objects.
    pub names: Vec<String>,
    /// The timestamps at which the objects reached each milestone.
    pub milestones: Vec<Milestone>,
}

/// The timestamps at which the objects of a table reached one milestone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Milestone {
    /// Name of the milestone.
    pub name: String,
    /// When the host observed that each object had reached the milestone, in nanoseconds since the start of the run. 0
    /// means never.
    pub received_ns: Vec<u64>,
    /// When each object reached the milestone according to its own fields, in microseconds since the Unix epoch. 0
    /// means unknown.
    pub api_unix_us: Vec<u64>,
}

/// A document in the format of another tool, for exporters that write such files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Document {
    /// Name of the document in that tool, for example `SchedulingThroughput`.
    pub name: String,
    /// Labels of the document. Omitted if empty.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Content of the document.
    pub text: String,
}

/// A pass/fail criterion and the result of its evaluation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Threshold {
    /// The threshold as the user wrote it, for example `pod_startup p99 <= 5s`.
    pub expression: String,
    /// The measured value, in `unit`. Null if the metric has no samples.
    pub measured: Option<f64>,
    /// The bound of the threshold, in `unit`. Null if it is not finite.
    #[serde(deserialize_with = "nan_if_null")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<f64>"))]
    pub limit: f64,
    /// Base unit, such as `seconds` or `ratio`.
    pub unit: String,
    /// Whether the threshold passed.
    pub passed: bool,
    /// Why the threshold did not pass, if `measured` alone does not explain it. Otherwise empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Why the status does not follow from `measured`. With `generator-saturated`, `generator-failed` or
    /// `missing-samples`, the threshold has a value but was not evaluated. With `no-success`, it failed without a value.
    /// Otherwise omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// True for an implicit limit on failed work. A report has such a threshold only if it did not pass. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub implicit: bool,
}

/// The overall result of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Answer {
    /// `passed` or `missed` (failed) if the run had thresholds or a benchmark result; `no-answer` (inconclusive) if
    /// there is not enough data for either; `measured` (completed) if there was nothing to evaluate. The other values
    /// name an error: `interrupted`, `failed`, `unreachable`, `incomplete` or `left-behind` (leftover objects). Later
    /// versions of the host may add values.
    pub outcome: String,
    /// A one-sentence summary of the result. May be empty.
    pub message: String,
    /// True if the run stored no result, so the host derived the result when it loaded the report. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub derived: bool,
}

/// A message for the user, with a severity and a code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// Severity: `info`, `warning` or `error`.
    pub severity: String,
    /// Code that identifies the kind of finding, for example `self-check/shard-cpu`.
    pub code: String,
    /// Description of the finding, and of what to do about it.
    pub message: String,
    /// The step, measurement or threshold that the finding is about. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
}

/// A plugin that was used in the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Plugin {
    /// Name of the plugin.
    pub name: String,
    /// Semantic version of the plugin.
    pub version: String,
    /// SHA-256 of the component, as lower-case hexadecimal.
    pub sha256: String,
    /// The WIT world in which the plugin was used, for example `generator`.
    pub world: String,
}

/// Keeps `revision` optional in the schema, which also describes the reports without it.
#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_first_revision(revision: &u32) -> bool {
    *revision == 0
}

impl Answer {
    /// Creates the result of a run.
    #[must_use]
    pub fn new(outcome: Outcome, message: impl Into<String>) -> Self {
        Self {
            outcome: outcome.to_string(),
            message: message.into(),
            derived: false,
        }
    }

    /// Returns the outcome, or `None` if `outcome` is empty or has an unknown value.
    #[must_use]
    pub fn outcome(&self) -> Option<Outcome> {
        Outcome::parse(&self.outcome)
    }

    /// Returns `true` if the run has no result yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.outcome.is_empty()
    }
}

impl Finding {
    /// Creates a finding. `severity` is `info`, `warning` or `error`; [`Finding::with_severity`] takes a [`Severity`]
    /// instead.
    #[must_use]
    pub fn new(severity: &str, code: &str, message: impl Into<String>) -> Self {
        Self {
            severity: severity.to_owned(),
            code: code.to_owned(),
            message: message.into(),
            subject: None,
        }
    }

    /// Creates a finding with the given severity.
    #[must_use]
    pub fn with_severity(severity: Severity, code: &str, message: impl Into<String>) -> Self {
        Self::new(severity.as_str(), code, message)
    }

    /// Creates an informational finding.
    #[must_use]
    pub fn info(code: &str, message: impl Into<String>) -> Self {
        Self::with_severity(Severity::Info, code, message)
    }

    /// Creates a warning.
    #[must_use]
    pub fn warning(code: &str, message: impl Into<String>) -> Self {
        Self::with_severity(Severity::Warning, code, message)
    }

    /// Creates an error.
    #[must_use]
    pub fn error(code: &str, message: impl Into<String>) -> Self {
        Self::with_severity(Severity::Error, code, message)
    }

    /// Sets the step, measurement or threshold that the finding is about.
    #[must_use]
    pub fn with_subject(mut self, subject: impl Into<String>) -> Self {
        self.subject = Some(subject.into());
        self
    }

    /// Returns the severity, or `None` if `severity` has an unknown value.
    #[must_use]
    pub fn severity(&self) -> Option<Severity> {
        Severity::parse(&self.severity)
    }

    /// Returns `true` if the severity is [`Severity::Error`].
    #[must_use]
    pub fn is_error(&self) -> bool {
        self.severity() == Some(Severity::Error)
    }
}

impl Threshold {
    /// Returns the cause of the status, or `None` if `cause` is absent or has an unknown value.
    #[must_use]
    pub fn cause(&self) -> Option<ThresholdCause> {
        ThresholdCause::parse(self.cause.as_deref()?)
    }

    /// Marks the threshold as not passed for this cause, and sets the matching `reason`.
    pub fn set_cause(&mut self, cause: ThresholdCause) {
        self.passed = false;
        self.cause = Some(cause.to_string());
        cause.reason().clone_into(&mut self.reason);
    }
}

impl Metric {
    /// Creates a metric without labels.
    #[must_use]
    pub fn new(name: &str, value: f64, unit: &str) -> Self {
        Self {
            name: name.to_owned(),
            value,
            unit: unit.to_owned(),
            labels: Labels::new(),
        }
    }

    /// Returns the value of a label, such as `instance`.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str)
    }
}

impl Distribution {
    /// Returns the value of a label, such as `measurement`.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str)
    }
}

impl Report {
    /// Returns how the run ended, or `None` if `ended` has an unknown value.
    #[must_use]
    pub fn end_state(&self) -> Option<EndState> {
        EndState::parse(&self.ended)
    }

    /// Returns `true` if the run ended as planned.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        self.end_state() == Some(EndState::Completed)
    }

    /// Returns the result of the load generator's self-check, or `None` if `verdict` has an unknown value.
    #[must_use]
    pub fn load_generator_status(&self) -> Option<LoadGeneratorStatus> {
        LoadGeneratorStatus::parse(&self.verdict)
    }

    /// Returns the value of a user-provided label.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str)
    }

    /// Returns `true` if the server under test was kperf-host's simulator, either in-process or standalone. The
    /// measurements are then not representative of a real cluster.
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        self.environment
            .get(SIMULATOR_KEY)
            .is_some_and(|value| value == "true")
    }

    /// Returns `true` if the self-check failed only because the server was too slow for requests to be sent or to
    /// succeed. The reported latencies are then too low, but the load generator was not the bottleneck.
    #[must_use]
    pub fn is_server_behind(&self) -> bool {
        let saturating = self.facts.checks_with(LoadGeneratorStatus::Saturated);
        let mut checks = saturating.map(|result| result.check()).peekable();
        checks.peek().is_some()
            && checks.all(|check| matches!(check, Some(Check::Dropped | Check::NoSuccess)))
    }

    /// Returns the value of a run-level metric, such as `achieved_rate`. If several metrics have this name, returns the
    /// first.
    #[must_use]
    pub fn metric(&self, name: &str) -> Option<f64> {
        metric_value(&self.metrics, name)
    }
}

/// Returns `true` if higher values in this unit are better, as for rates and bandwidths. For latencies, counts and
/// ratios, lower values are better.
#[must_use]
pub fn more_is_better(unit: &str) -> bool {
    !matches!(unit, "seconds" | "count" | "ratio" | "percent")
}

pub(crate) fn metric_value(metrics: &[Metric], name: &str) -> Option<f64> {
    let metric = metrics.iter().find(|metric| metric.name == name)?;
    Some(metric.value)
}

/// Deserialises null as NaN. JSON cannot represent infinity or NaN, so both are serialised as null.
fn nan_if_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or(f64::NAN))
}
