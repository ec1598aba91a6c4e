//! Renders the result of `kperf-host compare --history` as a table with a sparkline for each metric.

use kperf_results::{
    compare::{History, Trend},
    terminal_summary::{Layout, Table, Tone},
};
use kperf_text::TextBuilder;

use super::comparison_table::{format_cell, summary_row};

const COLUMNS: [&str; 7] = [
    "metric", "trend", "since", "before", "after", "change", "result",
];
/// Maximum number of metrics in the table.
const MAX_ROWS: usize = 12;
/// Maximum width of a sparkline, excluding change point markers.
const MAX_SPARKLINE_WIDTH: usize = 40;
const LEVELS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// Minimum vertical range of a sparkline, as a fraction of its highest value, so that a stable metric looks flat.
const MIN_RELATIVE_SPAN: f64 = 0.2;

/// Writes the metrics grouped by verdict, each with its sparkline below it.
pub(super) fn write(history: &History, out: &mut Layout) {
    let mut trends: Vec<&Trend> = match out.is_verbose() {
        true => history.trends.iter().collect(),
        false => visible_trends(history).collect(),
    };
    trends.sort_by_key(|trend| (!trend.last.is_main(), trend.last.verdict));
    let rows = trends.into_iter().map(|trend| {
        let mut row = summary_row(&trend.last);
        row.detail = sparkline(trend);
        if let Some(run) = last_change(history, trend) {
            row.detail.push_str(&format!(" since {run}"));
        }
        row
    });
    out.table(&Table::new("Metrics", &["before", "after", "change"], rows));
    if !out.is_verbose() {
        for line in omitted_summary(history) {
            out.item(&line, Tone::Faint);
        }
    }
    out.end_block();
}

/// Names the run at the last change point of a metric.
fn last_change(history: &History, trend: &Trend) -> Option<String> {
    let run = history.runs.get(trend.changes.last()?.run)?;
    Some(kperf_text::line(&run.name_with_date()))
}

pub(super) fn render_markdown(history: &History) -> String {
    let mut text = TextBuilder::default();
    writeln!(text, "**{}**", kperf_text::markdown(&history.conclusion()));
    writeln!(text);
    writeln!(text, "| {} |", COLUMNS.join(" | "));
    writeln!(text, "| --- | --- | --- | ---: | ---: | ---: | --- |");
    for trend in visible_trends(history) {
        let [name, chart, since, values @ ..] = cells(history, trend);
        let [name, since] = [name, since].map(|text| kperf_text::markdown(&text));
        writeln!(
            text,
            "| {name} | {chart} | {since} | {} |",
            values.join(" | ")
        );
    }
    writeln!(text);
    let findings = super::relevant(&history.findings)
        .map(|finding| format!("{}: {}", finding.severity, finding.message));
    let omitted = history.trends.iter().filter(|trend| !trend.is_notable());
    let inconclusive = omitted
        .filter(|trend| trend.last.is_inconclusive())
        .take(MAX_ROWS)
        .map(|trend| format!("{}: {}", trend.last.title(), trend.last.verdict));
    for line in omitted_summary(history)
        .into_iter()
        .chain(inconclusive)
        .chain(findings)
    {
        writeln!(text, "- {}", kperf_text::markdown_message(&line));
    }
    text.into_text()
}

/// Returns the trends in the table: the metrics that changed, and the overall latency.
fn visible_trends(history: &History) -> impl Iterator<Item = &Trend> {
    let notable = history.trends.iter().filter(|trend| trend.is_notable());
    notable.take(MAX_ROWS)
}

/// Returns the lines that summarise the metrics omitted from the table.
fn omitted_summary(history: &History) -> Vec<String> {
    let (changed, unchanged): (Vec<&Trend>, Vec<&Trend>) =
        history.trends.iter().partition(|trend| trend.is_notable());
    let (inconclusive, equivalent): (Vec<&Trend>, Vec<&Trend>) = unchanged
        .into_iter()
        .partition(|trend| trend.last.is_inconclusive());
    let mut lines = Vec::new();
    if let Some(count) = changed.get(MAX_ROWS..).and_then(format_count) {
        lines.push(format!(
            "{count} changed; use --output json=FILE for the full list"
        ));
    }
    if !equivalent.is_empty() {
        lines.push(format!(
            "no change in {}",
            kperf_text::count(equivalent.len(), "more metric")
        ));
    }
    if let Some(count) = format_count(&inconclusive) {
        lines.push(format!("{count} inconclusive; -v shows the reasons"));
    }
    lines
}

/// Counts informational metrics separately, because the conclusion does not count them. `None` if there are no trends.
fn format_count(trends: &[&Trend]) -> Option<String> {
    let informational = trends
        .iter()
        .filter(|trend| trend.last.is_informational)
        .count();
    let parts: Vec<String> = [
        (trends.len() - informational, "more metric"),
        (informational, "more informational metric"),
    ]
    .into_iter()
    .filter(|(number, _)| *number > 0)
    .map(|(number, noun)| kperf_text::count(number, noun))
    .collect();
    (!parts.is_empty()).then(|| parts.join(" and "))
}

/// Returns the table row of a metric. The columns describe the last change point; the sparkline shows all of them.
fn cells(history: &History, trend: &Trend) -> [String; 7] {
    let row = &trend.last;
    [
        row.title(),
        sparkline(trend),
        last_change(history, trend).unwrap_or_else(|| "-".to_owned()),
        format_cell(row.before, &row.unit),
        format_cell(row.after, &row.unit),
        row.change_text(),
        row.verdict.to_string(),
    ]
}

/// One character of a sparkline. A long history has several consecutive runs in each point.
struct Point {
    /// Whether the first run of the point is a change point.
    is_change: bool,
    values: Vec<f64>,
}

impl Point {
    fn mean(&self) -> f64 {
        self.values.iter().sum::<f64>() / self.values.len() as f64
    }
}

/// Renders a sparkline such as `▁▂▁▁│▇▇▆▇`, with a vertical bar at each change point.
fn sparkline(trend: &Trend) -> String {
    let runs = trend.values.iter().flatten().count();
    let runs_per_point = runs.div_ceil(MAX_SPARKLINE_WIDTH);
    let mut points: Vec<Point> = Vec::new();
    for (run, value) in trend.values.iter().enumerate() {
        let Some(value) = value else { continue };
        let is_change = trend.changes.iter().any(|change| change.run == run);
        match points.last_mut() {
            Some(point) if !is_change && point.values.len() < runs_per_point => {
                point.values.push(*value)
            }
            _ => points.push(Point {
                is_change,
                values: vec![*value],
            }),
        }
    }
    let means = || points.iter().map(Point::mean);
    let (lowest, highest) = (
        means().fold(f64::INFINITY, f64::min),
        means().fold(f64::NEG_INFINITY, f64::max),
    );
    let span = (highest - lowest).max(highest.abs() * MIN_RELATIVE_SPAN);
    let mut chart = String::new();
    for point in &points {
        if point.is_change {
            chart.push('│');
        }
        let height = (point.mean() - lowest) / span * (LEVELS.len() - 1) as f64;
        chart.extend(LEVELS.get(height.round() as usize).or(LEVELS.first()));
    }
    chart
}

#[cfg(test)]
mod tests;
