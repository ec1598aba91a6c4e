//! The report as a whole, and the parts that a run has only once.

use serde::{Deserialize, Deserializer, Serialize};

use crate::{
    EndState, Histogram, Interval, Labels, LoadGeneratorStatus, Outcome, Phase, Series, Severity,
};

/// Name and version of the format; [`Report::schema`] has it.
pub const SCHEMA: &str = "kperf-host/report/v1";

/// Key in [`Report::environment`] that is present, with the value `true`, if the target was the simulator.
pub const SIMULATOR_KEY: &str = "simulator";

/// Everything that one run measured. The names in `labels`, `settings`, `environment`, `counters`, `errors` and of
/// metrics are not a fixed set: a later host may add some.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Report {
    /// Format and version of this document: always `kperf-host/report/v1`.
    #[cfg_attr(feature = "schema", schemars(extend("const" = SCHEMA)))]
    pub schema: String,
    /// Unique name of the run.
    pub run_id: String,
    /// Version of the host that made the measurements.
    pub host_version: String,
    /// Name that the user gave to the run; may be empty.
    pub description: String,
    /// Labels that the user gave to the run.
    pub labels: Labels,
    /// When the run began, as RFC 3339 in UTC, with up to microseconds.
    #[cfg_attr(feature = "schema", schemars(extend("format" = "date-time")))]
    pub start: String,
    /// When the run began, in microseconds since the Unix epoch.
    pub start_unix_us: u64,
    /// How long the run took, in nanoseconds.
    pub length_ns: u64,
    /// How the run ended: `completed`, `interrupted` or `failed`.
    pub ended: String,
    /// Whether the load generator's own measurements can be trusted: `certified`, `suspect` or `invalid`. The reasons
    /// are in `findings`.
    pub verdict: String,
    /// The result of the run, which decides the exit code, and which exporters show. Documents of the first release lack
    /// it.
    #[serde(default, skip_serializing_if = "Answer::is_empty")]
    pub answer: Answer,
    /// Texts that a person should read: reasons for the verdict, errors of plugins, warnings.
    pub findings: Vec<Finding>,
    /// The server under test: scheme, host and port, and the path prefix if there is one.
    pub server: String,
    /// Facts about the machine and the server under test.
    pub environment: Labels,
    /// The plugins that took part in the run.
    pub plugins: Vec<Plugin>,
    /// Numbers about the whole run that are neither latencies nor counts.
    pub metrics: Vec<Metric>,
    /// How long things other than requests took, for example the start of pods.
    pub distributions: Vec<Distribution>,
    /// Objects that were followed, in one table for each tracker.
    pub objects: Vec<ObjectTable>,
    /// Documents in the formats of other tools, for exporters that write such files; left out when there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub documents: Vec<Document>,
    /// Limits that were set, and whether they were kept.
    pub thresholds: Vec<Threshold>,
    /// All requests of all phases together.
    pub overall: Series,
    /// The requests of all phases, by kind.
    pub series: Vec<Series>,
    /// The stages of the run in order, each with its own settings.
    pub phases: Vec<Phase>,
    /// Measurements of each interval, in order; left out when there are none. In a long run, neighbouring intervals are
    /// joined into longer ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intervals: Vec<Interval>,
}

/// A number that is neither a latency nor a count.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Metric {
    /// Name of the metric. Several metrics may have the same name and differ in `labels`.
    pub name: String,
    /// The number, in `unit`; null when it is not finite.
    #[serde(deserialize_with = "nan_if_null")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<f64>"))]
    pub value: f64,
    /// Base unit: `seconds`, `bytes`, `ratio`, `requests-per-second`, …
    pub unit: String,
    /// Labels of the metric; left out when there are none.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
}

/// How long something took, measured for many objects.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Distribution {
    /// What was timed, for example `pod_startup`. Several distributions may have the same name and differ in `labels`.
    pub name: String,
    /// Labels of the distribution; left out when there are none.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The times. Their percentiles are exact: nearest rank over all values.
    pub times: Histogram,
    /// Number of objects without a time, because they never got that far, or the moment was not seen.
    pub missing: u64,
}

/// The objects that a tracker followed. Each column has one entry for each object, in the order in which the objects
/// were first seen.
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
    /// When the objects reached each milestone.
    pub milestones: Vec<Milestone>,
}

/// When the objects of a table reached one milestone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Milestone {
    /// Name of the milestone.
    pub name: String,
    /// When the host learned that each object had reached the milestone, in nanoseconds from the start of the run; 0 =
    /// never.
    pub received_ns: Vec<u64>,
    /// When each object reached the milestone according to its own fields, in microseconds since the Unix epoch; 0 =
    /// unknown.
    pub api_unix_us: Vec<u64>,
}

/// A document in the format of another tool, for exporters that write such files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Document {
    /// Name of the document in that tool, for example `SchedulingThroughput`.
    pub name: String,
    /// Labels of the document; left out when there are none.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The document itself.
    pub text: String,
}

