//! Converts metrics and thresholds to perfscale-audit's names and format.

use std::collections::BTreeMap;

use kperf_sdk::report::{Metric, Report, Threshold};
use serde::Serialize;

#[derive(Serialize)]
pub(crate) struct Results {
    #[serde(rename = "Values")]
    values: BTreeMap<String, ResultValue>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ResultValue {
    value: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    threshold_result: Option<ThresholdResult>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ThresholdResult {
    threshold_value: f64,
    /// If set, the threshold applies to the ratio of the value to this metric.
    #[serde(skip_serializing_if = "Option::is_none")]
    threshold_metric: Option<String>,
    /// The measured ratio.
    #[serde(skip_serializing_if = "Option::is_none")]
    threshold_ratio: Option<f64>,
    threshold_exceeded: bool,
}

pub(crate) fn from_report(report: &Report) -> Results {
    let metrics = report
        .metrics
        .iter()
        .filter(|metric| metric.value.is_finite());
    let mut values: BTreeMap<String, ResultValue> = metrics
        .clone()
        .map(|metric| {
            let value = ResultValue {
                value: metric.value,
                threshold_result: None,
            };
            (value_name(metric), value)
        })
        .collect();
    // Metrics that differ only in their labels overwrite each other. That matters in a report without phases, such as a
    // comparison or a network benchmark, whose results are these metrics.
    let omitted = metrics.count() - values.len();
    if omitted > 0 && report.phases.is_empty() {
        kperf_sdk::warn!(
            "perfscale_audit omits {omitted} of the values, because its format has no labels; use json or csv"
        );
    }
    for threshold in &report.thresholds {
        let Some((subject, result)) = threshold_result(threshold, &values) else {
            continue;
        };
        // A ratio is stored as a metric `NAME/OTHER`, but perfscale-audit has it only in the threshold result of `NAME`.
        values.remove(&format!(
            "{subject}/{}",
            result.threshold_metric.as_deref().unwrap_or_default()
        ));
        if let Some(value) = values.get_mut(&subject) {
            value.threshold_result = Some(result);
        }
    }
    Results { values }
}

/// Builds the name of a value. A query can return several series, which get names such as `PATCH-pods-count` and
/// `Running-phase-count`.
fn value_name(metric: &Metric) -> String {
    if run_result::component::covers(metric) {
        let labels = metric.labels.iter().filter(|(key, _)| *key != "bound");
        let values = labels.map(|(_, value)| value.as_str());
        return values.chain([&*metric.name]).collect::<Vec<_>>().join("-");
    }
    let labels = ["verb", "resource", "phase"]
        .into_iter()
        .filter_map(|label| metric.label(label));
    labels.chain([&*metric.name]).collect::<Vec<_>>().join("-")
}

/// Returns the value name and the result of a threshold of the form `"NAME" <= LIMIT` or `"NAME/OTHER" <= RATIO`.
fn threshold_result(
    threshold: &Threshold,
    values: &BTreeMap<String, ResultValue>,
) -> Option<(String, ThresholdResult)> {
    let subject = threshold.expression.strip_prefix('"')?.split_once('"')?.0;
    // Resource names may also contain slashes, so find the slash that has a known value on each side.
    let ratio = subject.match_indices('/').find_map(|(index, _)| {
        let (numerator, denominator) = (&subject[..index], &subject[index + 1..]);
        let divisor = values
            .get(denominator)
            .filter(|_| values.contains_key(numerator))?;
        Some((numerator, denominator, divisor.value))
    });
    let (name, denominator, scale) = match ratio {
        Some((name, denominator, scale)) => (name, Some(denominator.to_owned()), scale),
        None => (subject, None, 1.0),
    };
    let result = ThresholdResult {
        threshold_value: scale * threshold.limit,
        threshold_ratio: threshold.measured.filter(|_| denominator.is_some()),
        threshold_metric: denominator,
        threshold_exceeded: !threshold.passed,
    };
    Some((name.to_owned(), result))
}

#[cfg(test)]
mod tests;
