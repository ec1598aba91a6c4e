//! Converts metrics and thresholds to perfscale-audit's names and format.

use std::collections::BTreeMap;

use kperf_sdk::report::{Metric, Report, Threshold};
use serde::Serialize;

#[derive(Serialize)]
pub(crate) struct Results {
    #[serde(rename = "Values")]
    values: BTreeMap<String, Value>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Value {
    value: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    threshold_result: Option<Expectation>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Expectation {
    threshold_value: f64,
    /// If set, the threshold applies to the ratio of the value to this metric.
    #[serde(skip_serializing_if = "Option::is_none")]
    threshold_metric: Option<String>,
    /// The measured ratio.
    #[serde(skip_serializing_if = "Option::is_none")]
    threshold_ratio: Option<f64>,
    threshold_exceeded: bool,
}

pub(crate) fn of(whole: &Report) -> Results {
    let found = whole.metrics.iter().filter(|one| one.value.is_finite());
    let mut values: BTreeMap<String, Value> = found
        .map(|one| {
            let value = Value {
                value: one.value,
                threshold_result: None,
            };
            (name(one), value)
        })
        .collect();
    for limit in &whole.thresholds {
        let Some((subject, expectation)) = expectation(limit, &values) else {
            continue;
        };
        values.remove(&format!(
            "{subject}/{}",
            expectation.threshold_metric.as_deref().unwrap_or_default()
        ));
        if let Some(value) = values.get_mut(&subject) {
            value.threshold_result = Some(expectation);
        }
    }
    Results { values }
}

/// Builds the name of a value. A query can return several series, which get names such as `PATCH-pods-count` and
/// `Running-phase-count`.
fn name(metric: &Metric) -> String {
    let labels = ["verb", "resource", "phase"].into_iter();
    let labels = labels.filter_map(|label| metric.label(label));
    labels.chain([&*metric.name]).collect::<Vec<_>>().join("-")
}

/// Returns the value name and the result of a threshold of the form `"NAME" <= LIMIT` or `"NAME/OTHER" <= RATIO`.
fn expectation(
    limit: &Threshold,
    values: &BTreeMap<String, Value>,
) -> Option<(String, Expectation)> {
    let subject = limit.expression.strip_prefix('"')?.split_once('"')?.0;
    // Resource names may also contain slashes.
    let ratio = subject.match_indices('/').find_map(|(at, _)| {
        let (one, other) = (&subject[..at], &subject[at + 1..]);
        let of = values.get(other).filter(|_| values.contains_key(one))?;
        Some((one, other, of.value))
    });
    let (name, other, of) = match ratio {
        Some((name, other, of)) => (name, Some(other.to_owned()), of),
        None => (subject, None, 1.0),
    };
    let expectation = Expectation {
        threshold_value: of * limit.limit,
        threshold_ratio: limit.measured.filter(|_| other.is_some()),
        threshold_metric: other,
        threshold_exceeded: !limit.passed,
    };
    Some((name.to_owned(), expectation))
}

#[cfg(test)]
mod tests;
