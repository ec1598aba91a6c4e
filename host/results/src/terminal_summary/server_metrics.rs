//! Renders the server-side metrics, whose names start with `server_`.

use kperf_report as report;

use super::{format_number, format_value, indented, name_column_width};
use kperf_text::{TextBuilder, bytes, seconds};

/// Label of a quantile for which only a bound is known. Its value, `at-most` or `above`, qualifies the metric's value.
pub const BOUND_LABEL: &str = "bound";

/// Maximum number of request types to show; the report has all of them.
const MAX_REQUESTS: usize = 12;
/// Maximum number of rows in each other section.
const MAX_ROWS: usize = 3;

/// True for a server-side metric.
pub(super) fn is_server_metric(metric: &report::Metric) -> bool {
    metric.name.starts_with("server_")
}

fn label<'a>(metric: &'a report::Metric, key: &str) -> &'a str {
    metric.label(key).unwrap_or_default()
}

fn has_labels(metric: &report::Metric, labels: &[(&str, &str)]) -> bool {
    labels
        .iter()
        .all(|(key, value)| label(metric, key) == *value)
}

/// Looks metrics up by name and labels.
struct Metrics<'a>(&'a [report::Metric]);

impl<'a> Metrics<'a> {
    fn named(&self, name: &'a str) -> impl Iterator<Item = &'a report::Metric> {
        self.0.iter().filter(move |metric| metric.name == name)
    }

    fn find(&self, name: &'a str, labels: &[(&str, &str)]) -> Option<&'a report::Metric> {
        self.named(name).find(|metric| has_labels(metric, labels))
    }

    fn value(&self, name: &'a str, labels: &[(&str, &str)]) -> Option<f64> {
        self.find(name, labels).map(|metric| metric.value)
    }

    fn latency_columns(&self, name: &'a str, labels: &[(&str, &str)]) -> String {
        let column = |q| {
            let labels = [labels, &[("quantile", q)]].concat();
            let text = self
                .find(name, &labels)
                .map_or_else(|| "-".to_owned(), format_quantile);
            format!(" {text:>9}")
        };
        ["0.5", "0.9", "0.99"].map(column).concat()
    }
}

/// Formats a quantile, or its bound if the server's histogram is too coarse for a value.
fn format_quantile(metric: &report::Metric) -> String {
    let sign = match label(metric, BOUND_LABEL) {
        "at-most" => "≤ ",
        "above" => "> ",
        _ => "",
    };
    format!("{sign}{}", seconds(metric.value))
}

fn format_bytes(value: f64) -> String {
    bytes(value.max(0.0) as u64)
}

pub(super) fn write(report: &report::Report, out: &mut TextBuilder) {
    let metrics = Metrics(&report.metrics);
    let instances: Vec<&str> = metrics
        .named("server_observed_time")
        .map(|metric| label(metric, "instance"))
        .collect();
    if instances.is_empty() {
        return;
    }
    let width = name_column_width(instances.iter().copied());
    writeln!(
        out,
        "{:<width$} {:>6} {:>9} {:>6} {:>21} {:>9} {:>9}",
        "API server", "cores", "CPU time", "used", "memory", "requests", "duration"
    );
    for instance in &instances {
        let selector = [("instance", *instance)];
        let cell = |name, format: fn(f64) -> String| {
            metrics
                .value(name, &selector)
                .map_or_else(|| "-".to_owned(), format)
        };
        let memory = |when| {
            let labels = [("instance", *instance), ("when", when)];
            metrics.value("server_memory", &labels).map(format_bytes)
        };
        let memory = match (memory("before"), memory("after")) {
            (Some(before), Some(after)) => format!("{before} to {after}"),
            (before, after) => before.or(after).unwrap_or_else(|| "-".to_owned()),
        };
        writeln!(
            out,
            "{:<width$} {:>6} {:>9} {:>6} {memory:>21} {:>9} {:>9}",
            indented(instance),
            cell("server_cores", format_number),
            cell("server_cpu", seconds),
            cell("server_cores_used", |used| format!("{used:.2}")),
            cell("server_answered", format_number),
            cell("server_observed_time", seconds),
        );
    }
    write_requests(&metrics, out);
    for rejected in metrics.named("server_rejected") {
        writeln!(
            out,
            "  APF rejected {} in flow schema {}, priority level {}: {}",
            format_number(rejected.value),
            label(rejected, "flow_schema"),
            label(rejected, "priority_level"),
            label(rejected, "reason"),
        );
    }
    write_queue_waits(&metrics, out);
    write_priority_levels(&metrics, out);
    write_webhooks(&metrics, out);
    write_etcd(&metrics, out);
    writeln!(out);
}

fn write_requests(metrics: &Metrics<'_>, out: &mut TextBuilder) {
    let rows: Vec<&report::Metric> = metrics.named("server_requests").collect();
    if rows.is_empty() {
        return;
    }
    writeln!(
        out,
        "  {:>9} {:>7} {:>9} {:>9} {:>9}  server-side, interpolated from histograms",
        "requests", "failed", "p50", "p90", "p99"
    );
    for row in rows.iter().take(MAX_REQUESTS) {
        let labels = [
            ("verb", label(row, "verb")),
            ("resource", label(row, "resource")),
        ];
        let failed: f64 = metrics
            .named("server_requests_failed")
            .filter(|metric| has_labels(metric, &labels))
            // Start at 0.0, because an empty `f64` sum is -0.0 in Rust.
            .fold(0.0, |sum, metric| sum + metric.value);
        writeln!(
            out,
            "  {:>9} {:>7}{}  {} {}",
            format_number(row.value),
            format_number(failed),
            metrics.latency_columns("server_latency", &labels),
            labels[0].1,
            labels[1].1,
        );
    }
    super::write_omitted(rows.len(), MAX_REQUESTS, "request types", out);
}

/// Writes long waits in the API Priority and Fairness (APF) queues. Short waits are omitted, because every request
/// passes through a queue.
fn write_queue_waits(metrics: &Metrics<'_>, out: &mut TextBuilder) {
    const MIN_WAIT_SECONDS: f64 = 0.005;
    let waits = metrics
        .named("server_queue_wait")
        .filter(|metric| label(metric, "quantile") == "0.99" && metric.value >= MIN_WAIT_SECONDS)
        .filter(|metric| label(metric, BOUND_LABEL) != "at-most");
    for wait in waits {
        writeln!(
            out,
            "  APF wait     p99 {} in the queues of priority level {}{}",
            format_quantile(wait),
            label(wait, "priority_level"),
            if label(wait, "executed") == "true" {
                ""
            } else {
                " (requests that were not executed)"
            },
        );
    }
}

/// Writes the priority levels with a high average seat utilisation during the run.
fn write_priority_levels(metrics: &Metrics<'_>, out: &mut TextBuilder) {
    const MIN_UTILISATION: f64 = 0.1;
    let busy = metrics.named("server_seats_used");
    let mut busy: Vec<_> = busy.filter(|used| used.value >= MIN_UTILISATION).collect();
    busy.sort_by(|a, b| b.value.total_cmp(&a.value));
    for used in busy.into_iter().take(MAX_ROWS) {
        let level = label(used, "priority_level");
        let selector = [("priority_level", level)];
        let cell = |name| {
            let value = metrics.value(name, &selector);
            value.map_or_else(|| "?".to_owned(), format_number)
        };
        writeln!(
            out,
            "  APF seats    {} of {} in use at priority level {level}, queue length {}",
            format_value(used.value, "ratio"),
            cell("server_seats"),
            cell("server_queue_length"),
        );
    }
}

fn write_webhooks(metrics: &Metrics<'_>, out: &mut TextBuilder) {
    for time in metrics.named("server_webhook_time").take(MAX_ROWS) {
        let selector = [
            ("webhook", label(time, "webhook")),
            ("type", label(time, "type")),
        ];
        let calls = metrics.value("server_webhook_calls", &selector);
        let p99 = [&selector[..], &[("quantile", "0.99")]].concat();
        let p99 = metrics.find("server_webhook_latency", &p99);
        writeln!(
            out,
            "  webhook      {} total for {} to {}, p99 {}",
            seconds(time.value),
            kperf_text::count(format_number(calls.unwrap_or(0.0)), "call"),
            selector[0].1,
            p99.map_or_else(|| "-".to_owned(), format_quantile),
        );
    }
}

/// Writes etcd request latencies, the database size, and the watches that the server terminated.
fn write_etcd(metrics: &Metrics<'_>, out: &mut TextBuilder) {
    let rows: Vec<&report::Metric> = metrics.named("server_etcd_requests").collect();
    for row in rows.iter().take(MAX_ROWS) {
        let labels = [
            ("operation", label(row, "operation")),
            ("type", label(row, "type")),
        ];
        writeln!(
            out,
            "  {:>9}        {}  etcd {} {}",
            format_number(row.value),
            metrics.latency_columns("server_etcd_latency", &labels),
            labels[0].1,
            labels[1].1,
        );
    }
    if let Some(size) = metrics.value("server_storage_size", &[]) {
        writeln!(
            out,
            "  storage      {} (etcd database size)",
            format_bytes(size)
        );
    }
    for terminated in metrics.named("server_terminated_watchers").take(MAX_ROWS) {
        writeln!(
            out,
            "  watches      {} terminated on {}: the client was too slow",
            format_number(terminated.value),
            label(terminated, "resource"),
        );
    }
}
