//! Renders a comparison as a plain-text or Markdown table.

use kperf_results::{
    compare::{Comparison, Measure, Row, percent},
    terminal_summary::format_value,
};
use kperf_text::TextBuilder;

use crate::cli::table::table;

const COLUMNS: [&str; 6] = [
    "metric",
    "before",
    "after",
    "change",
    "95 % confidence interval",
    "result",
];
/// Number of visible rows in a Markdown table. The remaining rows are collapsed.
const MAX_VISIBLE_ROWS: usize = 12;

pub(super) fn render_plain(comparison: &Comparison) -> String {
    let mut text = TextBuilder::default();
    writeln!(text, "{}", comparison.summary());
    writeln!(text);
    let rows = comparison.rows.iter().map(|row| cells(row).into());
    for line in table(&COLUMNS, &rows.collect::<Vec<_>>()).lines() {
        writeln!(text, "  {}", line.trim_end());
    }
    text.into_text()
}

pub(super) fn render_markdown(comparison: &Comparison) -> String {
    let mut text = TextBuilder::default();
    writeln!(text, "**{}**", kperf_text::markdown(&comparison.summary()));
    let count = comparison.rows.len();
    for (index, row) in comparison.rows.iter().enumerate() {
        if index == MAX_VISIBLE_ROWS {
            writeln!(text);
            writeln!(
                text,
                "<details><summary>{} more</summary>",
                count - MAX_VISIBLE_ROWS
            );
        }
        if index == 0 || index == MAX_VISIBLE_ROWS {
            writeln!(text);
            writeln!(text, "| {} |", COLUMNS.join(" | "));
            writeln!(text, "| --- | ---: | ---: | ---: | ---: | --- |");
        }
        let [name, values @ ..] = cells(row);
        let name = kperf_text::markdown(&name);
        writeln!(text, "| {name} | {} |", values.join(" | "));
    }
    if count > MAX_VISIBLE_ROWS {
        writeln!(text);
        writeln!(text, "</details>");
    }
    for (index, finding) in comparison.findings.iter().enumerate() {
        if index == 0 {
            writeln!(text);
        }
        let message = kperf_text::markdown(&finding.message);
        writeln!(text, "- {}: {message}", finding.severity);
    }
    text.into_text()
}

/// Formats a value, or `-` if the metric is missing.
pub(super) fn format_cell(value: f64, measure: Measure) -> String {
    if value.is_nan() {
        "-".to_owned()
    } else {
        format_value(value, measure.unit())
    }
}

fn cells(row: &Row) -> [String; 6] {
    let interval = row.interval.map_or_else(
        || "-".to_owned(),
        |(low, high)| format!("{} … {}", percent(low), percent(high)),
    );
    [
        format!("{} {}", row.name, row.measure),
        format_cell(row.before, row.measure),
        format_cell(row.after, row.measure),
        percent(row.change),
        interval,
        row.verdict.to_string(),
    ]
}
