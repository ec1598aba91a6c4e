//! Renders the runners of a merged report: one row per runner, and the start skew.

use kperf_report as report;
use kperf_text::{TextBuilder, seconds};

use crate::merge::runner_metric;

/// Maximum number of rows to show; the report has more.
const MAX_ROWS: usize = 20;

#[derive(Default)]
struct Row<'a> {
    runner: &'a str,
    sent: f64,
    failed: f64,
    rate: f64,
    p99_seconds: Option<f64>,
    offset_seconds: f64,
}

/// True if a metric is shown in the runner table or its title.
pub(super) fn is_runner_metric(metric: &report::Metric) -> bool {
    metric.name.starts_with("runner_")
        || matches!(
            metric.name.as_str(),
            "runners" | "start_skew" | "longest_runner"
        )
}

/// Writes nothing if the report was not merged.
pub(super) fn write(report: &report::Report, out: &mut TextBuilder) {
    let Some(runners) = report.metric("runners") else {
        return;
    };
    let mut title = kperf_text::count(format!("{runners:.0}"), "runner");
    if let Some(skew) = report.metric("start_skew") {
        title.push_str(&format!(", start skew {}", seconds(skew)));
    }
    if let Some(slowest) = report.metric("longest_runner") {
        title.push_str(&format!(", slowest runner {}", seconds(slowest)));
    }
    writeln!(out, "{title}");
    let rows = build_rows(&report.metrics);
    let shown = select_rows(&rows);
    let width = shown.iter().map(|row| row.runner.chars().count()).max();
    let width = width.unwrap_or(0).clamp(8, 40);
    if !shown.is_empty() {
        writeln!(
            out,
            "  {:<width$} {:>9} {:>7} {:>10} {:>9} {:>9}",
            "runner", "sent", "failed", "req/s", "p99", "start"
        );
    }
    for row in &shown {
        let p99 = row.p99_seconds.map_or_else(|| "-".to_owned(), seconds);
        writeln!(
            out,
            "  {:<width$} {:>9.0} {:>7.0} {:>10.1} {p99:>9} {:>9}",
            row.runner,
            row.sent,
            row.failed,
            row.rate,
            format!("+{}", seconds(row.offset_seconds)),
        );
    }
    let omitted = runners - shown.len() as f64;
    if !shown.is_empty() && omitted > 0.0 {
        writeln!(
            out,
            "  and {omitted:.0} more; shown are the runners with the most failures, highest p99 or latest start"
        );
    }
    writeln!(out);
}

/// Builds the rows, in the order of the metrics.
fn build_rows(metrics: &[report::Metric]) -> Vec<Row<'_>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    for metric in metrics.iter().filter(|metric| is_runner_metric(metric)) {
        let Some(runner) = metric.labels.get("runner") else {
            continue;
        };
        // The metrics of one runner are contiguous, so a new name starts a new row.
        if rows.last().is_none_or(|row| row.runner != runner) {
            rows.push(Row {
                runner,
                ..Row::default()
            });
        }
        let Some(row) = rows.last_mut() else {
            continue;
        };
        match metric.name.as_str() {
            runner_metric::SENT => row.sent = metric.value,
            runner_metric::FAILED => row.failed = metric.value,
            runner_metric::ACHIEVED_RATE => row.rate = metric.value,
            runner_metric::P99 => row.p99_seconds = Some(metric.value),
            runner_metric::START_OFFSET => row.offset_seconds = metric.value,
            _ => {}
        }
    }
    rows
}

/// Selects the rows to show, preferring those with the most severe problems. Preserves their order.
fn select_rows<'a, 'b>(rows: &'b [Row<'a>]) -> Vec<&'b Row<'a>> {
    let mut order: Vec<(usize, &Row<'_>)> = rows.iter().enumerate().collect();
    if rows.len() > MAX_ROWS {
        let p99 = |row: &Row<'_>| row.p99_seconds.unwrap_or(f64::INFINITY);
        order.sort_by(|(_, a), (_, b)| {
            b.failed
                .total_cmp(&a.failed)
                .then(p99(b).total_cmp(&p99(a)))
                .then(b.offset_seconds.total_cmp(&a.offset_seconds))
        });
        order.truncate(MAX_ROWS);
        order.sort_by_key(|(index, _)| *index);
    }
    order.into_iter().map(|(_, row)| row).collect()
}
