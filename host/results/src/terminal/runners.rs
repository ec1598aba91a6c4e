//! Renders the runners of a merged report: one row per runner, and the start skew.

use kperf_report as report;
use kperf_text::{Page, seconds};

use crate::merge::line;

/// Maximum number of rows to show; the report has more.
const SHOWN: usize = 20;

#[derive(Default)]
struct Line<'a> {
    runner: &'a str,
    sent: f64,
    failed: f64,
    rate: f64,
    p99_seconds: Option<f64>,
    offset_seconds: f64,
}

/// True if a metric is shown in the runner table or its title.
pub(super) fn is_line(metric: &report::Metric) -> bool {
    metric.name.starts_with("runner_")
        || matches!(
            metric.name.as_str(),
            "runners" | "start_skew" | "longest_runner"
        )
}

/// Writes nothing if the report was not merged.
pub(super) fn write(report: &report::Report, out: &mut Page) {
    let Some(runners) = report.metric("runners") else {
        return;
    };
    let mut head = kperf_text::count(format!("{runners:.0}"), "runner");
    if let Some(skew) = report.metric("start_skew") {
        head.push_str(&format!(", start skew {}", seconds(skew)));
    }
    if let Some(longest) = report.metric("longest_runner") {
        head.push_str(&format!(", slowest runner {}", seconds(longest)));
    }
    writeln!(out, "{head}");
    let lines = lines(&report.metrics);
    let shown = shown(&lines);
    let width = shown.iter().map(|line| line.runner.chars().count()).max();
    let width = width.unwrap_or(0).clamp(8, 40);
    if !shown.is_empty() {
        writeln!(
            out,
            "  {:<width$} {:>9} {:>7} {:>10} {:>9} {:>9}",
            "runner", "sent", "failed", "req/s", "p99", "start"
        );
    }
    for line in &shown {
        let p99 = line.p99_seconds.map_or_else(|| "-".to_owned(), seconds);
        writeln!(
            out,
            "  {:<width$} {:>9.0} {:>7.0} {:>10.1} {p99:>9} {:>9}",
            line.runner,
            line.sent,
            line.failed,
            line.rate,
            format!("+{}", seconds(line.offset_seconds)),
        );
    }
    let more = runners - shown.len() as f64;
    if !shown.is_empty() && more > 0.0 {
        writeln!(
            out,
            "  and {more:.0} more; the runners above have the most failures, highest p99 or latest start"
        );
    }
    writeln!(out);
}

/// Builds the rows, in the order of the metrics.
fn lines(metrics: &[report::Metric]) -> Vec<Line<'_>> {
    let mut lines: Vec<Line<'_>> = Vec::new();
    for metric in metrics.iter().filter(|metric| is_line(metric)) {
        let Some(runner) = metric.labels.get("runner") else {
            continue;
        };
        // The metrics of one runner are contiguous, so a new name starts a new row.
        if lines.last().is_none_or(|line| line.runner != runner) {
            lines.push(Line {
                runner,
                ..Line::default()
            });
        }
        let Some(line) = lines.last_mut() else {
            continue;
        };
        match metric.name.as_str() {
            line::SENT => line.sent = metric.value,
            line::FAILED => line.failed = metric.value,
            line::ACHIEVED_RATE => line.rate = metric.value,
            line::P99 => line.p99_seconds = Some(metric.value),
            line::START_OFFSET => line.offset_seconds = metric.value,
            _ => {}
        }
    }
    lines
}

/// Selects the rows to show, preferring those with the most severe problems. Preserves their order.
fn shown<'a, 'b>(lines: &'b [Line<'a>]) -> Vec<&'b Line<'a>> {
    let mut order: Vec<(usize, &Line<'_>)> = lines.iter().enumerate().collect();
    if lines.len() > SHOWN {
        let p99 = |line: &Line<'_>| line.p99_seconds.unwrap_or(f64::INFINITY);
        order.sort_by(|(_, one), (_, other)| {
            other
                .failed
                .total_cmp(&one.failed)
                .then(p99(other).total_cmp(&p99(one)))
                .then(other.offset_seconds.total_cmp(&one.offset_seconds))
        });
        order.truncate(SHOWN);
        order.sort_by_key(|(at, _)| *at);
    }
    order.into_iter().map(|(_, line)| line).collect()
}
