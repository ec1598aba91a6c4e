//! Reads the results of an incident: its period, its loads, and the impact on them.

use kperf_sdk::report::{Phase, Report};
use maud::Html;
use run_result::{Impact, LoadImpact, names::metric};

use crate::{
    chart::SECONDS,
    stalls::Span,
    table::{Cell, table},
    tiles::Tile,
    units::{MISSING, format_count, format_duration, format_nanos, format_value},
};

/// A baseline load, on which the impact is measured, has one phase for each period of the incident. The name of the phase
/// is that of the load with one of these suffixes.
const PERIOD_SUFFIXES: [&str; 3] = [" before", " during", " after"];

pub(crate) fn is_incident(report: &Report) -> bool {
    // An interrupted incident has no metrics.
    let mut plugins = report.plugins.iter();
    span(report).is_some() || plugins.any(|plugin| plugin.name == "incident")
}

pub(crate) fn span(report: &Report) -> Option<Span> {
    Some(Span {
        start: report.metric(metric::INCIDENT_BEGIN)?,
        end: report.metric(metric::INCIDENT_END)?,
    })
}

/// Returns the name of a phase's load, as in the incident file.
pub(crate) fn load_name(phase: &str) -> &str {
    let mut suffixes = PERIOD_SUFFIXES.into_iter();
    let name = suffixes.find_map(|suffix| phase.strip_suffix(suffix));
    name.unwrap_or(phase)
}

/// Describes the worst affected baseline load. Returns `None` if the report is not that of a finished incident.
pub(crate) fn tiles(report: &Report) -> Option<Vec<Tile>> {
    let worst = LoadImpact::from_report(report).max_by(|a, b| {
        let by_degradation = a.is_degraded.cmp(&b.is_degraded);
        by_degradation.then(a.slowdown.total_cmp(&b.slowdown))
    })?;
    let load = worst.load;
    let [before, during, _] = PERIOD_SUFFIXES.map(|suffix| {
        let mut phases = report.phases.iter();
        phases.find(|phase| phase.name.strip_suffix(suffix) == Some(load))
    });
    let (before, during) = (before?, during?);
    let recovery = worst.recovery.map_or_else(
        || "not recovered".to_owned(),
        |seconds| format_duration(seconds.round()),
    );
    let mut tiles = vec![Tile::new("Median slowdown", worst.slowdown_text(), load)];
    let recovery = Tile::new("Recovery time", recovery, "");
    let impacts = Impact::by_phase(report);
    let impact = |phase: &Phase| impacts.get(phase.name.as_str());
    if let (Some(before), Some(during)) = (impact(before), impact(during)) {
        tiles.extend(impact_tiles(before, during));
        tiles.push(recovery);
    } else {
        let [baseline, p99] = [before, during]
            .map(|phase| format_nanos(phase.overall.response_time.quantile_ns(0.99)));
        tiles.extend([
            Tile::new("p99 in incident", p99, format!("baseline {baseline}")),
            Tile::error_rate(&during.overall),
            recovery,
            Tile::duration(report),
        ]);
    }
    Some(tiles)
}

fn impact_tiles(before: &Impact, during: &Impact) -> [Tile; 4] {
    let text = |value: Option<f64>, unit: &str| {
        value.map_or_else(|| MISSING.to_owned(), |value| format_value(value, unit))
    };
    let tile = |label: &str, before: Option<f64>, during: Option<f64>, unit: &str| {
        Tile::new(
            label,
            text(during, unit),
            format!("baseline {}", text(before, unit)),
        )
    };
    let errors = match during.never_sent {
        0 => tile(
            "Error rate",
            before.error_ratio,
            during.error_ratio,
            "ratio",
        ),
        never_sent => {
            let detail = format!("includes {} never sent", format_count(never_sent));
            Tile::new("Error rate", text(during.error_ratio, "ratio"), detail)
        }
    };
    [
        tile("p50 in incident", before.p50, during.p50, SECONDS),
        tile("p99 in incident", before.p99, during.p99, SECONDS),
        errors,
        tile("Longest gap", before.max_gap, during.max_gap, SECONDS),
    ]
}

/// Lists the figures of each period over all its requests, including those that were never sent.
pub(crate) fn impact_table(report: &Report) -> Html {
    let impacts = Impact::by_phase(report);
    let rows: Vec<_> = report
        .phases
        .iter()
        .filter_map(|phase| {
            let impact = impacts.get(phase.name.as_str())?;
            let cells = vec![
                Cell::count(phase.overall.sent),
                Cell::count(impact.never_sent),
                Cell::value(impact.error_ratio, "ratio"),
                Cell::value(impact.p50, SECONDS),
                Cell::value(impact.p99, SECONDS),
                Cell::value(impact.max_gap, SECONDS),
            ];
            Some((phase.name.clone(), cells))
        })
        .collect();
    let headers = [
        "phase",
        "sent",
        "never sent",
        "error rate",
        "p50",
        "p99",
        "longest gap",
    ];
    table("Impact by phase", &headers, &rows)
}
