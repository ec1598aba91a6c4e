//! Defines the exported metrics and their names.
//!
//! Input: the totals and, at the end of the run, the report. Output: metric families with the prefix `kperf_`, in base
//! units.
//!
//! Family names are unique regardless of the names that plugins choose. Counters end in `_total`. Names that are not
//! known in advance get the prefix `kperf_phase_` or `kperf_run_` and never end in a suffix that Prometheus reserves.
//! Labels from the report get the prefix `label_`. Histograms and summaries have different names, because the
//! Pushgateway rejects a name that any group, however old, uses with another type.

use kperf_sdk::Failure;
use kperf_sdk::report::{self, LoadGeneratorStatus, Severity};
use run_result::{ThresholdRow, ThresholdStatus};

use crate::{
    config::{Config, LatencyType},
    cumulative_totals::{PhaseTotals, SeriesTotals, Totals},
    exposition::{Exposition, Labels, sanitise_name},
    latency_histogram::{Latency, seconds},
};

pub(crate) fn in_progress(run_id: &str, totals: &Totals, config: &Config) -> Exposition {
    let mut exposition = Exposition::default();
    exposition.grouping = config.grouping.keys().cloned().collect();
    add_run_state(&mut exposition, true);
    let info = exporter_labels(&exposition, &[("run_id", run_id)]);
    exposition.gauge("kperf_run_info", RUN_INFO_HELP, info, 1.0);
    add_phase_metrics(&mut exposition, totals, config.latency);
    exposition
}

pub(crate) fn finished(
    report: &report::Report,
    totals: &Totals,
    config: &Config,
    bounds: &[f64],
) -> Result<Exposition, Failure> {
    let latency_type = config.latency;
    let mut exposition = Exposition::default();
    exposition.grouping = config.grouping.keys().cloned().collect();
    // A user may override the `benchmark` label for all benchmarks of a group.
    exposition.grouping.remove("benchmark");
    add_run_state(&mut exposition, false);
    add_run_metrics(&mut exposition, report);
    add_phase_metrics(&mut exposition, totals, latency_type);
    for distribution in &report.distributions {
        add_object_latency(&mut exposition, distribution, latency_type, bounds)?;
    }
    // Of several thresholds with the same name, the worst comes last and sets the gauge.
    for row in ThresholdRow::by_status(report).iter().rev() {
        add_threshold(&mut exposition, row);
    }
    Ok(exposition)
}

/// Adds a latency distribution over objects. Like series, all distributions share one family and have their name as a
/// label.
fn add_object_latency(
    exposition: &mut Exposition,
    distribution: &report::Distribution,
    latency_type: LatencyType,
    bounds: &[f64],
) -> Result<(), Failure> {
    let labels = Labels::new().with("distribution", &distribution.name);
    let labels = with_report_labels(labels, &distribution.labels);
    exposition.gauge(
        "kperf_objects_missing",
        "Objects without a latency sample because they did not reach the measured state.",
        labels.clone(),
        distribution.missing as f64,
    );
    let latency = Latency::from_histogram(&distribution.times, bounds)?;
    let help =
        "Latency of Kubernetes objects, such as pod startup, by measurement (label distribution)";
    add_latency(exposition, "object", help, labels, &latency, latency_type);
    Ok(())
}

fn add_threshold(exposition: &mut Exposition, row: &ThresholdRow<'_>) {
    let labels = Labels::new().with("threshold", &row.name);
    // The thresholds of a benchmark's own file have only a status.
    let has_passed = row
        .threshold
        .map_or(row.status == ThresholdStatus::Passed, |threshold| {
            threshold.passed
        });
    exposition.gauge(
        "kperf_threshold_passed",
        "Whether the threshold passed (1) or not (0).",
        labels.clone(),
        f64::from(has_passed),
    );
    let Some(threshold) = row.threshold else {
        return;
    };
    let labels = labels.with("unit", &threshold.unit);
    let help = "Configured value of the threshold, in the unit given by the unit label.";
    let limit = threshold.limit;
    exposition.gauge("kperf_threshold_limit", help, labels.clone(), limit);
    if let Some(measured) = threshold.measured {
        let help = "Measured value that the threshold was evaluated on, in the unit given by the unit label.";
        exposition.gauge("kperf_threshold_measured", help, labels, measured);
    }
}

const RUN_INFO_HELP: &str = "Information about the run; always 1.";

fn add_run_state(exposition: &mut Exposition, in_progress: bool) {
    let help = "Whether the run was in progress at the time of the push (1) or not (0).";
    exposition.gauge(
        "kperf_run_in_progress",
        help,
        Labels::new(),
        if in_progress { 1.0 } else { 0.0 },
    );
}

