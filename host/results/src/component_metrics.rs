//! Identifies the metrics of observed components. Plugins and Prometheus queries may use the same names.

use kperf_formats::report_names::MetricName;
use kperf_report::Metric;
use run_result::names::metric;

const USAGE: &[&str] = &["max", "mean"];
const ANY_TYPE: &[&str] = &["max", "mean", "count", "rate", "p50", "p90", "p99"];

/// The name of a metric, its unit if that is fixed, and the values of its label `statistic`.
pub type Definition = (
    &'static MetricName<'static>,
    Option<&'static str>,
    &'static [&'static str],
);

pub const DEFINITIONS: [Definition; 17] = [
    (metric::COMPONENT_CPU, Some("cores"), USAGE),
    (metric::COMPONENT_MEMORY, Some("bytes"), USAGE),
    (metric::COMPONENT_INSTANCE_CPU, Some("cores"), USAGE),
    (metric::COMPONENT_INSTANCE_MEMORY, Some("bytes"), USAGE),
    (metric::COMPONENT_METRIC, None, ANY_TYPE),
    (metric::COMPONENT_BUCKET_BOUNDARY, None, &[]),
    (metric::COMPONENT_CPU_TIME, Some("seconds"), &[]),
    (metric::COMPONENT_CPU_PER_REQUEST, Some("seconds"), &[]),
    (metric::COMPONENT_CPU_PER_OBJECT, Some("seconds"), &[]),
    (metric::COMPONENT_MEMORY_PER_OBJECT, Some("bytes"), &[]),
    (metric::COMPONENT_CPU_LIMIT, Some("cores"), &[]),
    (metric::COMPONENT_MEMORY_LIMIT, Some("bytes"), &[]),
    (metric::COMPONENT_RESTARTS, Some("count"), &[]),
    (metric::COMPONENT_OOM_KILLS, Some("count"), &[]),
    (metric::COMPONENT_INSTANCES, Some("count"), &[]),
    (metric::COMPONENT_LEADER, Some("count"), &[]),
    (metric::COMPONENT_RESOLUTION, Some("seconds"), &[]),
];

pub fn names<'a>() -> impl Iterator<Item = &'a str> {
    DEFINITIONS.into_iter().map(|(name, ..)| name.as_str())
}

/// Returns the names of the observed components, including those without data.
pub(crate) fn components(metrics: &[Metric]) -> impl Iterator<Item = &str> {
    metrics
        .iter()
        .filter(|metric| metric.name == metric::COMPONENT_INSTANCES && is_defined(metric))
        .filter_map(|metric| metric.label("component"))
}

/// Returns the observed component that one of `metrics` describes.
pub(crate) fn component_of<'a>(metric: &Metric, metrics: &'a [Metric]) -> Option<&'a str> {
    let label = metric.label("component").filter(|_| is_defined(metric))?;
    components(metrics).find(|name| *name == label)
}

fn is_defined(metric: &Metric) -> bool {
    DEFINITIONS.into_iter().any(|(name, unit, statistics)| {
        metric.name == name
            && unit.is_none_or(|unit| metric.unit == unit)
            && metric.label("statistic").is_none() == statistics.is_empty()
    })
}
