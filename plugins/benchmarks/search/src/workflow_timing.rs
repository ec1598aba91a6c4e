//! Estimates how long one iteration of a profile occupies a client.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;

/// The maximum number of requests and the maximum think time among the workflows of a spec.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct WorkflowTiming {
    requests: usize,
    think_seconds: f64,
}

impl WorkflowTiming {
    /// The iteration of a spec without workflows.
    pub(crate) const SINGLE_REQUEST: Self = Self {
        requests: 1,
        think_seconds: 0.0,
    };

    /// Returns `None` if no entry of the spec has `steps`.
    pub(crate) fn from_spec(spec: &Value) -> Option<Self> {
        let entries = spec.get("requests")?.as_array()?.iter();
        let workflows = entries.filter_map(|entry| {
            let steps = entry.get("steps")?.as_array()?;
            let requests = steps.iter().filter(|step| step.get("think").is_none());
            Some(Self {
                requests: requests.count(),
                think_seconds: steps.iter().filter_map(think_seconds).sum(),
            })
        });
        workflows.reduce(|a, b| Self {
            requests: a.requests.max(b.requests),
            think_seconds: a.think_seconds.max(b.think_seconds),
        })
    }

    /// Returns the duration of an iteration in which each request takes `request_seconds`.
    pub(crate) fn iteration_seconds(self, request_seconds: f64) -> f64 {
        self.requests.max(1) as f64 * request_seconds + self.think_seconds
    }
}

fn think_seconds(step: &Value) -> Option<f64> {
    let think_ns = go_duration::parse(step.get("think")?.as_str()?).ok()?;
    Some(think_ns as f64 / 1e9)
}
