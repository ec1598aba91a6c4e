//! API request latencies from the API servers' histograms, using ClusterLoader2's definitions.
//!
//! The definitions match `APIResponsivenessPrometheus` with `useSimpleLatencyQuery`: Prometheus' `histogram_quantile`
//! over the duration of the measurement, by resource, subresource, verb and scope. The thresholds are the Kubernetes
//! SLOs: 1 s for single-object calls and 30 s for other calls.

use std::{cmp::Reverse, collections::BTreeMap, fmt};

use kperf_sdk::Failure;
use kperf_sdk::benchmark::servers::{Answered, Bucket};
use serde_json::Value;

use crate::cl2::decode::{Fields, invalid};
use crate::measurements::SEC;

/// Threshold for calls that involve multiple objects.
const SEVERAL_NS: u64 = 30 * SEC;

/// A kind of API request. ClusterLoader2 reports each kind separately.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ApiCall {
    /// Plural name of the resource.
    pub resource: String,
    pub subresource: String,
    /// For example `LIST`.
    pub verb: String,
    /// `resource`, `namespace` or `cluster`.
    pub scope: String,
}

impl fmt::Display for ApiCall {
    /// Formats the call as `LIST pods/status (namespace)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = if self.subresource.is_empty() { "" } else { "/" };
        write!(
            f,
            "{} {}{part}{} ({})",
            self.verb, self.resource, self.subresource, self.scope
        )
    }
}

/// Latency thresholds and query options.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Name of the summary file.
    pub summary: String,
    /// True if a slow call makes the test fail.
    pub are_enforced: bool,
    /// True if Prometheus computes percentiles over the whole measurement instead of over sliding windows.
    pub is_simple: bool,
    /// A kind of call passes if it has at most this many slow requests.
    pub allowed_slow: u64,
    /// Threshold for single-object calls.
    pub single_ns: u64,
    /// Threshold overrides for specific kinds of calls.
    pub custom: Vec<(ApiCall, u64)>,
}

/// ClusterLoader2's verb for the initial list of a watch. Watch-lists are measured only with Prometheus.
pub const WATCH_LIST: &str = "WATCHLIST";

/// Streaming subresources, which have no request-response latency.
const STREAMS: [&str; 5] = ["log", "exec", "portforward", "attach", "proxy"];

#[derive(Clone, Debug, PartialEq)]
pub struct Measured {
    pub call: ApiCall,
    pub count: u64,
    /// Number of requests that exceeded the Kubernetes SLO: 5 s for a namespaced list, 30 s for a cluster-wide list,
    /// otherwise 1 s.
    pub slow: u64,
    /// p50, p90 and p99, in nanoseconds.
    pub percentiles_ns: [u64; 3],
}

/// Computes the statistics of each kind of request, sorted slowest first.
pub fn measured(answered: &[Answered]) -> Vec<Measured> {
    let mut calls: BTreeMap<ApiCall, BTreeMap<u64, u64>> = BTreeMap::new();
    for one in answered {
        // Non-resource requests, such as scrapes of `/metrics`, are not part of the test.
        let is_of_none = one.resource.is_empty();
        if is_of_none || one.verb == "WATCH" || STREAMS.contains(&&*one.subresource) {
            continue;
        }
        let call = ApiCall {
            resource: one.resource.clone(),
            subresource: one.subresource.clone(),
            verb: one.verb.clone(),
            scope: one.scope.clone(),
        };
        // Resources with the same name in different API groups are counted together.
        let times = calls.entry(call).or_default();
        for Bucket {
            at_most_seconds,
            count,
        } in &one.times
        {
            // The cast saturates an infinite bound to `u64::MAX`.
            *times
                .entry((at_most_seconds * SEC as f64) as u64)
                .or_default() += count;
        }
    }
    let mut all: Vec<Measured> = calls
        .into_iter()
        .map(|(call, times)| {
            let count = times.values().last().copied().unwrap_or(0);
            let promised_ns = match (&*call.verb, &*call.scope) {
                ("LIST", "cluster") => SEVERAL_NS,
                ("LIST", _) => 5 * SEC,
                _ => SEC,
            };
            let fast = times.range(..=promised_ns).last();
            Measured {
                slow: count - fast.map_or(0, |(_, count)| *count),
                percentiles_ns: [0.5, 0.9, 0.99].map(|q| quantile_ns(&times, q)),
                count,
                call,
            }
        })
        .collect();
    sort(&mut all);
    all
}

fn sort(all: &mut [Measured]) {
    all.sort_by_key(|one| {
        let [p50_ns, p90_ns, p99_ns] = one.percentiles_ns;
        Reverse([p99_ns, p90_ns, p50_ns])
    });
}

/// Collects Prometheus query results by kind of request.
#[derive(Debug, Default)]
pub struct ByPrometheus(BTreeMap<ApiCall, Answers>);

