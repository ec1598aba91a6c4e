//! Identifies the metrics of observed components. Plugins and Prometheus queries may use the same names.

use kperf_report::Metric;
use run_result::names::metric;

use crate::descriptor::host_metrics::{self, Source};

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
    host_metrics::find(Source::Component, &metric.name).is_some_and(|defined| {
        metric.name == defined.name
            && defined.unit().is_none_or(|unit| metric.unit == unit)
            && metric.label("statistic").is_none() == defined.statistics.is_empty()
    })
}
