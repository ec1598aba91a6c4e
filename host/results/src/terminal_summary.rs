//! The summary that is printed in the terminal at the end of a run.
//!
//! The result comes first, then the main metrics, then the details, on at most two screens. The report has the complete
//! data.
//!
//! Names and texts from plugins, servers and report files are untrusted. They are always indented or printed after a
//! label, so that a metric called `threshold` cannot be mistaken for a threshold result.

mod loads;
mod overview;
mod runners;
mod server_metrics;

pub use server_metrics::BOUND_LABEL;

use std::collections::BTreeMap;

use kperf_report as report;
use kperf_text::{Amount, TextBuilder, time};

/// Printed before any metrics of a simulated server.
pub const SIMULATOR_NOTICE: &str =
    "target         simulator (not representative of a real cluster)";
/// Maximum number of lines in the summary: two screens.
const MAX_LINES: usize = 80;
const MAX_METRICS: usize = 12;
const MAX_METRICS_PER_NAME: usize = 4;
const MAX_DISTRIBUTIONS: usize = 16;
const MAX_DISTRIBUTION_TABLES: usize = 3;

/// A function that writes one block of the summary, or nothing.
type WriteBlock = fn(&report::Report, &mut TextBuilder);

/// Renders the summary. Lines have at most about 100 columns, unless they contain long names.
pub fn render(report: &report::Report) -> String {
    let blocks: [(&str, WriteBlock); 8] = [
        ("", write_target),
        ("", overview::write),
        ("loads", loads::write_loads),
        ("latency distributions", write_distributions),
        ("bulk operations", loads::write_bulks),
        ("metrics", write_metrics),
        ("runners", runners::write),
        ("server metrics", server_metrics::write),
    ];
    let (mut text, mut omitted) = (String::new(), Vec::new());
    for (name, write) in blocks {
        let mut page = TextBuilder::default();
        write(report, &mut page);
        let block = page.into_text();
        if text.lines().count() + block.lines().count() <= MAX_LINES || text.is_empty() {
            text.push_str(&block);
        } else {
            omitted.push(name);
        }
    }
    if !omitted.is_empty() {
        let mut page = TextBuilder::default();
        writeln!(
            page,
            "not shown      {}; see the report (--output json=FILE)",
            omitted.join(", ")
        );
        text.push_str(&page.into_text());
    }
    text
}

fn write_target(report: &report::Report, out: &mut TextBuilder) {
    if report.is_simulated() {
        writeln!(out, "{SIMULATOR_NOTICE}");
    }
}

/// Writes the number of rows that are not shown, if there are any.
fn write_omitted(rows: usize, shown: usize, label: &str, out: &mut TextBuilder) {
    if let Some(omitted @ 1..) = rows.checked_sub(shown) {
        writeln!(out, "  {label} not shown: {omitted} (see the report)");
    }
}

/// Writes one table for each set of labels.
fn write_distributions(report: &report::Report, out: &mut TextBuilder) {
    // Skip empty distributions, and distributions that cover only a subset of the objects.
    let distributions: Vec<&report::Distribution> = report
        .distributions
        .iter()
        .filter(|distribution| distribution.times.count + distribution.missing > 0)
        .filter(|distribution| !is_subset(&distribution.labels))
        .collect();
    let rows = distributions.len();
    let distributions: Vec<&report::Distribution> =
        distributions.into_iter().take(MAX_DISTRIBUTIONS).collect();
    let mut groups: Vec<String> = Vec::new();
    for distribution in &distributions {
        let labels = format_labels(&distribution.labels);
        if !groups.contains(&labels) {
            groups.push(labels);
        }
    }
    // With many small tables, most lines would be table headers.
    if groups.len() > MAX_DISTRIBUTION_TABLES {
        return write_labelled(&distributions, rows, out);
    }
    let width = name_column_width(
        distributions
            .iter()
            .map(|distribution| distribution.name.as_str()),
    );
    for labels in groups {
        if !labels.is_empty() {
            writeln!(out, "{}", labels.trim_start());
        }
        write_distribution_header(width, out);
        for distribution in &distributions {
            if format_labels(&distribution.labels) == labels {
                write_distribution_row(&distribution.name, width, distribution, out);
            }
        }
        writeln!(out);
    }
    write_omitted(rows, MAX_DISTRIBUTIONS, "distributions", out);
}

