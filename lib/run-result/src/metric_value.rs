//! Formats the value of a metric for summaries and exporters, so that an estimate never looks like a measurement.

use kperf_report::{Metric, Report};

use crate::{Bucket, experiment::Bound, missing_objects::incomplete_share};

/// Formats the value of a metric of `report`, after a sign if the value is only a bound. An interpolated quantile becomes
/// the range of its bucket. `format` receives a number and the metric's unit.
pub fn format_metric(
    metric: &Metric,
    report: &Report,
    format: impl Fn(f64, &str) -> String,
) -> String {
    let format = |value| format(value, &metric.unit);
    match Bucket::of(metric, &report.metrics) {
        Some(bucket) => bucket.format(format),
        None => bound_sign(metric, report).to_owned() + &format(metric.value),
    }
}

/// Returns the prefix of a value that is only a bound, or an empty string.
fn bound_sign(metric: &Metric, report: &Report) -> &'static str {
    match Bound::from_metric(metric) {
        _ if Bucket::is_overflow(metric) => "> ",
        Some(Bound::AtLeast) => "≥ ",
        Some(Bound::AtMost) => "≤ ",
        Some(Bound::Partial) => "~ ",
        None if incomplete_share(metric, report) > 0.0 => "≥ ",
        None => "",
    }
}
