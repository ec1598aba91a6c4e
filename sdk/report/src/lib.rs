//! The data model of a kperf-host report, which contains the measurements of one run.
//!
//! Exporters receive these types, and the `json` exporter serialises them. The JSON Schema `report-v1.schema.json` is
//! generated from them.
//!
//! # Units
//!
//! Field names are snake_case and end in their unit: `_ns` is nanoseconds, `_bytes` is bytes, and `_unix_us` is
//! microseconds since 1970-01-01T00:00:00Z.
//!
//! # Compatibility
//!
//! Fields may be added at any time. Readers must therefore ignore unknown fields, and struct literals must end with
//! `..Default::default()`. A new field needs `#[serde(default)]`, because stored reports lack it. Changing or removing
//! a field requires a new version of the format.
//!
//! The host migrates a stored report to its own [`REVISION`] when it loads the report, so an exporter needs no
//! fallbacks for earlier revisions.

mod facts;
mod histogram;
mod report;
mod status;

use std::collections::BTreeMap;

pub use facts::{BenchmarkThreshold, Condition, Facts, SelfCheck};
pub use histogram::{Histogram, Quantile, Quantiles};
pub use report::{
    Answer, Distribution, Document, Finding, Metric, Milestone, ObjectTable, Plugin, REVISION,
    Report, SCHEMA, SIMULATOR_KEY, Threshold, more_is_better,
};
use serde::{Deserialize, Serialize};
pub use status::{
    Check, ConditionKind, CriterionStatus, EndState, LoadGeneratorStatus, Outcome, Severity,
    ThresholdCause,
};

/// A map from names to string values, sorted by name.
pub type Labels = BTreeMap<String, String>;

/// A map from names to counts, sorted by name.
pub type Counts = BTreeMap<String, u64>;

/// Collects key-value pairs into [`Labels`]. If a name is repeated, the last value wins.
pub fn labels<K: Into<String>, V: Into<String>>(pairs: impl IntoIterator<Item = (K, V)>) -> Labels {
    pairs
        .into_iter()
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

/// Collects key-value pairs into [`Counts`]. If a name is repeated, the last value wins.
pub fn counts<K: Into<String>>(pairs: impl IntoIterator<Item = (K, u64)>) -> Counts {
    pairs
        .into_iter()
        .map(|(name, count)| (name.into(), count))
        .collect()
}

/// One stage of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Phase {
    /// Name of the phase.
    pub name: String,
    /// Start of the phase, in microseconds since the Unix epoch.
    pub start_unix_us: u64,
    /// Duration of the sending period, in nanoseconds. Excludes the wait for the last responses.
    pub length_ns: u64,
    /// How the phase ended: `completed`, `interrupted` or `failed`.
    pub ended: String,
    /// Settings of the phase, such as `rate`, `total`, `duration_ns`, `conns`, `clients`, `shards` and `content_type`.
    /// Every value is a string, as configured.
    pub settings: Labels,
    /// Counters of the phase, such as `intended`, `sent`, `late`, `dropped`, `redials` and `goaways`.
    pub counters: Counts,
    /// Metrics of the phase other than latency histograms and counters, such as `achieved_rate`, `cpu_per_request` and
    /// `send_lag_p99`.
    pub metrics: Vec<Metric>,
    /// Aggregate of all requests of the phase.
    pub overall: Series,
    /// Measurements per kind of request, in the order of the templates.
    pub series: Vec<Series>,
    /// Raw samples of every request, if the user enabled them. Exporters read them in pages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raw: Option<Exchanges>,
}

