//! The result of polling all instances of a component once.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use super::GroupLabels;
use crate::server_metrics::Buckets;

/// The instances that exist now, or the reason why they are unknown.
pub type Round = Result<Vec<Instance>, String>;

/// A pod, or the process behind a URL.
#[derive(Clone, Debug)]
pub struct Instance {
    pub name: String,
    /// `Ok(None)` if the values have not been refreshed since the previous round.
    pub reading: Result<Option<Reading>, String>,
    /// In cores.
    pub cpu_limit: Option<f64>,
    /// In bytes.
    pub memory_limit: Option<f64>,
    /// The exact peak since the previous round, in bytes, if the source tracks it.
    pub peak_memory: Option<f64>,
    /// `None` without leader election.
    pub is_leader: Option<bool>,
    /// The age of the process, in seconds.
    pub age: Option<f64>,
    /// If the values come from `metrics.k8s.io`: the seconds over which that API averages the CPU usage.
    pub metrics_api_window: Option<f64>,
    /// The restarts and OOM kills since the previous round.
    pub events: Vec<(Instant, InstanceEvent)>,
    /// The labels of each [`Quantity::Group`] of the reading.
    pub groups: BTreeMap<Quantity, GroupLabels>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InstanceEvent {
    Restart,
    /// The run has restarted the process itself, after a last reading.
    PlannedRestart,
    OomKill,
}

#[derive(Clone, Debug)]
pub struct Reading {
    /// The start of the period that the increases cover: the previous reading, or the start of a new process or pod. It
    /// equals `at` for a baseline, whose increases are 0.
    pub since: Instant,
    /// When the source took the values, on the local clock.
    pub at: Instant,
    /// The duration of the request in seconds, by which `at` may be too late.
    pub latency: f64,
    /// A quantity without a valid value is omitted. Its next increase covers its absence.
    pub values: Vec<(Quantity, Value)>,
    /// When the source took the values that have a timestamp of their own, as those of a cached endpoint do.
    pub timestamps: BTreeMap<Quantity, SampleTimes>,
    /// The quantities with a series that is invalid, disappeared, returned or has no baseline.
    pub incomplete: BTreeSet<Quantity>,
}

/// The timestamps of the series of one quantity, on the local clock.
#[derive(Clone, Copy, Debug)]
pub struct SampleTimes {
    /// The time of the value. If it has not changed since the previous reading, the value is not new.
    pub newest: Instant,
    pub oldest: Instant,
    /// The sum of the rates of a counter's series, if they are refreshed rarely or at different times.
    pub rate: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quantity {
    /// An increase, in seconds.
    Cpu,
    /// A gauge, in bytes.
    Memory,
    /// A gauge of the process or its runtime with this name, which can show a leak.
    Runtime(&'static str),
    /// An index into [`ComponentSpec::metrics`](super::ComponentSpec::metrics).
    Metric(usize),
    /// One sum of a [`MetricGroup`](super::MetricGroup), by the hash of its labels.
    Group(u64),
}

/// All numbers are finite.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Gauge(f64),
    /// The increase of a counter.
    Increase(f64),
    /// The new observations of a histogram. A summary has only the bucket `+Inf`.
    Histogram(Buckets),
}

impl Value {
    pub(super) fn as_increase(&self) -> Option<f64> {
        match self {
            Self::Increase(increase) => Some(*increase),
            Self::Gauge(_) | Self::Histogram(_) => None,
        }
    }
}

impl Instance {
    pub fn new(name: String, reading: Result<Option<Reading>, String>) -> Self {
        Self {
            name,
            reading,
            cpu_limit: None,
            memory_limit: None,
            peak_memory: None,
            is_leader: None,
            age: None,
            metrics_api_window: None,
            events: Vec::new(),
            groups: BTreeMap::new(),
        }
    }
}
