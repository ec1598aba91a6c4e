//! The summary tiles of an operator benchmark.

use kperf_sdk::report::{Metric, Report};
use run_result::{
    component::{Component, process_name},
    format_metric,
    names::metric,
};

use crate::{
    tiles::Tile,
    units::{format_count, format_nanos, format_value},
};

/// The component that an operator benchmark observes.
pub(crate) const CONTROLLER: &str = "controller";

const DISTRIBUTIONS: [(&str, &str); 3] = [
    (metric::CREATE_TO_READY.as_str(), "Create to ready"),
    (
        metric::UPDATE_TO_RECONCILED.as_str(),
        "Update to reconciled",
    ),
    (metric::DELETE_TO_GONE.as_str(), "Delete to gone"),
];

/// The metrics that get a tile, each with its title and detail.
const METRICS: [(&str, &str, &str); 3] = [
    (
        metric::RECONCILE_THROUGHPUT.as_str(),
        "Reconcile throughput",
        "created objects",
    ),
    (
        metric::CONTROLLER_CPU_PER_OBJECT.as_str(),
        "Controller CPU",
        "per object",
    ),
    (
        metric::CONTROLLER_PEAK_MEMORY.as_str(),
        "Controller memory",
        "peak",
    ),
];

/// Returns `None` if the report is not that of an operator benchmark. A latency is that of the worst class.
pub(crate) fn tiles(report: &Report) -> Option<Vec<Tile>> {
    let latencies = DISTRIBUTIONS.into_iter().filter_map(|(name, title)| {
        let classes = report
            .distributions
            .iter()
            .filter(|distribution| distribution.name == name);
        let distribution = classes.max_by_key(|distribution| {
            (distribution.missing, distribution.times.quantile_ns(0.99))
        })?;
        let mut detail = match distribution.missing {
            0 => format!("p50 {}", format_nanos(distribution.times.quantile_ns(0.5))),
            missing => format!("{} missing", format_count(missing)),
        };
        detail.extend(
            distribution
                .label("class")
                .map(|class| format!(", class {class}")),
        );
        Some(Tile::new(
            &format!("{title} p99"),
            format_nanos(distribution.times.quantile_ns(0.99)),
            detail,
        ))
    });
    let mut tiles: Vec<Tile> = latencies.collect();
    if tiles.is_empty()
        || !report
            .plugins
            .iter()
            .any(|plugin| plugin.name == "operator")
    {
        return None;
    }
    tiles.extend(METRICS.into_iter().filter_map(|(name, title, detail)| {
        let metric = tile_metric(report, name)?;
        // "objects/s" does not fit a tile.
        let unit = metric.unit.trim_start_matches("objects-");
        let detail = metric.label("bound").map_or(detail, |_| "only a bound");
        let value = format_metric(metric, report, |value, _| format_value(value, unit));
        Some(Tile::new(title, value, detail))
    }));
    Some(tiles)
}

fn tile_metric<'a>(report: &'a Report, name: &str) -> Option<&'a Metric> {
    let metric = report.metrics.iter().find(|metric| {
        // The throughput of one class is not that of the controller.
        metric.name == name
            && metric.label("class").is_none()
            && matches!(metric.label("operation"), None | Some("create"))
    })?;
    match metric.name == metric::CONTROLLER_PEAK_MEMORY {
        true => listed_peak_memory(report).or(Some(metric)),
        false => Some(metric),
    }
}

/// Returns the peak that every view has in its table of the components. The benchmark's own metric may cover a shorter period.
fn listed_peak_memory(report: &Report) -> Option<&Metric> {
    let name = process_name(report, CONTROLLER);
    let mut components = Component::listed(report).into_iter();
    let controller = components.find(|component| component.name == name)?;
    controller.metric(metric::COMPONENT_MEMORY, Some("max"))
}
