//! The report of kperf-host: what a run measured.
//!
//! Exporters get these types, and the `json` exporter writes them as JSON. The schema of that JSON,
//! `report-v1.schema.json`, is generated from these types. Names are snake_case and end in their unit: `_ns` is
//! nanoseconds, `_bytes` is bytes, `_unix_us` is microseconds since 1970-01-01T00:00:00Z.
//!
//! The document only grows. Readers must ignore fields that they do not know, so that fields can be added at any time;
//! such a field needs `#[serde(default)]`, because older documents lack it. Changing or removing a field makes a new
//! version.

mod histogram;
mod run;
mod status;

use std::collections::BTreeMap;

pub use histogram::{Histogram, Quantile, Quantiles};
pub use run::{
    Answer, Distribution, Document, Finding, Metric, Milestone, ObjectTable, Plugin, Report,
    SCHEMA, SIMULATOR_KEY, Threshold, more_is_better,
};
use serde::{Deserialize, Serialize};
pub use status::{EndState, LoadGeneratorStatus, Outcome, Severity};

/// Texts by name, sorted by name.
pub type Labels = BTreeMap<String, String>;

/// Counts by name, sorted by name.
pub type Counts = BTreeMap<String, u64>;

/// Makes labels from pairs. If a name is repeated, its last value counts.
pub fn labels<K: Into<String>, V: Into<String>>(pairs: impl IntoIterator<Item = (K, V)>) -> Labels {
    let pairs = pairs.into_iter();
    pairs
        .map(|(name, text)| (name.into(), text.into()))
        .collect()
}

/// Makes counts from pairs. If a name is repeated, its last value counts.
pub fn counts<K: Into<String>>(pairs: impl IntoIterator<Item = (K, u64)>) -> Counts {
    let pairs = pairs.into_iter();
    pairs.map(|(name, count)| (name.into(), count)).collect()
}

/// A phase: one stage of the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Phase {
    /// Name of the phase.
    pub name: String,
    /// When the phase began, in microseconds since the Unix epoch.
    pub start_unix_us: u64,
    /// For how long requests were handed out, in nanoseconds. Waiting for the last answers is not included.
    pub length_ns: u64,
    /// How the phase ended: `completed`, `interrupted` or `failed`.
    pub ended: String,
    /// Settings of the phase, by name: `rate`, `total`, `duration_ns`, `conns`, `clients`, `shards`, `content_type`, …
    /// Every value is text, as it was given.
    pub settings: Labels,
    /// Counts of the phase: `intended`, `sent`, `late`, `dropped`, `redials`, `goaways`, …
    pub counters: Counts,
    /// Numbers of the phase that are neither latencies nor counts: `achieved_rate`, `cpu_per_request`, `send_lag_p99`,
    /// …
    pub metrics: Vec<Metric>,
    /// All requests of the phase together.
    pub overall: Series,
    /// The phase's requests by kind, in the order of the templates.
    pub series: Vec<Series>,
    /// Raw data: every exchange, if the user asked for them. Exporters read them in pages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raw: Option<Exchanges>,
}

/// Measurements of one kind of request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Series {
    /// Name of the kind, as in the generator's template: for example `LIST /api/v1/pods?limit=500&timeout=1m0s`.
    pub name: String,
    /// Labels of the series; left out when there are none.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Number of requests sent. A request that is retried counts once.
    pub sent: u64,
    /// Number of requests that succeeded: the status was 2xx, and the body was read to its end.
    pub succeeded: u64,
    /// Number of requests that failed. `errors` has them by class.
    pub failed: u64,
    /// Bytes of response bodies as received. Their size after decompression is `uncompressed_bytes` in `counters`.
    pub received_bytes: u64,
    /// Number of failures by class, for example `http/429` or `connection/connection refused`.
    pub errors: Counts,
    /// Other counts: `late`, `retries`, `watch_events`, `uncompressed_bytes`, …
    pub counters: Counts,
    /// Time from the moment when a request was due to the last byte of its answer. This is the number to report. It
    /// covers successes, and timeouts with at least their deadline.
    pub response_time: Histogram,
    /// Time from the moment when a request was sent to the last byte of its answer: the part that the server alone
    /// took.
    pub service_time: Histogram,
}

/// Measurements of one interval of a phase. Series without any request are left out.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Interval {
    /// Name of the phase.
    pub phase: String,
    /// Number of the interval, counted from 0 over the whole run.
    pub index: u32,
    /// When the interval began, in microseconds since the Unix epoch.
    pub start_unix_us: u64,
    /// Measured length of the interval, in nanoseconds.
    pub length_ns: u64,
    /// Counts of the phase within the interval.
    pub counters: Counts,
    /// The interval's requests by kind.
    pub series: Vec<Series>,
}

/// All exchanges of a phase, or one page of them. The columns have equal lengths, and the order in which the exchanges
/// ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Exchanges {
    /// For each exchange, the index of its series in the phase's `series`.
    pub series: Vec<u32>,
    /// When each request was due, in microseconds since the Unix epoch.
    pub intended_unix_us: Vec<u64>,
    /// Time from when each request was due to its end, in nanoseconds.
    pub response_ns: Vec<u64>,
    /// Time from when each request was sent to its end, in nanoseconds.
    pub service_ns: Vec<u64>,
    /// For each exchange, 0 if it succeeded, else 1 + the index of its failure in `failures`.
    pub failure: Vec<u32>,
    /// The different failures, to which `failure` refers.
    pub failures: Vec<FailedExchange>,
}

/// A kind of failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailedExchange {
    /// Class of the failure: `http`, `http2-protocol`, `connection`, `content-type`, `content-encoding` or `unknown`.
    pub class: String,
    /// HTTP status; 0 if there was none.
    pub status: u32,
    /// Text of the error; empty for `http`.
    pub message: String,
}

impl Series {
    /// Value of a counter by name; 0 if there is none.
    #[must_use]
    pub fn counter(&self, name: &str) -> u64 {
        self.counters.get(name).copied().unwrap_or(0)
    }
}

impl Phase {
    /// How the phase ended; `None` if `ended` has an unknown value.
    #[must_use]
    pub fn end_state(&self) -> Option<EndState> {
        EndState::parse(&self.ended)
    }

    /// True if the phase ended as planned.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        self.end_state() == Some(EndState::Completed)
    }

    /// Value of a counter by name; 0 if there is none.
    #[must_use]
    pub fn counter(&self, name: &str) -> u64 {
        self.counters.get(name).copied().unwrap_or(0)
    }

    /// Value of a setting by name, for example `total`.
    #[must_use]
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }

    /// True if the phase is a bulk of changes by a benchmark, false if it is a load.
    #[must_use]
    pub fn is_bulk(&self) -> bool {
        self.setting("kind") == Some("bulk")
    }

    /// A metric by name, for example `achieved_rate`.
    #[must_use]
    pub fn metric(&self, name: &str) -> Option<f64> {
        run::value(&self.metrics, name)
    }
}