fn add_run_metrics(exposition: &mut Exposition, report: &report::Report) {
    let info = exporter_labels(
        exposition,
        &[
            ("run_id", &report.run_id),
            ("host_version", &report.host_version),
            ("server", &report.server),
            ("description", &report.description),
            ("ended", &report.ended),
        ],
    );
    let info = with_report_labels(info, &report.labels);
    exposition.gauge("kperf_run_info", RUN_INFO_HELP, info, 1.0);
    for plugin in &report.plugins {
        let labels = exporter_labels(
            exposition,
            &[
                ("name", &plugin.name),
                ("version", &plugin.version),
                ("world", &plugin.world),
                ("sha256", &plugin.sha256),
            ],
        );
        let help = "Information about a plugin used in the run; always 1.";
        exposition.gauge("kperf_run_plugin_info", help, labels, 1.0);
    }

    let help = "Result of the run, as in the report; always 1. Only `passed` and `measured` (no thresholds) are successes.";
    let labels = exporter_labels(exposition, &[("outcome", &report.answer.outcome)]);
    exposition.gauge("kperf_run_result_info", help, labels, 1.0);

    let help = "Load generator status (certified = ok, suspect = degraded, invalid = saturated): 1 for the current status, otherwise 0.";
    let statuses = LoadGeneratorStatus::ALL
        .iter()
        .map(|status| status.as_str());
    for verdict in statuses.chain([report.verdict.as_str()]) {
        let value = if verdict == report.verdict { 1.0 } else { 0.0 };
        exposition.gauge(
            "kperf_run_verdict",
            help,
            Labels::new().with("verdict", verdict),
            value,
        );
    }
    let help = "Number of findings by severity; see the report for their messages.";
    for &severity in Severity::ALL {
        let count = report
            .findings
            .iter()
            .filter(|finding| finding.severity() == Some(severity))
            .count();
        exposition.gauge(
            "kperf_run_findings",
            help,
            Labels::new().with("severity", severity.as_str()),
            count as f64,
        );
    }
    let started = report.start_unix_us as f64 / 1e6;
    exposition.gauge(
        "kperf_run_start_timestamp_seconds",
        "Start time of the run in seconds since the Unix epoch.",
        Labels::new(),
        started,
    );
    let duration = seconds(report.length_ns);
    exposition.gauge(
        "kperf_run_duration_seconds",
        "Duration of the run in seconds.",
        Labels::new(),
        duration,
    );
    for metric in &report.metrics {
        add_report_metric(exposition, "kperf_run", Labels::new(), metric);
    }
}

fn add_phase_metrics(exposition: &mut Exposition, totals: &Totals, latency_type: LatencyType) {
    for (name, phase) in totals {
        let labels = Labels::new().with("phase", name);
        let help = "Duration of the phase in seconds, or its elapsed time if it is still running.";
        exposition.gauge(
            "kperf_phase_duration_seconds",
            help,
            labels.clone(),
            seconds(phase.length_ns),
        );
        add_phase_counters(exposition, &labels, phase);
        for metric in &phase.metrics {
            add_report_metric(exposition, "kperf_phase", labels.clone(), metric);
        }
        for (name, series) in &phase.series {
            let labels = labels.clone().with("series", name);
            let labels = with_report_labels(labels, &series.labels);
            add_series_metrics(exposition, &labels, series, latency_type);
        }
    }
}

/// Adds a family per counter: `kperf_phase_late_total`, `kperf_phase_dropped_total`, …
fn add_phase_counters(exposition: &mut Exposition, labels: &Labels, phase: &PhaseTotals) {
    for (counter, value) in &phase.counters {
        let name = format!(
            "kperf_phase_{}_total",
            sanitise_name(counter).trim_end_matches("_total")
        );
        let help = format!("Phase counter `{counter}`.");
        exposition.counter(&name, &help, labels.clone(), *value);
    }
}

