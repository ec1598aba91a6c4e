//! Reads which objects of a benchmark did not finish, and which costs are therefore only lower bounds.

use kperf_formats::missing_samples::{DOCUMENT, MissingSamples};
use kperf_report::{Distribution, Document, Metric, Report};

use crate::names::metric;

/// Marks a document whose descriptions do not come from the benchmark.
pub const INFERRED_LABEL: &str = "inferred";
const COSTS_PER_OBJECT: [&str; 7] = [
    metric::CONTROLLER_API_CALLS_PER_OBJECT.as_str(),
    metric::CONTROLLER_CONFLICTS_PER_OBJECT.as_str(),
    metric::CONTROLLER_RECONCILES_PER_OBJECT.as_str(),
    metric::CONTROLLER_CPU_PER_OBJECT.as_str(),
    metric::CONTROLLER_REQUESTS_PER_OBJECT.as_str(),
    metric::COMPONENT_CPU_PER_OBJECT.as_str(),
    metric::COMPONENT_MEMORY_PER_OBJECT.as_str(),
];

/// For a cost per object, returns the largest share of unfinished objects in its run or in its step of a search. These
/// objects may not have incurred their cost, but no label marks this lower bound. Returns 0 for any other metric.
pub fn incomplete_share(metric: &Metric, report: &Report) -> f64 {
    if !COSTS_PER_OBJECT.contains(&&*metric.name) {
        return 0.0;
    }
    let part = metric.label("part");
    (report.distributions.iter())
        .filter(|latency| part.is_none() || latency.label("part") == part)
        .map(|latency| incomplete_ratio(latency, report))
        .fold(0.0, f64::max)
}

/// The result of [`count_incomplete`] as a fraction of the objects of the distribution.
pub fn incomplete_ratio(latency: &Distribution, report: &Report) -> f64 {
    let total = latency.times.count.saturating_add(latency.missing);
    count_incomplete(latency, report) as f64 / total.max(1) as f64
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