#[derive(Debug, Default)]
struct Answers {
    percentiles_ns: [u64; 3],
    count: f64,
    fast: f64,
}

impl ByPrometheus {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sets a latency quantile, in seconds. Quantiles that ClusterLoader2 does not report are ignored.
    pub fn latency(&mut self, call: &ApiCall, quantile: &str, seconds: f64) {
        let place = match quantile.parse() {
            Ok(0.5) => 0,
            Ok(0.9) => 1,
            Ok(0.99) => 2,
            _ => return,
        };
        let answers = self.0.entry(call.clone()).or_default();
        if let Some(ns) = answers.percentiles_ns.get_mut(place) {
            *ns = (seconds * SEC as f64) as u64;
        }
    }

    pub fn count(&mut self, call: &ApiCall, count: f64) {
        self.0.entry(call.clone()).or_default().count = count.round();
    }

    /// Sets the number of requests that met the Kubernetes SLO.
    pub fn fast(&mut self, call: &ApiCall, count: f64) {
        self.0.entry(call.clone()).or_default().fast = count.round();
    }

    /// Returns the statistics of each kind of request, sorted slowest first.
    pub fn finish(self) -> Vec<Measured> {
        let of_resources = self
            .0
            .into_iter()
            .filter(|(call, _)| !call.resource.is_empty());
        let mut all: Vec<Measured> = of_resources
            .map(|(call, answers)| Measured {
                count: answers.count as u64,
                slow: match &*call.verb {
                    // Kubernetes has no SLO for watch-lists.
                    WATCH_LIST => 0,
                    _ => (answers.count - answers.fast) as u64,
                },
                percentiles_ns: answers.percentiles_ns,
                call,
            })
            .collect();
        sort(&mut all);
        all
    }
}

/// Estimates a quantile like Prometheus' `histogram_quantile`. Values are assumed to be uniformly distributed within a
/// bucket, and values above the last finite bound count as that bound.
pub(crate) fn quantile_ns(times: &BTreeMap<u64, u64>, q: f64) -> u64 {
    let rank = q * times.values().last().copied().unwrap_or(0) as f64;
    let (mut above_ns, mut below) = (0, 0);
    for (&bound_ns, &count) in times {
        if count as f64 >= rank && count > below {
            if bound_ns == u64::MAX {
                break;
            }
            let share = (rank - below as f64) / (count - below) as f64;
            return above_ns + ((bound_ns - above_ns) as f64 * share) as u64;
        }
        (above_ns, below) = (bound_ns, count);
    }
    above_ns
}

impl Limits {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let path = fields.path_of("customThresholds");
        let mut custom = Vec::new();
        let entries = match fields.yaml("customThresholds")? {
            Value::Null => Vec::new(),
            Value::Array(entries) => entries,
            _ => return Err(invalid(&path, "must be a YAML list of thresholds")),
        };
        for entry in &entries {
            let mut entry = Fields::of(entry, path.clone())?;
            let mut text = |key| entry.string(key).map(Option::unwrap_or_default);
            let call = ApiCall {
                resource: text("resource")?,
                subresource: text("subresource")?,
                verb: text("verb")?,
                scope: text("scope")?,
            };
            match entry.duration_ns("threshold")? {
                Some(limit_ns) if limit_ns > 0 => custom.push((call, limit_ns)),
                _ => {
                    return Err(invalid(
                        &entry.path_of("threshold"),
                        "must be greater than 0",
                    ));
                }
            }
        }
        let summary = fields.string("summaryName")?;
        let single_ns = fields.duration_ns("singleResourceThreshold")?;
        Ok(Self {
            summary: summary.unwrap_or_else(|| "APIResponsivenessPrometheus".to_owned()),
            are_enforced: fields.boolean("enableViolations")?.unwrap_or(false),
            is_simple: fields.boolean("useSimpleLatencyQuery")?.unwrap_or(false),
            allowed_slow: fields.count("allowedSlowCalls")?.unwrap_or(0).into(),
            single_ns: single_ns.unwrap_or(SEC),
            custom,
        })
    }

    /// Returns the p99 threshold for a kind of call.
    pub fn limit_ns(&self, call: &ApiCall) -> u64 {
        let custom = self.custom.iter().find(|(of, _)| of == call);
        custom.map_or_else(
            || match &*call.scope {
                "resource" => self.single_ns,
                _ => SEVERAL_NS,
            },
            |(_, limit_ns)| *limit_ns,
        )
    }

    /// True if a kind of call passes its threshold.
    pub fn allow(&self, one: &Measured) -> bool {
        let [.., p99_ns] = one.percentiles_ns;
        (self.allowed_slow > 0 && one.slow <= self.allowed_slow)
            || p99_ns <= self.limit_ns(&one.call)
    }
}

#[cfg(test)]
mod tests;
