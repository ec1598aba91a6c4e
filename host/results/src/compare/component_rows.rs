//! Selects and names the metrics of observed components that are compared.

use kperf_formats::report_names::MetricName;
use kperf_report::{Metric, Report};
use run_result::{comparison::RowKind, component, names::metric};

use super::Measure;
use crate::{component_metrics::component_of, descriptor::Descriptors};

/// False for a value that describes only one step of a search, or one of several merged runs.
pub(super) fn covers_whole_run(metric: &Metric) -> bool {
    let labels = ["part", "runner", "of_runners"];
    labels.iter().all(|key| metric.label(key).is_none())
}

pub(super) fn from_report(report: &Report) -> impl Iterator<Item = (String, Measure, &Metric)> {
    // A benchmark may have rows of its own for the resource usage of a component.
    let descriptors = Descriptors::from_report(report);
    let described = Vec::from_iter(report.metrics.iter().filter_map(|metric| {
        let descriptor = descriptors.get(&metric.name);
        let (component, _) = descriptor.row.as_ref()?.split_once(": ")?;
        matches!(descriptor.measure()?, Measure::Cpu | Measure::Memory)
            .then(|| component.to_owned())
    }));
    report
        .metrics
        .iter()
        .filter(|metric| covers_whole_run(metric))
        .filter_map(move |metric| {
            let component = component_of(metric, &report.metrics)?;
            let (name, measure) = describe(metric)?;
            let is_repeated = described.iter().any(|name| name == component);
            (!is_repeated).then(|| (format!("{component}: {name}"), measure, metric))
        })
}

fn describe(metric: &Metric) -> Option<(String, Measure)> {
    let statistic = metric.label("statistic").unwrap_or_default();
    let statistic = statistic.replace("max", "peak");
    Some(match &MetricName(&metric.name) {
        metric::COMPONENT_CPU => (statistic, Measure::Cores),
        metric::COMPONENT_MEMORY => (statistic, Measure::Memory),
        metric::COMPONENT_CPU_PER_REQUEST => {
            (RowKind::CPU_PER_REQUEST.subject().to_owned(), Measure::Cpu)
        }
        metric::COMPONENT_CPU_PER_OBJECT => {
            (RowKind::CPU_PER_OBJECT.subject().to_owned(), Measure::Cpu)
        }
        metric::COMPONENT_MEMORY_PER_OBJECT => (
            RowKind::MEMORY_PER_OBJECT.subject().to_owned(),
            Measure::Size,
        ),
        // The buckets of a histogram are too coarse to compare percentiles.
        metric::COMPONENT_METRIC if matches!(&*statistic, "mean" | "peak" | "rate") => {
            let selector = component::selector(&metric.labels)?;
            (format!("{selector} {statistic}"), Measure::Value)
        }
        _ => return None,
    })
}