/// A limit that was set, and whether it was kept.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Threshold {
    /// The limit as the user wrote it: `pod_startup p99 <= 5s`.
    pub expression: String,
    /// The measured value, in `unit`; null if nothing was measured.
    pub measured: Option<f64>,
    /// The limit, in `unit`; null when it is not finite.
    #[serde(deserialize_with = "nan_if_null")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<f64>"))]
    pub limit: f64,
    /// Base unit: `seconds`, `ratio`, …
    pub unit: String,
    /// True if the limit was kept.
    pub passed: bool,
    /// Why the limit was not kept, if `measured` alone does not show it; empty otherwise.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The result of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Answer {
    /// `passed` or `missed` if there was a limit, or if a benchmark gave a verdict; `no-answer` if there is too little
    /// evidence for either; `measured` if there was nothing to judge. Otherwise it says what went wrong: `interrupted`,
    /// `failed`, `unreachable`, `incomplete` or `left-behind`. A later host may add some.
    pub outcome: String,
    /// The result in a sentence; may be empty.
    pub message: String,
}

/// A text that a person should read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// Severity: `info`, `warning` or `error`.
    pub severity: String,
    /// Code for this kind of finding, for example `self-check/shard-cpu`.
    pub code: String,
    /// What was found, and what to do next.
    pub message: String,
}

/// A plugin that took part in the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Plugin {
    /// Name of the plugin.
    pub name: String,
    /// Version of the plugin, as in semantic versioning.
    pub version: String,
    /// SHA-256 of the component, as lower-case hexadecimal.
    pub sha256: String,
    /// The world in which the plugin was used, for example `generator`.
    pub world: String,
}

impl Answer {
    /// Creates the result of a run.
    #[must_use]
    pub fn new(outcome: Outcome, message: impl Into<String>) -> Self {
        Self {
            outcome: outcome.to_string(),
            message: message.into(),
        }
    }

    /// The outcome; `None` if `outcome` is empty or has an unknown value.
    #[must_use]
    pub fn outcome(&self) -> Option<Outcome> {
        Outcome::parse(&self.outcome)
    }

    /// True if the run was not judged yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.outcome.is_empty()
    }
}

impl Finding {
    /// Makes a finding.
    #[must_use]
    pub fn new(severity: &str, code: &str, message: impl Into<String>) -> Self {
        Self {
            severity: severity.to_owned(),
            code: code.to_owned(),
            message: message.into(),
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

    /// The severity; `None` if `severity` has an unknown value.
    #[must_use]
    pub fn severity(&self) -> Option<Severity> {
        Severity::parse(&self.severity)
    }

    /// True if the severity is [`Severity::Error`].
    #[must_use]
    pub fn is_error(&self) -> bool {
        self.severity() == Some(Severity::Error)
    }
}

impl Metric {
    /// Makes a metric without labels.
    #[must_use]
    pub fn new(name: &str, value: f64, unit: &str) -> Self {
        Self {
            name: name.to_owned(),
            value,
            unit: unit.to_owned(),
            labels: Labels::new(),
        }
    }

    /// Value of a label by name, for example `instance`.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str)
    }
}

impl Distribution {
    /// Value of a label by name, for example `measurement`.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str)
    }
}

impl Report {
    /// How the run ended; `None` if `ended` has an unknown value.
    #[must_use]
    pub fn end_state(&self) -> Option<EndState> {
        EndState::parse(&self.ended)
    }

    /// True if the run ended as planned.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        self.end_state() == Some(EndState::Completed)
    }

    /// The result of the load generator's self-check; `None` if `verdict` has an unknown value.
    #[must_use]
    pub fn load_generator_status(&self) -> Option<LoadGeneratorStatus> {
        LoadGeneratorStatus::parse(&self.verdict)
    }

    /// Value of one of the user's labels by name.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str)
    }

    /// True if the server under test was kperf-host's simulator, in the measuring process or in one of its own. Then no
    /// number is that of a real server.
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        if self.environment.contains_key(SIMULATOR_KEY) {
            return true;
        }
        // Older reports lack the key, and name the simulator only in the description of the target.
        let target = self.environment.get("target").map_or("", String::as_str);
        let names = ["the simulator in this process", "context \"kperf-sim\""];
        names.iter().any(|name| target.contains(name))
    }

    /// True if the load has no errors except requests that the server's slowness kept from being sent or from succeeding. Response
    /// times are then too short, but the load generator was not the limit.
    #[must_use]
    pub fn is_server_behind(&self) -> bool {
        let errors = self.findings.iter().filter(|one| one.is_error());
        let codes = errors.map(|one| one.code.as_str());
        let codes: Vec<&str> = codes
            .filter(|code| code.starts_with("self-check/"))
            .collect();
        let is_of_server =
            |code: &&str| matches!(*code, "self-check/dropped" | "self-check/no-success");
        !codes.is_empty() && codes.iter().all(is_of_server)
    }

    /// A metric of the whole run by name, for example `achieved_rate`. If several have this name, the first one.
    #[must_use]
    pub fn metric(&self, name: &str) -> Option<f64> {
        value(&self.metrics, name)
    }
}

/// True if a larger value in this unit is better, as for rates and bandwidths. For times, counts and ratios, a smaller
/// one is.
#[must_use]
pub fn more_is_better(unit: &str) -> bool {
    !matches!(unit, "seconds" | "count" | "ratio" | "percent")
}

pub(crate) fn value(metrics: &[Metric], name: &str) -> Option<f64> {
    let metric = metrics.iter().find(|metric| metric.name == name)?;
    Some(metric.value)
}

/// Writes infinity and NaN as null, because JSON has neither.
fn nan_if_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or(f64::NAN))
}
