//! Plots the metrics of a history across its runs, with markers at regressions and improvements.

use kperf_sdk::report::{Metric, Report};

use crate::chart::{Figure, Line, Unit};

/// Name of the report metrics that hold a metric's value in each run.
const VALUE: &str = "history";
/// Maximum number of lines. More lines would be hard to distinguish.
const MOST_LINES: usize = 4;

/// Returns true if the report describes a series of runs.
pub(crate) fn is_history(report: &Report) -> bool {
    report.metrics.iter().any(|one| one.name == VALUE)
}

/// Plots only durations, because an axis has one unit. The report lists the most important metrics first.
pub(crate) fn figure(report: &Report) -> Figure {
    let mut lines: Vec<Line> = Vec::new();
    let mut marks: Vec<(f64, String)> = Vec::new();
    let values = report.metrics.iter();
    for value in values.filter(|one| one.name == VALUE && one.unit == "seconds") {
        let name = format!("{} {}", label(value, "number"), label(value, "measure"));
        let run = label(value, "index").parse().unwrap_or(0.0);
        let (point, count) = ((run, value.value), lines.len());
        match lines.iter_mut().find(|line| line.name == name) {
            Some(line) => line.points.push(point),
            None if count < MOST_LINES => lines.push(Line {
                name,
                colour: count,
                points: vec![point],
            }),
            None => continue,
        }
        // Mark only the first line: the others change at about the same run, and their markers would overlap.
        if lines.len() == 1 && value.labels.contains_key("verdict") {
            marks.push((run, label(value, "run").to_owned()));
        }
    }
    Figure {
        title: "Latency by run",
        x_title: "run",
        x: Unit::Number,
        y: Unit::Seconds,
        lines,
        marks,
        shaded: Vec::new(),
    }
}

fn label<'m>(metric: &'m Metric, name: &str) -> &'m str {
    metric.label(name).unwrap_or_default()
}
