//! Identifies peaks with too few samples, whose true value may be higher than the reported value.

use kperf_report::{Metric, Report};

use crate::names::metric;

/// Label of a metric for which only a bound is known. Its value is `above` or one of the constants below.
pub const BOUND_LABEL: &str = "bound";
/// Marks the peak of a gauge that was not sampled throughout the run.
pub const AT_LEAST: &str = "at-least";
pub const AT_MOST: &str = "at-most";
/// Marks a value of an incomplete or shifted period. The true value may be higher or lower.
pub const PARTIAL: &str = "partial";

/// Includes partial values, whose true value may be higher too.
pub(crate) fn is_lower_bound(metric: &Metric, report: &Report) -> bool {
    match metric.label(BOUND_LABEL) {
        Some(bound) => matches!(bound, AT_LEAST | PARTIAL),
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

pub(crate) fn describe_bound(metric: &Metric) -> &'static str {
    match metric.label(BOUND_LABEL) {
        None | Some(AT_LEAST) => "only a lower bound: it was not sampled throughout the run",
        Some(PARTIAL) => "only an estimate: the samples do not cover the same period as the run",
        Some(AT_MOST) => "only an upper bound",
        Some(_) => "only the bound of a histogram bucket",
    }
}