/// Measurements of one kind of request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Series {
    /// Name of the series, from the generator's template. For example, `LIST /api/v1/pods?limit=500&timeout=1m0s`.
    pub name: String,
    /// Labels of the series. Omitted if empty.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Number of requests sent. A request that is retried counts once.
    pub sent: u64,
    /// Number of successful requests: the status was 2xx or expected, and the whole body was received.
    pub succeeded: u64,
    /// Number of failed requests. `errors` breaks them down by class.
    pub failed: u64,
    /// Bytes of response bodies received, before decompression. The decompressed size is `uncompressed_bytes` in
    /// `counters`.
    pub received_bytes: u64,
    /// Number of failures by class, for example `http/429` or `connection/connection refused`.
    pub errors: Counts,
    /// Other counters, such as `late`, `retries`, `watch_events` and `uncompressed_bytes`.
    pub counters: Counts,
    /// Latency from the scheduled send time to the last byte of the response. This is the primary latency metric. It
    /// covers successful requests, and timeouts with a value of at least their deadline.
    pub response_time: Histogram,
    /// Latency from the actual send time to the last byte of the response. It excludes any wait before the request was
    /// sent.
    pub service_time: Histogram,
}

/// Measurements of one interval of a phase. Series without requests are omitted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Interval {
    /// Name of the phase.
    pub phase: String,
    /// Zero-based index of the interval within the whole run.
    pub index: u32,
    /// Start of the interval, in microseconds since the Unix epoch.
    pub start_unix_us: u64,
    /// Measured duration of the interval, in nanoseconds.
    pub length_ns: u64,
    /// Counters of the phase for this interval.
    pub counters: Counts,
    /// Measurements per kind of request for this interval.
    pub series: Vec<Series>,
}

/// Raw samples of a phase, or one page of them, in columns. An exchange is a request and its response. All columns have
/// one entry per exchange, in order of completion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Exchanges {
    /// For each exchange, the index of its series in the phase's `series`.
    pub series: Vec<u32>,
    /// Scheduled send time of each request, in microseconds since the Unix epoch.
    pub intended_unix_us: Vec<u64>,
    /// Latency of each request from its scheduled send time, in nanoseconds.
    pub response_ns: Vec<u64>,
    /// Latency of each request from its actual send time, in nanoseconds.
    pub service_ns: Vec<u64>,
    /// For each exchange, 0 if it succeeded, otherwise 1 + the index of its failure in `failures`.
    pub failure: Vec<u32>,
    /// The distinct failures that `failure` refers to.
    pub failures: Vec<FailedExchange>,
}

/// A distinct way in which requests failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailedExchange {
    /// Class of the failure: `http`, `http2-protocol`, `connection`, `content-type`, `content-encoding` or `unknown`.
    pub class: String,
    /// HTTP status code, or 0 if none was received.
    pub status: u32,
    /// Error message. Empty for the class `http`.
    pub message: String,
}

impl Series {
    /// Returns the value of a counter, or 0 if it is absent.
    #[must_use]
    pub fn counter(&self, name: &str) -> u64 {
        self.counters.get(name).copied().unwrap_or(0)
    }
}

impl Phase {
    /// Returns how the phase ended, or `None` if `ended` has an unknown value.
    #[must_use]
    pub fn end_state(&self) -> Option<EndState> {
        EndState::parse(&self.ended)
    }

    /// Returns `true` if the phase ended as planned.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        self.end_state() == Some(EndState::Completed)
    }

    /// Returns the value of a counter, or 0 if it is absent.
    #[must_use]
    pub fn counter(&self, name: &str) -> u64 {
        self.counters.get(name).copied().unwrap_or(0)
    }

    /// Returns the value of a setting, such as `total`.
    #[must_use]
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }

    /// Returns `true` if the phase is a benchmark's bulk operation rather than a load.
    #[must_use]
    pub fn is_bulk(&self) -> bool {
        self.setting("kind") == Some("bulk")
    }

    /// Returns `true` if the phase was configured without a limit on its rate.
    #[must_use]
    pub fn has_unlimited_rate(&self) -> bool {
        self.setting("rate") == Some("0")
    }

    /// Returns `true` if the phase was configured with a target rate.
    #[must_use]
    pub fn has_target_rate(&self) -> bool {
        self.setting("rate").is_some() && !self.has_unlimited_rate()
    }

    /// Returns the value of a metric, such as `achieved_rate`.
    #[must_use]
    pub fn metric(&self, name: &str) -> Option<f64> {
        report::metric_value(&self.metrics, name)
    }
}
