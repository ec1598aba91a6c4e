//! The summary that is printed in the terminal at the end of a run.
//!
//! The result comes first, then the main metrics, then the details, on at most two screens. The report has the complete
//! data.
//!
//! Names and texts from plugins, servers and report files are untrusted. They are always indented or printed after a
//! label, so that a metric called `threshold` cannot be mistaken for a threshold result.

mod answer;
mod loads;
mod runners;
mod server;

pub use server::BOUND;

use std::collections::BTreeMap;

use kperf_report as report;
use kperf_text::{Amount, Page, time};

/// Printed before any metrics of a simulated server.
pub const SIMULATED: &str = "target         simulator (not representative of a real cluster)";
/// Maximum number of lines in the summary: two screens.
const MAX_LINES: usize = 80;
const MAX_METRICS: usize = 12;
const MAX_METRICS_OF_NAME: usize = 4;
const MAX_DISTRIBUTIONS: usize = 16;
const MAX_TABLES_OF_DISTRIBUTIONS: usize = 3;

/// A function that writes one block of the summary, or nothing.
type Write = fn(&report::Report, &mut Page);

/// Renders the summary. Lines have at most about 100 columns, unless they contain long names.
pub fn render(report: &report::Report) -> String {
    let blocks: [(&str, Write); 8] = [
        ("", write_target),
        ("", answer::write),
        ("loads", loads::write_loads),
        ("latency distributions", write_distributions),
        ("bulk operations", loads::write_bulks),
        ("metrics", write_metrics),
        ("runners", runners::write),
        ("server metrics", server::write),
    ];
    let (mut text, mut left_out) = (String::new(), Vec::new());
    for (name, write) in blocks {
        let mut page = Page::default();
        write(report, &mut page);
        let block = page.into_text();
        if text.lines().count() + block.lines().count() <= MAX_LINES || text.is_empty() {
            text.push_str(&block);
        } else {
            left_out.push(name);
        }
    }
    if !left_out.is_empty() {
        let mut page = Page::default();
        writeln!(
            page,
            "not shown      {}; see the report (--output json=FILE)",
            left_out.join(", ")
        );
        text.push_str(&page.into_text());
    }
    text
}

fn write_target(report: &report::Report, out: &mut Page) {
    if report.is_simulated() {
        writeln!(out, "{SIMULATED}");
    }
}

/// Writes the number of rows that are not shown, if there are any.
fn write_more(rows: usize, shown: usize, what: &str, out: &mut Page) {
    if let Some(more @ 1..) = rows.checked_sub(shown) {
        writeln!(out, "  {what} not shown: {more} (see the report)");
    }
}

/// Writes one table for each set of labels.
fn write_distributions(report: &report::Report, out: &mut Page) {
    // Skip empty distributions, and distributions that cover only a subset of the objects.
    let all: Vec<&report::Distribution> = report
        .distributions
        .iter()
        .filter(|distribution| distribution.times.count + distribution.missing > 0)
        .filter(|distribution| !is_of_set(&distribution.labels))
        .collect();
    let rows = all.len();
    let all: Vec<&report::Distribution> = all.into_iter().take(MAX_DISTRIBUTIONS).collect();
    let mut groups: Vec<String> = Vec::new();
    for distribution in &all {
        let labels = in_brackets(&distribution.labels);
        if !groups.contains(&labels) {
            groups.push(labels);
        }
    }
    // With many small tables, most lines would be table headers.
    if groups.len() > MAX_TABLES_OF_DISTRIBUTIONS {
        return write_labelled(&all, rows, out);
    }
    let width = width(all.iter().map(|distribution| distribution.name.as_str()));
    for labels in groups {
        if !labels.is_empty() {
            writeln!(out, "{}", labels.trim_start());
        }
        write_times_head(width, out);
        for distribution in &all {
            if in_brackets(&distribution.labels) == labels {
                write_times(&distribution.name, width, distribution, out);
            }
        }
        writeln!(out);
    }
    write_more(rows, MAX_DISTRIBUTIONS, "distributions", out);
}

/// Writes a single table, with the labels after each name.
fn write_labelled(all: &[&report::Distribution], rows: usize, out: &mut Page) {
    let names: Vec<String> = all
        .iter()
        .map(|one| format!("{}{}", one.name, in_brackets(&one.labels)))
        .collect();
    let width = width(names.iter().map(String::as_str));
    write_times_head(width, out);
    for (name, distribution) in names.iter().zip(all) {
        write_times(name, width, distribution, out);
    }
    write_more(rows, MAX_DISTRIBUTIONS, "distributions", out);
    writeln!(out);
}

fn write_times_head(width: usize, out: &mut Page) {
    writeln!(
        out,
        "{:<width$} {:>7} {:>8} {:>9} {:>9} {:>9} {:>9} {:>9}",
        "latency", "count", "missing", "min", "p50", "p90", "p99", "max"
    );
}

fn write_times(name: &str, width: usize, of: &report::Distribution, out: &mut Page) {
    writeln!(
        out,
        "{:<width$} {:>7} {:>8}{}",
        indented(name),
        of.times.count,
        of.missing,
        quantiles(&of.times, &[0.0, 0.5, 0.9, 0.99, 1.0])
    );
}

/// True if a distribution or metric covers only a subset of the objects.
fn is_of_set(labels: &report::Labels) -> bool {
    labels.get("set").is_some_and(|set| !set.is_empty())
}

/// Writes the metrics that no other block shows, that is, all except those of loads, servers, runners and thresholds.
fn write_metrics(report: &report::Report, out: &mut Page) {
    let all: Vec<&report::Metric> = report
        .metrics
        .iter()
        .filter(|metric| {
            !matches!(
                metric.name.as_str(),
                "achieved_rate" | "received_rate" | "threshold"
            ) && !is_of_set(&metric.labels)
                && !server::is_server(metric)
                && !runners::is_line(metric)
        })
        .collect();
    let mut of_name: BTreeMap<&str, usize> = BTreeMap::new();
    let shown = all.iter().filter(|metric| {
        let shown = of_name.entry(&metric.name).or_default();
        *shown += 1;
        *shown <= MAX_METRICS_OF_NAME
    });
    let shown: Vec<&&report::Metric> = shown.take(MAX_METRICS).collect();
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
            in_brackets(&metric.labels)
        );
    }
    write_more(all.len(), shown.len(), "metrics", out);
    writeln!(out);
}

/// Indents an untrusted name at the start of a line, so that it cannot be mistaken for a heading.
fn indented(name: &str) -> String {
    format!("  {name}")
}

/// Width of a column with indented names.
fn width<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    let widest = names.map(|name| name.chars().count() + 2).max();
    widest.unwrap_or(0).clamp(16, 42)
}

/// Formats labels as ` {a=b, c=d}`; empty if there are none.
pub(crate) fn in_brackets(labels: &report::Labels) -> String {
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
pub fn in_unit(value: f64, unit: &str) -> String {
    with_prefix(Amount::new(value, unit), unit)
}

fn with_prefix(amount: Amount, unit: &str) -> String {
    if amount.unit == unit {
        amount.digits
    } else {
        amount.to_string()
    }
}

fn number(value: f64) -> String {
    in_unit(value, "")
}

/// Formats one column for each quantile.
fn quantiles(histogram: &report::Histogram, wanted: &[f64]) -> String {
    let column = |q: &f64| {
        let shown = histogram
            .quantile_ns(*q)
            .map_or_else(|| "-".to_owned(), time);
        format!(" {shown:>9}")
    };
    wanted.iter().map(column).collect()
}

#[cfg(test)]
mod tests;