fn add_series_metrics(
    exposition: &mut Exposition,
    labels: &Labels,
    series: &SeriesTotals,
    latency_type: LatencyType,
) {
    let help = "Completed requests by result.";
    for (result, count) in [("success", series.succeeded), ("failure", series.failed)] {
        exposition.counter(
            "kperf_requests_total",
            help,
            labels.clone().with("result", result),
            count,
        );
    }
    for (class, count) in &series.errors {
        let labels = labels.clone().with("class", class);
        exposition.counter(
            "kperf_request_errors_total",
            "Failed requests by error class.",
            labels,
            *count,
        );
    }
    let help = "Response body bytes received.";
    exposition.counter(
        "kperf_received_bytes_total",
        help,
        labels.clone(),
        series.received_bytes,
    );
    for (event, count) in &series.counters {
        let labels = labels.clone().with("event", event);
        exposition.counter(
            "kperf_series_events_total",
            "Additional counters of a request type, named by the event label.",
            labels,
            *count,
        );
    }
    let latencies = [
        (
            "response",
            "Time from the scheduled send to the end of the response (for a watch, its headers); covers successes and timeouts",
            &series.response_time,
        ),
        (
            "service",
            "Time from the actual send to the end of the response (for a watch, its headers); covers successes and timeouts",
            &series.service_time,
        ),
    ];
    for (kind, help, latency) in latencies {
        add_latency(
            exposition,
            kind,
            help,
            labels.clone(),
            latency,
            latency_type,
        );
    }
}

fn add_latency(
    exposition: &mut Exposition,
    kind: &str,
    help: &str,
    labels: Labels,
    latency: &Latency,
    latency_type: LatencyType,
) {
    match latency_type {
        LatencyType::Histogram => {
            let name = format!("kperf_{kind}_time_seconds");
            exposition.histogram(&name, &format!("{help} (histogram)."), labels, latency);
        }
        LatencyType::Summary => {
            let name = format!("kperf_{kind}_time_summary_seconds");
            exposition.summary(&name, &format!("{help} (summary)."), labels, latency);
        }
    }
}

/// Labels of network benchmarks that are exported without a prefix, because dashboards for such tools query them by
/// name.
const NETWORK_LABELS: [&str; 13] = [
    "benchmark",
    "client_worker",
    "client_host",
    "client_zone",
    "server_worker",
    "server_host",
    "server_zone",
    "same_node",
    "placement",
    "traffic_path",
    "variant",
    "path",
    "class",
];

/// Returns the name of the report's network benchmark, if any. As part of the grouping key, the name prevents
/// benchmarks of the same job from replacing each other in the Pushgateway.
pub(crate) fn network_benchmark(report: &report::Report) -> Option<&str> {
    report
        .metrics
        .iter()
        .filter(|metric| metric.name.starts_with("network_"))
        .find_map(|metric| metric.labels.get("benchmark"))
        .map(String::as_str)
}

/// Builds labels defined by this exporter. A label that is also in the user's grouping key gets the prefix `label_`,
/// because the Pushgateway would overwrite its value.
fn exporter_labels(exposition: &Exposition, labels: &[(&str, &str)]) -> Labels {
    labels.iter().fold(Labels::new(), |labels, (name, value)| {
        if exposition.grouping.contains(*name) {
            labels.with_prefixed(name, value)
        } else {
            labels.with(name, value)
        }
    })
}

fn with_report_labels(labels: Labels, report_labels: &report::Labels) -> Labels {
    report_labels.iter().fold(labels, |labels, (name, value)| {
        labels.with_prefixed(name, value)
    })
}

/// Adds a metric whose name is not known in advance, as a gauge with its unit in the name.
fn add_report_metric(
    exposition: &mut Exposition,
    prefix: &str,
    labels: Labels,
    metric: &report::Metric,
) {
    let network_name = metric.name.strip_prefix("network_");
    let labels = metric.labels.iter().fold(labels, |labels, (name, value)| {
        let keeps_name =
            NETWORK_LABELS.contains(&name.as_str()) && !exposition.grouping.contains(name);
        if network_name.is_some() && keeps_name {
            labels.with_unprefixed(name, value)
        } else {
            labels.with_prefixed(name, value)
        }
    });
    let help = format!(
        "Metric `{}` in {}.",
        metric.name,
        if metric.unit.is_empty() {
            "units"
        } else {
            &metric.unit
        }
    );
    // The established names of network metrics already include the unit.
    let name = match network_name {
        Some(name) => gauge_name("kperf_network", name, ""),
        None => gauge_name(prefix, &metric.name, &metric.unit),
    };
    exposition.gauge(&name, &help, labels, metric.value);
}

fn gauge_name(prefix: &str, name: &str, unit: &str) -> String {
    let mut full = format!("{prefix}_{}", sanitise_name(name));
    let unit = sanitise_name(unit);
    if !unit.is_empty()
        && full
            .strip_suffix(&unit)
            .is_none_or(|stem| !stem.ends_with('_'))
    {
        full.push('_');
        full.push_str(&unit);
    }
    // Prometheus reserves these suffixes for other metric types.
    if ["_total", "_sum", "_count", "_bucket", "_info"]
        .iter()
        .any(|suffix| full.ends_with(suffix))
    {
        full.push_str("_value");
    }
    full
}

#[cfg(test)]
mod tests;
