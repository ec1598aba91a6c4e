//! Thresholds on latency percentiles.

use kperf_formats::go_duration;
use kperf_sdk::Failure;

use super::pod_startup::moments::Latencies;
use crate::cl2::decode::Fields;

/// Thresholds as written in the test config, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Thresholds {
    /// Threshold for percentiles that have no specific threshold.
    pub all_ns: Option<u64>,
    pub perc50_ns: Option<u64>,
    pub perc90_ns: Option<u64>,
    pub perc99_ns: Option<u64>,
}

/// Thresholds with all defaults applied, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    pub perc50_ns: u64,
    pub perc90_ns: u64,
    pub perc99_ns: u64,
}

impl Thresholds {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        Ok(Self {
            all_ns: fields.duration_ns("threshold")?,
            perc50_ns: fields.duration_ns("perc50Threshold")?,
            perc90_ns: fields.duration_ns("perc90Threshold")?,
            perc99_ns: fields.duration_ns("perc99Threshold")?,
        })
    }

    /// Applies `fallback_ns` to every percentile for which the test config sets no threshold.
    pub fn or(&self, general_ns: u64) -> Limits {
        let general_ns = self.all_ns.unwrap_or(general_ns);
        Limits {
            perc50_ns: self.perc50_ns.unwrap_or(general_ns),
            perc90_ns: self.perc90_ns.unwrap_or(general_ns),
            perc99_ns: self.perc99_ns.unwrap_or(general_ns),
        }
    }
}

impl Limits {
    pub(super) fn by_percentile(&self) -> [(usize, u64); 3] {
        [
            (50, self.perc50_ns),
            (90, self.perc90_ns),
            (99, self.perc99_ns),
        ]
    }

    /// Returns a message for each failed percentile threshold. If some objects have no measured latency, a threshold
    /// passes only if it would pass however long those objects took.
    pub(super) fn violations(&self, latencies: &Latencies) -> Vec<String> {
        let violation = |(percent, limit_ns): (usize, u64)| {
            let (ns, limit) = (
                latencies.percentile_ns(percent),
                go_duration::text(limit_ns),
            );
            let transition = latencies.transition;
            if ns > limit_ns {
                let ns = go_duration::text(ns);
                return Some(format!(
                    "p{percent} of {transition} is {ns}, which exceeds the threshold of {limit}"
                ));
            }
            let at_most = latencies.missing_at_most_ns.iter();
            let within = latencies.sorted.partition_point(|(ns, _)| *ns <= limit_ns)
                + at_most.filter(|ns| **ns <= limit_ns).count();
            let all = latencies.sorted.len() + latencies.missing;
            (within < (all * percent).div_ceil(100)).then(|| {
                format!(
                    "cannot confirm that p{percent} of {transition} meets the threshold of {limit}: the latency is unknown \
                     for {} of {all} objects",
                    latencies.missing
                )
            })
        };
        self.by_percentile()
            .into_iter()
            .filter_map(violation)
            .collect()
    }
}
