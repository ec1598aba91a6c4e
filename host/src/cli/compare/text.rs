//! Renders a comparison as a plain-text or Markdown table.

use kperf_results::{
    compare::{Comparison, Measure, Row, percent},
    terminal::in_unit,
};
use kperf_text::Page;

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
const SEEN: usize = 12;

pub(super) fn plain(comparison: &Comparison) -> String {
    let mut text = Page::default();
    writeln!(text, "{}", comparison.summary());
    writeln!(text);
    let rows = comparison.rows.iter().map(|row| cells(row).into());
    for line in table(&COLUMNS, &rows.collect::<Vec<_>>()).lines() {
        writeln!(text, "  {}", line.trim_end());
    }
    text.into_text()
}

pub(super) fn markdown(comparison: &Comparison) -> String {
    let mut text = Page::default();
    writeln!(text, "**{}**", kperf_text::markdown(&comparison.summary()));
    let count = comparison.rows.len();
    for (number, row) in comparison.rows.iter().enumerate() {
        if number == SEEN {
            writeln!(text);
            writeln!(text, "<details><summary>{} more</summary>", count - SEEN);
        }
        if number == 0 || number == SEEN {
            writeln!(text);
            writeln!(text, "| {} |", COLUMNS.join(" | "));
            writeln!(text, "| --- | ---: | ---: | ---: | ---: | --- |");
        }
        let [name, numbers @ ..] = cells(row);
        let name = kperf_text::markdown(&name);
        writeln!(text, "| {name} | {} |", numbers.join(" | "));
    }
    if count > SEEN {
        writeln!(text);
        writeln!(text, "</details>");
    }
    for (number, finding) in comparison.findings.iter().enumerate() {
        if number == 0 {
            writeln!(text);
        }
        let message = kperf_text::markdown(&finding.message);
        writeln!(text, "- {}: {message}", finding.severity);
    }
    text.into_text()
}

/// Formats a value, or `-` if the metric is missing.
pub(super) fn value(value: f64, measure: Measure) -> String {
    if value.is_nan() {
        "-".to_owned()
    } else {
        in_unit(value, measure.unit())
    }
}

fn cells(row: &Row) -> [String; 6] {
    let interval = row.interval.map_or_else(
        || "-".to_owned(),
        |(low, high)| format!("{} … {}", percent(low), percent(high)),
    );
    [
        format!("{} {}", row.name, row.measure),
        value(row.before, row.measure),
        value(row.after, row.measure),
        percent(row.change),
        interval,
        row.verdict.to_string(),
    ]
}
