//! Plots the metrics of a history across its runs, with markers at regressions and improvements.

use kperf_sdk::report::{Metric, Report};

use crate::chart::{Figure, Line, Unit};

/// Name of the report metrics that hold a metric's value in each run.
const HISTORY_METRIC: &str = "history";
/// Maximum number of lines. More lines would be hard to distinguish.
const MAX_LINES: usize = 4;

/// Returns true if the report describes a series of runs.
pub(crate) fn is_history(report: &Report) -> bool {
    report
        .metrics
        .iter()
        .any(|metric| metric.name == HISTORY_METRIC)
}

/// Plots only durations, because an axis has one unit. The report lists the most important metrics first.
pub(crate) fn figure(report: &Report) -> Figure {
    let mut lines: Vec<Line> = Vec::new();
    let mut markers: Vec<(f64, String)> = Vec::new();
    let metrics = report.metrics.iter();
    for metric in metrics.filter(|metric| metric.name == HISTORY_METRIC && metric.unit == "seconds")
    {
        let name = format!("{} {}", label(metric, "number"), label(metric, "measure"));
        let run = label(metric, "index").parse().unwrap_or(0.0);
        let (point, count) = ((run, metric.value), lines.len());
        match lines.iter_mut().find(|line| line.name == name) {
            Some(line) => line.points.push(point),
            None if count < MAX_LINES => lines.push(Line {
                name,
                colour: count,
                points: vec![point],
            }),
            None => continue,
        }
        // Mark only the first line: the others change at about the same run, and their markers would overlap.
        if lines.len() == 1 && metric.labels.contains_key("verdict") {
            markers.push((run, label(metric, "run").to_owned()));
        }
    }
    Figure {
        title: "Latency by run",
        x_title: "run",
        x: Unit::Number,
        y: Unit::Seconds,
        lines,
        markers,
        shaded: Vec::new(),
    }
}

fn label<'m>(metric: &'m Metric, name: &str) -> &'m str {
    metric.label(name).unwrap_or_default()
}
