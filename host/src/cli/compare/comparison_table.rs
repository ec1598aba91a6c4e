//! Renders a comparison as a table for the terminal summary, or as Markdown.

use kperf_results::{
    compare::{Comparison, Measure, Row, Verdict, percent},
    terminal_summary::{self, Layout, Table, Tone, format_value, write_breakdown},
};
use kperf_text::TextBuilder;
use run_result::Breakdown;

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

/// Maximum number of rows in the summary, other than regressions.
const MAX_OTHER_ROWS: usize = 16;
const INTERVAL_NOTE: &str = "Confidence intervals are corrected for multiple comparisons, so their level is above 95%. \
    Equivalent metrics show the uncorrected 95% interval.";

/// Writes the metrics grouped by verdict, from worst to best, and then the breakdown of a latency regression.
pub(super) fn write(comparison: &Comparison, out: &mut Layout) {
    let mut rows: Vec<&Row> = comparison.rows.iter().collect();
    rows.sort_by_key(|row| row.verdict);
    let regressions = rows.iter().filter(|row| row.is_regression()).count();
    rows.truncate(out.limit(regressions + MAX_OTHER_ROWS));
    let has_intervals = rows.iter().any(|row| row.interval.is_some());
    let mut headers = vec!["before", "after", "change"];
    headers.extend(has_intervals.then_some("interval"));
    let table_rows = rows.iter().map(|row| {
        let mut table_row = summary_row(row);
        table_row.cells.push(match row.interval {
            Some((low, high)) => format!("{} to {}", compact_percent(low), compact_percent(high)),
            None => "-".to_owned(),
        });
        table_row
    });
    out.table(&Table::new("Metrics", &headers, table_rows));
    out.omitted(comparison.rows.len(), rows.len());
    out.end_block();
    if has_intervals {
        out.paragraph(INTERVAL_NOTE, Tone::Faint);
        out.end_block();
    }
    write_breakdown(&comparison.breakdown_report(), out);
}

/// Returns a row with the values before and after, and the change.
pub(super) fn summary_row(row: &Row) -> terminal_summary::Row {
    let tone = match row.verdict {
        Verdict::Missing | Verdict::Regression => Tone::Bad,
        Verdict::Increase
        | Verdict::MaskedBySendLag
        | Verdict::Inconclusive(_)
        | Verdict::TooFewRuns
        | Verdict::MixedSampling => Tone::Caution,
        Verdict::Improvement | Verdict::Equivalent => Tone::Good,
    };
    let cells = [
        format_cell(row.before, row.measure),
        format_cell(row.after, row.measure),
        compact_percent(row.change),
    ];
    terminal_summary::Row {
        group: Some((row.verdict.to_string(), tone)),
        ..terminal_summary::Row::new(row.title(), cells)
    }
}

fn compact_percent(change: f64) -> String {
    percent(change).replace(" %", "%")
}

pub(super) fn render_markdown(comparison: &Comparison) -> String {
    let mut text = TextBuilder::default();
    writeln!(
        text,
        "**{}**",
        kperf_text::markdown(&comparison.conclusion())
    );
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
    for breakdown in Breakdown::from_report(&comparison.breakdown_report()) {
        write_markdown_breakdown(&breakdown, &mut text);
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

fn write_markdown_breakdown(breakdown: &Breakdown<'_>, text: &mut TextBuilder) {
    let load = kperf_text::markdown(breakdown.load);
    writeln!(text);
    writeln!(text, "| mean latency ({load}) | before | added | share |");
    writeln!(text, "| --- | ---: | ---: | ---: |");
    for part in &breakdown.parts {
        let name = part.component.title();
        let cause = if part.is_cause { " (cause)" } else { "" };
        let [before, added] = [part.baseline.unwrap_or(f64::NAN), part.added]
            .map(|seconds| format_cell(seconds, Measure::Mean));
        let sign = if part.added > 0.0 { "+" } else { "" };
        let share = part.share_text();
        writeln!(
            text,
            "| {name}{cause} | {before} | {sign}{added} | {share} |"
        );
    }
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
        row.title(),
        format_cell(row.before, row.measure),
        format_cell(row.after, row.measure),
        percent(row.change),
        interval,
        row.verdict.to_string(),
    ]
}
