//! Reads which objects of a benchmark did not finish, and which costs are therefore only lower bounds.

use kperf_formats::missing_samples::{DOCUMENT, MissingSamples};
use kperf_report::{Distribution, Document, Metric, Report};

use crate::names::metric;

/// Marks a document whose descriptions do not come from the benchmark.
pub const INFERRED_LABEL: &str = "inferred";
pub const COSTS_PER_OBJECT: [&str; 4] = [
    metric::CONTROLLER_CPU_PER_OBJECT.as_str(),
    metric::CONTROLLER_REQUESTS_PER_OBJECT.as_str(),
    metric::COMPONENT_CPU_PER_OBJECT.as_str(),
    metric::COMPONENT_MEMORY_PER_OBJECT.as_str(),
];

/// Marks a cost per object that is a lower bound, unless a label already marks the value.
pub fn cost_sign(metric: &Metric, report: &Report) -> &'static str {
    match metric.label("bound") {
        None if is_incomplete_cost(metric, report) => "≥ ",
        _ => "",
    }
}

/// True for a cost per object whose run, or whose step of a search, has unfinished objects. No label marks this lower bound.
fn is_incomplete_cost(metric: &Metric, report: &Report) -> bool {
    let part = metric.label("part");
    COSTS_PER_OBJECT.contains(&&*metric.name)
        && report.distributions.iter().any(|latency| {
            (part.is_none() || latency.label("part") == part)
                && count_incomplete(latency, report) > 0
        })
}

/// Counts the missing samples of a distribution, except for objects that are known to have finished without a timestamp.
pub fn count_incomplete(latency: &Distribution, report: &Report) -> u64 {
    let is_inferred = |document: &Document| {
        document.name == DOCUMENT && document.labels.contains_key(INFERRED_LABEL)
    };
    let descriptions = descriptions(latency, report);
    if descriptions.is_empty() || report.documents.iter().any(is_inferred) {
        return latency.missing;
    }
    descriptions
        .into_iter()
        .flat_map(|missing| missing.pending.into_values().chain([missing.unfinished]))
        .fold(0, u64::saturating_add)
        .min(latency.missing)
}

/// A merged report has one description for each run.
pub fn descriptions(latency: &Distribution, report: &Report) -> Vec<MissingSamples> {
    report
        .documents
        .iter()
        .filter(|document| document.name == DOCUMENT)
        .filter_map(|document| serde_json::from_str::<Vec<MissingSamples>>(&document.text).ok())
        .flatten()
        .filter(|missing| missing.distribution == latency.name && missing.labels == latency.labels)
        .collect()
}

/// Counts the planned objects that do not exist, which the field `missing` omits. Returns the certain number, and the highest.
pub fn count_absent(latency: &Distribution, report: &Report) -> (u64, u64) {
    let descriptions = descriptions(latency, report).into_iter();
    descriptions.fold((0, 0), |(certain, highest): (u64, u64), description| {
        let absent = description.failed.saturating_add(description.uncreated);
        (
            certain.saturating_add(absent),
            highest
                .saturating_add(absent)
                .saturating_add(description.possibly_failed),
        )
    })
}
