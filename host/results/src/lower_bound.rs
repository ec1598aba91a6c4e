//! Identifies peaks with too few samples, whose true value may be higher than the reported value.

use kperf_report::{Metric, Report};

use crate::names::metric;

/// Label of a metric for which only a bound is known. Its value is `at-most`, `above` or [`AT_LEAST`].
pub const BOUND_LABEL: &str = "bound";
/// Marks the peak of a gauge that was not sampled throughout the run.
pub const AT_LEAST: &str = "at-least";

pub(crate) fn is_lower_bound(metric: &Metric, report: &Report) -> bool {
    match metric.label(BOUND_LABEL) {
        Some(bound) => bound == AT_LEAST,
        // Reports of earlier releases do not label this peak.
        None => {
            metric.name == metric::SERVER_MEMORY
                && metric.label("when") == Some("max")
                && !report
                    .metrics
                    .iter()
                    .any(|other| other.name == metric::SERVER_INTERVAL_MEMORY)
        }
    }
}
