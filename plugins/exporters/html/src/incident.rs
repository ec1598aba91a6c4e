//! Reads the results of an incident: its period, its loads, and the impact on the worst affected load.

use kperf_sdk::report::{Metric, Report};

use crate::{
    stalls::Span,
    tiles::Tile,
    units::{format_duration, format_nanos},
};

/// A quiet load has one phase for each period, whose name is that of the load with one of these suffixes.
const PERIOD_SUFFIXES: [&str; 3] = [" before", " during", " after"];

pub(crate) fn is_incident(report: &Report) -> bool {
    // An interrupted incident has no metrics.
    let mut plugins = report.plugins.iter();
    span(report).is_some() || plugins.any(|plugin| plugin.name == "incident")
}

pub(crate) fn span(report: &Report) -> Option<Span> {
    Some(Span {
        start: report.metric("incident_begin")?,
        end: report.metric("incident_end")?,
    })
}

/// Returns the name of a phase's load, as in the incident file.
pub(crate) fn load_name(phase: &str) -> &str {
    let mut suffixes = PERIOD_SUFFIXES.into_iter();
    let name = suffixes.find_map(|suffix| phase.strip_suffix(suffix));
    name.unwrap_or(phase)
}

/// Describes the worst affected quiet load. Returns `None` if the report is not that of a finished incident.
pub(crate) fn tiles(report: &Report) -> Option<Vec<Tile>> {
    let named = |name: &'static str| {
        let metrics = report.metrics.iter();
        metrics.filter(move |metric| metric.name == name)
    };
    // The slowdown is not finite if the load received no responses.
    let slowdown = |metric: &Metric| metric.value.min(f64::INFINITY);
    let worst = named("incident_slowdown").max_by(|a, b| slowdown(a).total_cmp(&slowdown(b)))?;
    let load = worst.label("load")?;
    let [before, during, _] = PERIOD_SUFFIXES.map(|suffix| {
        let mut phases = report.phases.iter();
        phases.find(|phase| phase.name.strip_suffix(suffix) == Some(load))
    });
    let (before, during) = (&before?.overall, &during?.overall);
    let factor = match worst.value.is_finite() {
        true => format!("{:.1}×", worst.value),
        false => "no responses".to_owned(),
    };
    let recovery = named("incident_recovery")
        .find(|metric| metric.label("load") == Some(load))
        .map_or_else(
            || "not recovered".to_owned(),
            |metric| format_duration(metric.value.round()),
        );
    let [baseline, p99] =
        [before, during].map(|period| format_nanos(period.response_time.quantile_ns(0.99)));
    Some(vec![
        Tile::new("Median slowdown", factor, load),
        Tile::new("p99 in incident", p99, format!("baseline {baseline}")),
        Tile::error_rate(during),
        Tile::new("Recovery time", recovery, ""),
        Tile::duration(report),
    ])
}