/// Writes a single table, with the labels after each name.
fn write_labelled(distributions: &[&report::Distribution], rows: usize, out: &mut TextBuilder) {
    let names: Vec<String> = distributions
        .iter()
        .map(|distribution| {
            format!(
                "{}{}",
                distribution.name,
                format_labels(&distribution.labels)
            )
        })
        .collect();
    let width = name_column_width(names.iter().map(String::as_str));
    write_distribution_header(width, out);
    for (name, distribution) in names.iter().zip(distributions) {
        write_distribution_row(name, width, distribution, out);
    }
    write_omitted(rows, MAX_DISTRIBUTIONS, "distributions", out);
    writeln!(out);
}

fn write_distribution_header(width: usize, out: &mut TextBuilder) {
    writeln!(
        out,
        "{:<width$} {:>7} {:>8} {:>9} {:>9} {:>9} {:>9} {:>9}",
        "latency", "count", "missing", "min", "p50", "p90", "p99", "max"
    );
}

fn write_distribution_row(
    name: &str,
    width: usize,
    distribution: &report::Distribution,
    out: &mut TextBuilder,
) {
    writeln!(
        out,
        "{:<width$} {:>7} {:>8}{}",
        indented(name),
        distribution.times.count,
        distribution.missing,
        quantile_columns(&distribution.times, &[0.0, 0.5, 0.9, 0.99, 1.0])
    );
}

/// True if a distribution or metric covers only a subset of the objects.
fn is_subset(labels: &report::Labels) -> bool {
    labels.get("set").is_some_and(|set| !set.is_empty())
}

/// Writes the metrics that no other block shows, that is, all except those of loads, servers, runners and thresholds.
fn write_metrics(report: &report::Report, out: &mut TextBuilder) {
    let metrics: Vec<&report::Metric> = report
        .metrics
        .iter()
        .filter(|metric| {
            !matches!(
                metric.name.as_str(),
                "achieved_rate" | "received_rate" | "threshold"
            ) && !is_subset(&metric.labels)
                && !server_metrics::is_server_metric(metric)
                && !runners::is_runner_metric(metric)
        })
        .collect();
    let mut count_by_name: BTreeMap<&str, usize> = BTreeMap::new();
    let shown: Vec<&&report::Metric> = metrics
        .iter()
        .filter(|metric| {
            let count = count_by_name.entry(&metric.name).or_default();
            *count += 1;
            *count <= MAX_METRICS_PER_NAME
        })
        .take(MAX_METRICS)
        .collect();
    if shown.is_empty() {
        return;
    }
    writeln!(out, "metrics");
    for metric in &shown {
        writeln!(
            out,
            "{:<14} {}{}",
            indented(&metric.name),
            Amount::new(metric.value, &metric.unit),
            format_labels(&metric.labels)
        );
    }
    write_omitted(metrics.len(), shown.len(), "metrics", out);
    writeln!(out);
}

/// Indents an untrusted name at the start of a line, so that it cannot be mistaken for a heading.
fn indented(name: &str) -> String {
    format!("  {name}")
}

/// Width of a column with indented names.
fn name_column_width<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    let widest = names.map(|name| name.chars().count() + 2).max();
    widest.unwrap_or(0).clamp(16, 42)
}

/// Formats labels as ` {a=b, c=d}`; empty if there are none.
pub(crate) fn format_labels(labels: &report::Labels) -> String {
    let labels: Vec<String> = labels
        .iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(name, text)| format!("{name}={text}"))
        .collect();
    if labels.is_empty() {
        String::new()
    } else {
        format!(" {{{}}}", labels.join(", "))
    }
}

/// Formats a value whose label already implies the unit. The unit is shown only if it is scaled, as in `12ms`.
pub fn format_value(value: f64, unit: &str) -> String {
    format_amount(Amount::new(value, unit), unit)
}

fn format_amount(amount: Amount, unit: &str) -> String {
    if amount.unit == unit {
        amount.digits
    } else {
        amount.to_string()
    }
}

fn format_number(value: f64) -> String {
    format_value(value, "")
}

/// Formats one column for each quantile.
fn quantile_columns(histogram: &report::Histogram, quantiles: &[f64]) -> String {
    let column = |q: &f64| {
        let text = histogram
            .quantile_ns(*q)
            .map_or_else(|| "-".to_owned(), time);
        format!(" {text:>9}")
    };
    quantiles.iter().map(column).collect()
}

#[cfg(test)]
mod tests;
