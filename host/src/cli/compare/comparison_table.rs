//! Renders a comparison as a table for the terminal summary, or as Markdown.

use kperf_results::{
    compare::{Comparison, Row, Verdict},
    terminal_summary::{self, Layout, Table, Tone, format_value, write_breakdown},
};
use kperf_text::TextBuilder;
use run_result::{Breakdown, comparison::format_cell_interval};

const COLUMNS: [&str; 6] = [
    "metric",
    "before",
    "after",
    "change",
    "confidence interval (corrected)",
    "result",
];
/// Number of visible rows in a Markdown table. The remaining rows are collapsed.
const MAX_VISIBLE_ROWS: usize = 12;

/// Maximum number of rows in each table of the summary, other than regressions.
const MAX_OTHER_ROWS: usize = 16;
const INTERVAL_NOTE: &str = "Confidence intervals are corrected for multiple comparisons, so their level is above 95%. \
    Equivalent metrics show the uncorrected 95% interval.";

/// Writes the main metrics, the other metrics, and the breakdown of a latency regression.
pub(super) fn write(comparison: &Comparison, out: &mut Layout) {
    let rows = comparison.rows_by_relevance();
    let (main, other) = rows.into_iter().partition(|row| row.is_main());
    write_rows("Metrics", main, out);
    write_rows("Other metrics", other, out);
    if comparison.rows.iter().any(|row| row.interval.is_some()) {
        out.paragraph(INTERVAL_NOTE, Tone::Faint);
        out.end_block();
    }
    write_breakdown(&comparison.breakdown_report(), out);
}

/// Groups the rows by verdict, from worst to best.
fn write_rows(title: &str, mut rows: Vec<&Row>, out: &mut Layout) {
    rows.sort_by_key(|row| row.verdict);
    let total = rows.len();
    let regressions = rows.iter().filter(|row| row.is_regression()).count();
    rows.truncate(out.limit(regressions + MAX_OTHER_ROWS));
    let has_intervals = rows.iter().any(|row| row.interval.is_some());
    let mut headers = vec!["before", "after", "change"];
    headers.extend(has_intervals.then_some("interval"));
    let table_rows = rows.iter().map(|row| {
        let mut table_row = summary_row(row);
        table_row.cells.push(interval_cell(row));
        table_row
    });
    out.table(&Table::new(title, &headers, table_rows));
    out.omitted(total, rows.len());
    out.end_block();
}

/// Returns a row with the values before and after, and the change.
pub(super) fn summary_row(row: &Row) -> terminal_summary::Row {
    let tone = match row.verdict {
        Verdict::Missing | Verdict::Regression => Tone::Bad,
        Verdict::Improvement | Verdict::Equivalent => Tone::Good,
        _ => Tone::Caution,
    };
    let cells = [
        format_cell(row.before, &row.unit),
        format_cell(row.after, &row.unit),
        row.change_text(),
    ];
    terminal_summary::Row {
        group: Some((row.verdict.to_string(), tone)),
        ..terminal_summary::Row::new(row.title(), cells)
    }
}

fn interval_cell(row: &Row) -> String {
    let has_bounds =
        row.bound.is_some() || matches!(row.verdict, Verdict::Masked(_) | Verdict::Widened(_));
    let format = |interval| format_cell_interval(interval, row.measure.name(), has_bounds);
    row.interval
        .and_then(format)
        .unwrap_or_else(|| "-".to_owned())
}

pub(super) fn render_markdown(comparison: &Comparison) -> String {
    let mut text = TextBuilder::default();
    writeln!(
        text,
        "**{}**",
        kperf_text::markdown(&comparison.conclusion())
    );
    let count = comparison.rows.len();
    let visible = count.min(MAX_VISIBLE_ROWS);
    for (index, row) in comparison.rows_by_relevance().into_iter().enumerate() {
        if index == visible {
            writeln!(text);
            writeln!(text, "<details><summary>{} more</summary>", count - visible);
        }
        if index == 0 || index == visible {
            writeln!(text);
            writeln!(text, "| {} |", COLUMNS.join(" | "));
            writeln!(text, "| --- | ---: | ---: | ---: | ---: | --- |");
        }
        let [name, values @ ..] = cells(row);
        let name = kperf_text::markdown(&name);
        writeln!(text, "| {name} | {} |", values.join(" | "));
    }
    if count > visible {
        writeln!(text);
        writeln!(text, "</details>");
    }
    for breakdown in Breakdown::from_report(&comparison.breakdown_report()) {
        write_markdown_breakdown(&breakdown, &mut text);
    }
    for (index, finding) in super::relevant(&comparison.findings).enumerate() {
        if index == 0 {
            writeln!(text);
        }
        let message = kperf_text::markdown_message(&finding.message);
        writeln!(text, "- {}: {message}", finding.severity);
    }
    text.into_text()
}

fn write_markdown_breakdown(breakdown: &Breakdown<'_>, text: &mut TextBuilder) {
    let load = kperf_text::markdown(breakdown.load);
    writeln!(text);
    writeln!(text, "| mean latency ({load}) | before | added | share |");
    writeln!(text, "| --- | ---: | ---: | ---: |");
    for part in &breakdown.parts {
        let name = part.component.title();
        let cause = if part.is_cause { " (cause)" } else { "" };
        let before = format_cell(part.baseline.unwrap_or(f64::NAN), "seconds");
        let sign = if part.added > 0.0 { "+" } else { "" };
        let added = part.added_text(|seconds| format_cell(seconds, "seconds"));
        let share = part.share_text();
        writeln!(
            text,
            "| {name}{cause} | {before} | {sign}{added} | {share} |"
        );
    }
}

/// Formats a value, or `-` if the metric is missing.
pub(super) fn format_cell(value: f64, unit: &str) -> String {
    if value.is_nan() {
        "-".to_owned()
    } else {
        format_value(value, unit)
    }
}

fn cells(row: &Row) -> [String; 6] {
    [
        row.title(),
        format_cell(row.before, &row.unit),
        format_cell(row.after, &row.unit),
        row.change_text(),
        interval_cell(row),
        row.verdict.to_string(),
    ]
}
