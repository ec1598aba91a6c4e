//! API request latencies from the API servers' histograms, using ClusterLoader2's definitions.
//!
//! The definitions match `APIResponsivenessPrometheus` with `useSimpleLatencyQuery`: Prometheus' `histogram_quantile`
//! over the duration of the measurement, by resource, subresource, verb and scope. The thresholds are the Kubernetes
//! SLOs: 1 s for single-object calls and 30 s for other calls.

use std::{cmp::Reverse, collections::BTreeMap, fmt};

use kperf_sdk::Failure;
use kperf_sdk::benchmark::servers::{Answered, Bucket};
use serde_json::Value;

use crate::measurements::SEC;
use crate::test_config::decode::{Fields, invalid};

/// Threshold for calls that involve multiple objects.
const MULTI_OBJECT_THRESHOLD_NS: u64 = 30 * SEC;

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
        let separator = if self.subresource.is_empty() { "" } else { "/" };
        write!(
            f,
            "{} {}{separator}{} ({})",
            self.verb, self.resource, self.subresource, self.scope
        )
    }
}

/// Latency thresholds and query options.
#[derive(Clone, Debug)]
pub struct ApiCallThresholds {
    /// Name of the summary file.
    pub summary_name: String,
    /// True if a slow call makes the test fail.
    pub are_enforced: bool,
    /// True if Prometheus computes percentiles over the whole measurement instead of over sliding windows.
    pub use_simple_query: bool,
    /// A kind of call passes if it has at most this many slow requests.
    pub allowed_slow_calls: u64,
    /// Threshold for single-object calls.
    pub single_object_ns: u64,
    /// Threshold overrides for specific kinds of calls.
    pub custom: Vec<(ApiCall, u64)>,
}

/// ClusterLoader2's verb for the initial list of a watch. Watch-lists are measured only with Prometheus.
pub const WATCH_LIST: &str = "WATCHLIST";

/// Streaming subresources, which have no request-response latency.
const STREAMING_SUBRESOURCES: [&str; 5] = ["log", "exec", "portforward", "attach", "proxy"];

#[derive(Clone, Debug, PartialEq)]
pub struct ApiCallStats {
    pub call: ApiCall,
    pub count: u64,
    /// Number of requests that exceeded the Kubernetes SLO: 5 s for a namespaced list, 30 s for a cluster-wide list,
    /// otherwise 1 s.
    pub slow: u64,
    /// p50, p90 and p99, in nanoseconds.
    pub percentiles_ns: [u64; 3],
}

/// Computes the statistics of each kind of request, sorted slowest first.
pub fn stats_from_histograms(histograms: &[Answered]) -> Vec<ApiCallStats> {
    // The buckets of a call map each upper bound in nanoseconds to a cumulative count, so the last count is the total.
    let mut calls: BTreeMap<ApiCall, BTreeMap<u64, u64>> = BTreeMap::new();
    for histogram in histograms {
        // Non-resource requests, such as scrapes of `/metrics`, are not part of the test.
        let is_non_resource = histogram.resource.is_empty();
        if is_non_resource
            || histogram.verb == "WATCH"
            || STREAMING_SUBRESOURCES.contains(&&*histogram.subresource)
        {
            continue;
        }
        let call = ApiCall {
            resource: histogram.resource.clone(),
            subresource: histogram.subresource.clone(),
            verb: histogram.verb.clone(),
            scope: histogram.scope.clone(),
        };
        // Resources with the same name in different API groups are counted together.
        let buckets = calls.entry(call).or_default();
        for Bucket {
            at_most_seconds,
            count,
        } in &histogram.times
        {
            // The cast saturates an infinite bound to `u64::MAX`.
            *buckets
                .entry((at_most_seconds * SEC as f64) as u64)
                .or_default() += count;
        }
    }
    let mut stats: Vec<ApiCallStats> = calls
        .into_iter()
        .map(|(call, buckets)| {
            let count = buckets.values().last().copied().unwrap_or(0);
            let slo_ns = match (&*call.verb, &*call.scope) {
                ("LIST", "cluster") => MULTI_OBJECT_THRESHOLD_NS,
                ("LIST", _) => 5 * SEC,
                _ => SEC,
            };
            let fast = buckets.range(..=slo_ns).last();
            ApiCallStats {
                slow: count - fast.map_or(0, |(_, count)| *count),
                percentiles_ns: [0.5, 0.9, 0.99].map(|q| quantile_ns(&buckets, q)),
                count,
                call,
            }
        })
        .collect();
    sort_slowest_first(&mut stats);
    stats
}

fn sort_slowest_first(stats: &mut [ApiCallStats]) {
    stats.sort_by_key(|call_stats| {
        let [p50_ns, p90_ns, p99_ns] = call_stats.percentiles_ns;
        Reverse([p99_ns, p90_ns, p50_ns])
    });
}

/// Collects Prometheus query results by kind of request.
#[derive(Debug, Default)]
pub struct PrometheusResults(BTreeMap<ApiCall, CallSamples>);

#[derive(Debug, Default)]
struct CallSamples {
    percentiles_ns: [u64; 3],
    count: f64,
    within_slo: f64,
}

