//! Renders the runners of a merged report: one row per runner, and the start skew.

use kperf_formats::report_names::MetricName;
use kperf_report as report;

use super::{
    layout::{self, Field, Layout, Table},
    number_format,
};
use crate::names::metric;

const MAX_ROWS: usize = 10;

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
            &MetricName(&metric.name),
            metric::RUNNERS | metric::START_SKEW | metric::LONGEST_RUNNER
        )
}

/// Writes nothing if the report was not merged.
pub(super) fn write(report: &report::Report, out: &mut Layout) {
    let Some(runners) = report.metric(metric::RUNNERS) else {
        return;
    };
    let mut title = kperf_text::count(number_format::value(runners, ""), "runner");
    for (name, description) in [
        (metric::START_SKEW, "start skew"),
        (metric::LONGEST_RUNNER, "slowest runner"),
    ] {
        if let Some(seconds) = report.metric(name) {
            title.push_str(&format!(
                ", {description} {}",
                number_format::seconds(seconds)
            ));
        }
    }
    out.fields(&[Field::new("Merged", title)]);
    let rows = build_rows(&report.metrics);
    let shown = select_rows(&rows, out.limit(MAX_ROWS));
    let table_rows = shown.iter().map(|row| {
        let cells = [
            number_format::value(row.sent, ""),
            number_format::value(row.failed, ""),
            number_format::rate(row.rate),
            row.p99_seconds.map_or_else(
                || number_format::NO_VALUE.to_owned(),
                number_format::seconds,
            ),
            format!("+{}", number_format::seconds(row.offset_seconds)),
        ];
        layout::Row::new(row.runner, cells)
    });
    out.table(&Table::new(
        "Runners",
        &["sent", "failed", "req/s", "p99", "start"],
        table_rows,
    ));
    let omitted = runners - shown.len() as f64;
    if !shown.is_empty() && omitted > 0.0 {
        let text = format!(
            "and {omitted:.0} more; only runners with the most failures, highest p99 or latest start are shown"
        );
        out.item(&text, layout::Tone::Faint);
    }
    out.end_block();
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
        match &MetricName(&metric.name) {
            metric::RUNNER_SENT => row.sent = metric.value,
            metric::RUNNER_FAILED => row.failed = metric.value,
            metric::RUNNER_ACHIEVED_RATE => row.rate = metric.value,
            metric::RUNNER_P99 => row.p99_seconds = Some(metric.value),
            metric::RUNNER_START_OFFSET => row.offset_seconds = metric.value,
            _ => {}
        }
    }
    rows
}

/// Selects the rows to show, preferring those with the most severe problems. Preserves their order.
fn select_rows<'a, 'b>(rows: &'b [Row<'a>], max_rows: usize) -> Vec<&'b Row<'a>> {
    let mut order: Vec<(usize, &Row<'_>)> = rows.iter().enumerate().collect();
    if rows.len() > max_rows {
        let p99 = |row: &Row<'_>| row.p99_seconds.unwrap_or(f64::INFINITY);
        order.sort_by(|(_, a), (_, b)| {
            b.failed
                .total_cmp(&a.failed)
                .then(p99(b).total_cmp(&p99(a)))
                .then(b.offset_seconds.total_cmp(&a.offset_seconds))
        });
        order.truncate(max_rows);
        order.sort_by_key(|(index, _)| *index);
    }
    order.into_iter().map(|(_, row)| row).collect()
}
