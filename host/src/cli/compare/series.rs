//! Renders the result of `kperf-host compare --history` as a table with a sparkline for each metric.

use kperf_results::compare::{Course, History, percent};
use kperf_text::Page;

use super::text::value;
use crate::cli::table::table;

const COLUMNS: [&str; 7] = [
    "metric", "trend", "since", "before", "after", "change", "result",
];
/// Maximum number of metrics in the table.
const MOST: usize = 12;
/// Maximum width of a sparkline, excluding change point markers.
const WIDTH: usize = 40;
const LEVELS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// Minimum vertical range of a sparkline, as a fraction of its highest value, so that a stable metric looks flat.
const LEAST_SPAN: f64 = 0.2;

pub(super) fn plain(history: &History) -> String {
    let mut text = Page::default();
    writeln!(text, "{}", history.summary());
    writeln!(text);
    let rows: Vec<Vec<String>> = shown(history)
        .map(|one| cells(history, one).into())
        .collect();
    if !rows.is_empty() {
        for line in table(&COLUMNS, &rows).lines() {
            writeln!(text, "  {}", line.trim_end());
        }
    }
    for line in others(history) {
        writeln!(text, "  {line}");
    }
    text.into_text()
}

pub(super) fn markdown(history: &History) -> String {
    let mut text = Page::default();
    writeln!(text, "**{}**", kperf_text::markdown(&history.summary()));
    writeln!(text);
    writeln!(text, "| {} |", COLUMNS.join(" | "));
    writeln!(text, "| --- | --- | --- | ---: | ---: | ---: | --- |");
    for course in shown(history) {
        let [name, curve, since, numbers @ ..] = cells(history, course);
        let [name, since] = [name, since].map(|text| kperf_text::markdown(&text));
        writeln!(
            text,
            "| {name} | {curve} | {since} | {} |",
            numbers.join(" | ")
        );
    }
    writeln!(text);
    let findings = history.findings.iter();
    let findings = findings.map(|one| format!("{}: {}", one.severity, one.message));
    for line in others(history).into_iter().chain(findings) {
        writeln!(text, "- {}", kperf_text::markdown(&line));
    }
    text.into_text()
}

/// Returns the trends in the table: the metrics that changed, and the overall latency.
fn shown(history: &History) -> impl Iterator<Item = &Course> {
    let courses = history.courses.iter();
    courses.filter(|course| course.is_shown()).take(MOST)
}

/// Returns the lines that summarise the metrics omitted from the table.
fn others(history: &History) -> Vec<String> {
    let (changed, others): (Vec<&Course>, Vec<&Course>) =
        history.courses.iter().partition(|one| one.is_shown());
    let open = others.iter().filter(|one| one.last.is_open()).count();
    let mut lines = Vec::new();
    if let Some(more @ 1..) = changed.len().checked_sub(MOST) {
        lines.push(format!(
            "{} changed; use --output json=FILE for the full list",
            kperf_text::count(more, "more metric")
        ));
    }
    match (others.len(), open) {
        (0, _) => {}
        (same, 0) => lines.push(format!(
            "no change in {}",
            kperf_text::count(same, "more metric")
        )),
        (same, open) => lines.push(format!(
            "no change in {} ({open} inconclusive because of high variance)",
            kperf_text::count(same, "more metric")
        )),
    }
    lines
}

/// Returns the table row of a metric. The columns describe the last change point; the sparkline shows all of them.
fn cells(history: &History, course: &Course) -> [String; 7] {
    let row = &course.last;
    let since = course.changes.last();
    let since = since.and_then(|change| history.runs.get(change.run));
    [
        format!("{} {}", row.name, row.measure),
        curve(course),
        since.map_or_else(
            || "-".to_owned(),
            |run| kperf_text::line(&run.name_with_day()),
        ),
        value(row.before, row.measure),
        value(row.after, row.measure),
        percent(row.change),
        row.verdict.to_string(),
    ]
}

/// Renders a sparkline such as `▁▂▁▁│▇▇▆▇`, with a vertical bar at each change point.
fn curve(course: &Course) -> String {
    let runs = course.values.iter().flatten().count();
    let most = runs.div_ceil(WIDTH);
    let mut points: Vec<(bool, Vec<f64>)> = Vec::new();
    for (run, value) in course.values.iter().enumerate() {
        let Some(value) = value else { continue };
        let is_change = course.changes.iter().any(|change| change.run == run);
        match points.last_mut() {
            Some((_, point)) if !is_change && point.len() < most => point.push(*value),
            _ => points.push((is_change, vec![*value])),
        }
    }
    let mean = |point: &[f64]| point.iter().sum::<f64>() / point.len() as f64;
    let means = || points.iter().map(|(_, point)| mean(point));
    let (lowest, highest) = (
        means().fold(f64::INFINITY, f64::min),
        means().fold(f64::NEG_INFINITY, f64::max),
    );
    let span = (highest - lowest).max(highest.abs() * LEAST_SPAN);
    let mut curve = String::new();
    for (is_change, point) in &points {
        if *is_change {
            curve.push('│');
        }
        let height = (mean(point) - lowest) / span * (LEVELS.len() - 1) as f64;
        curve.extend(LEVELS.get(height.round() as usize).or(LEVELS.first()));
    }
    curve
}

#[cfg(test)]
mod tests;