impl PrometheusResults {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sets a latency quantile, in seconds. Quantiles that ClusterLoader2 does not report are ignored.
    pub fn set_latency(&mut self, call: &ApiCall, quantile: &str, seconds: f64) {
        let index = match quantile.parse() {
            Ok(0.5) => 0,
            Ok(0.9) => 1,
            Ok(0.99) => 2,
            _ => return,
        };
        let samples = self.0.entry(call.clone()).or_default();
        if let Some(ns) = samples.percentiles_ns.get_mut(index) {
            *ns = (seconds * SEC as f64) as u64;
        }
    }

    pub fn count(&mut self, call: &ApiCall, count: f64) {
        self.0.entry(call.clone()).or_default().count = count.round();
    }

    /// Sets the number of requests that met the Kubernetes SLO.
    pub fn set_within_slo(&mut self, call: &ApiCall, count: f64) {
        self.0.entry(call.clone()).or_default().within_slo = count.round();
    }

    /// Returns the statistics of each kind of request, sorted slowest first.
    pub fn finish(self) -> Vec<ApiCallStats> {
        let resource_calls = self
            .0
            .into_iter()
            .filter(|(call, _)| !call.resource.is_empty());
        let mut stats: Vec<ApiCallStats> = resource_calls
            .map(|(call, samples)| ApiCallStats {
                count: samples.count as u64,
                slow: match &*call.verb {
                    // Kubernetes has no SLO for watch-lists.
                    WATCH_LIST => 0,
                    _ => (samples.count - samples.within_slo) as u64,
                },
                percentiles_ns: samples.percentiles_ns,
                call,
            })
            .collect();
        sort_slowest_first(&mut stats);
        stats
    }
}

/// Estimates a quantile like Prometheus' `histogram_quantile`. Values are assumed to be uniformly distributed within a
/// bucket, and values above the last finite bound count as that bound. `buckets` maps upper bounds to cumulative counts.
pub(crate) fn quantile_ns(buckets: &BTreeMap<u64, u64>, q: f64) -> u64 {
    let rank = q * buckets.values().last().copied().unwrap_or(0) as f64;
    let (mut lower_bound_ns, mut count_below) = (0, 0);
    for (&bound_ns, &count) in buckets {
        if count as f64 >= rank && count > count_below {
            if bound_ns == u64::MAX {
                break;
            }
            let fraction = (rank - count_below as f64) / (count - count_below) as f64;
            return lower_bound_ns + ((bound_ns - lower_bound_ns) as f64 * fraction) as u64;
        }
        (lower_bound_ns, count_below) = (bound_ns, count);
    }
    lower_bound_ns
}

impl ApiCallThresholds {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let path = fields.field_path("customThresholds");
        let mut custom = Vec::new();
        let entries = match fields.yaml("customThresholds")? {
            Value::Null => Vec::new(),
            Value::Array(entries) => entries,
            _ => return Err(invalid(&path, "must be a YAML list of thresholds")),
        };
        for entry in &entries {
            let mut entry = Fields::new(entry, path.clone())?;
            let mut text = |key| entry.string(key).map(Option::unwrap_or_default);
            let call = ApiCall {
                resource: text("resource")?,
                subresource: text("subresource")?,
                verb: text("verb")?,
                scope: text("scope")?,
            };
            match entry.duration_ns("threshold")? {
                Some(threshold_ns) if threshold_ns > 0 => custom.push((call, threshold_ns)),
                _ => {
                    return Err(invalid(
                        &entry.field_path("threshold"),
                        "must be greater than 0",
                    ));
                }
            }
        }
        let summary_name = fields.string("summaryName")?;
        let single_object_ns = fields.duration_ns("singleResourceThreshold")?;
        Ok(Self {
            summary_name: summary_name.unwrap_or_else(|| "APIResponsivenessPrometheus".to_owned()),
            are_enforced: fields.boolean("enableViolations")?.unwrap_or(false),
            use_simple_query: fields.boolean("useSimpleLatencyQuery")?.unwrap_or(false),
            allowed_slow_calls: fields.count("allowedSlowCalls")?.unwrap_or(0).into(),
            single_object_ns: single_object_ns.unwrap_or(SEC),
            custom,
        })
    }

    /// Returns the p99 threshold for a kind of call.
    pub fn threshold_ns(&self, call: &ApiCall) -> u64 {
        let custom = self.custom.iter().find(|(candidate, _)| candidate == call);
        custom.map_or_else(
            || match &*call.scope {
                "resource" => self.single_object_ns,
                _ => MULTI_OBJECT_THRESHOLD_NS,
            },
            |(_, threshold_ns)| *threshold_ns,
        )
    }

    /// True if a kind of call passes its threshold.
    pub fn is_met_by(&self, stats: &ApiCallStats) -> bool {
        let [.., p99_ns] = stats.percentiles_ns;
        (self.allowed_slow_calls > 0 && stats.slow <= self.allowed_slow_calls)
            || p99_ns <= self.threshold_ns(&stats.call)
    }
}

#[cfg(test)]
mod tests;
