//! Thresholds on latency percentiles.

use kperf_sdk::benchmark::{prelude::*, tracking::ThresholdResult};
use workload::planned_objects;

use crate::{execute::Execution, test_config::decode::Fields};

/// Thresholds as written in the test config, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Thresholds {
    /// Threshold for percentiles that have no specific threshold.
    pub default_ns: Option<u64>,
    pub perc50_ns: Option<u64>,
    pub perc90_ns: Option<u64>,
    pub perc99_ns: Option<u64>,
}

/// Thresholds with all defaults applied, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResolvedThresholds {
    pub perc50_ns: u64,
    pub perc90_ns: u64,
    pub perc99_ns: u64,
}

impl Thresholds {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        Ok(Self {
            default_ns: fields.duration_ns("threshold")?,
            perc50_ns: fields.duration_ns("perc50Threshold")?,
            perc90_ns: fields.duration_ns("perc90Threshold")?,
            perc99_ns: fields.duration_ns("perc99Threshold")?,
        })
    }

    pub fn uses_fallback(&self) -> bool {
        self.default_ns.is_none()
            && [self.perc50_ns, self.perc90_ns, self.perc99_ns].contains(&None)
    }

    /// Applies `fallback_ns` to every percentile for which the test config sets no threshold.
    pub fn resolve(&self, fallback_ns: u64) -> ResolvedThresholds {
        let default_ns = self.default_ns.unwrap_or(fallback_ns);
        ResolvedThresholds {
            perc50_ns: self.perc50_ns.unwrap_or(default_ns),
            perc90_ns: self.perc90_ns.unwrap_or(default_ns),
            perc99_ns: self.perc99_ns.unwrap_or(default_ns),
        }
    }
}

impl ResolvedThresholds {
    pub(super) fn by_percentile(&self) -> [(usize, u64); 3] {
        [
            (50, self.perc50_ns),
            (90, self.perc90_ns),
            (99, self.perc99_ns),
        ]
    }

    /// How long an object in progress is awaited before it counts as slow.
    pub(super) fn wait_ns(&self) -> u64 {
        let limits_ns = self.by_percentile().map(|(_, ns)| ns);
        limits_ns
            .into_iter()
            .fold(0, u64::max)
            .min(planned_objects::MAX_WAIT_NS)
    }

    /// Reports the result of each percentile threshold. `subset` names a subset of the objects, whose thresholds are
    /// listed only if they have not passed.
    pub(super) fn evaluate(
        &self,
        transition: &str,
        samples: &LatencySamples,
        subset: &str,
        execution: &mut Execution<'_>,
    ) {
        execution.has_threshold_results = true;
        let percentiles = self.by_percentile();
        let thresholds = percentiles.map(|(percent, limit_ns)| {
            LatencyThreshold::percentile(
                format!("p{percent} of {transition}"),
                percent as f64,
                limit_ns,
            )
        });
        let results = tracking::evaluate_latencies(samples, &thresholds);
        let has_no_objects = |result: &ThresholdResult| result.status == ThresholdStatus::NoSamples;
        if results.iter().any(has_no_objects) {
            if subset.is_empty() {
                execution.report_no_samples("matched no new object; check its selectors");
            }
            return;
        }
        for ((percent, _), result) in percentiles.iter().zip(results) {
            match result.status {
                ThresholdStatus::Passed if !subset.is_empty() => {}
                status => {
                    let subject = format!("{} ({subset}p{percent})", execution.location);
                    execution
                        .problems
                        .add_threshold(&subject, status, &result.message);
                }
            }
        }
    }
}
