//! Plots the metrics of a history across its runs, with markers at regressions and improvements.

use kperf_sdk::report::{Metric, Report};
use run_result::{comparison::row_title, names::metric};

use crate::chart::{Chart, Line, SECONDS, XAxis};

/// Maximum number of lines. More lines would be hard to distinguish.
const MAX_LINES: usize = 4;

/// Plots only durations, because an axis has one unit. The report lists the most important metrics first.
pub(crate) fn chart(report: &Report) -> Chart {
    let mut lines: Vec<Line> = Vec::new();
    let mut markers: Vec<(f64, String)> = Vec::new();
    let metrics = report.metrics.iter();
    for metric in metrics.filter(|metric| metric.name == metric::HISTORY && metric.unit == SECONDS)
    {
        let name = row_title(label(metric, "number"), label(metric, "measure"));
        if lines.len() < MAX_LINES && lines.iter().all(|line| line.name != name) {
            lines.push(Line::new(&*name, lines.len(), Vec::new()));
        }
        let Some(line) = lines.iter_mut().find(|line| line.name == name) else {
            continue;
        };
        let run = label(metric, "index").parse().unwrap_or(0.0) + 1.0;
        line.points.push((run, metric.value));
        line.headings.push(label(metric, "run").to_owned());
        // Mark only the first line: the others change at about the same run, and their markers would overlap.
        if line.colour == 0 && metric.labels.contains_key("verdict") {
            markers.push((run, label(metric, "run").to_owned()));
        }
    }
    let axis = XAxis::Linear { title: "run" };
    Chart {
        markers,
        ..Chart::new("Latency by run", axis, SECONDS, lines)
    }
}

fn label<'m>(metric: &'m Metric, name: &str) -> &'m str {
    metric.label(name).unwrap_or_default()
}
