//! Reports how many of a benchmark's requests were retried.

use std::collections::BTreeMap;

use kperf_report as report;
use kperf_results::{
    names::{code, metric},
    report_builder::ExtraResults,
};

/// Adds the metric `api_retries` for each error class, and a warning with the total.
pub(super) fn report(by_class: &BTreeMap<String, u64>, results: &mut ExtraResults) {
    if by_class.is_empty() {
        return;
    }
    results
        .metrics
        .extend(by_class.iter().map(|(class, count)| report::Metric {
            name: metric::API_RETRIES.to_string(),
            value: *count as f64,
            unit: "requests".to_owned(),
            labels: report::labels([("class", class.as_str())]),
        }));
    let total: u64 = by_class.values().sum();
    let noun = if total == 1 { "retry" } else { "retries" };
    let classes: Vec<String> = by_class
        .iter()
        .map(|(class, count)| format!("{count} x {class}"))
        .collect();
    let message = format!("{total} {noun} of API requests: {}", classes.join(", "));
    results
        .findings
        .push(report::Finding::warning(code::API_RETRIES, message));
}
