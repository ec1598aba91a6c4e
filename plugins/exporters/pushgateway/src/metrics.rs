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
use kperf_sdk::report::{LoadGeneratorStatus, Severity};

use kperf_sdk::report;

use crate::{
    config::{Config, Shape},
    exposition::{Exposition, Labels, sanitised},
    latency::{Latency, seconds},
    totals::{PhaseTotals, SeriesTotals, Totals},
};

pub(crate) fn in_progress(run_id: &str, totals: &Totals, config: &Config) -> Exposition {
    let mut exposition = Exposition::default();
    exposition.grouping = config.grouping.keys().cloned().collect();
    run_state(&mut exposition, true);
    let info = own(&exposition, &[("run_id", run_id)]);
    exposition.gauge("kperf_run_info", RUN_INFO_HELP, info, 1.0);
    phases(&mut exposition, totals, config.latency);
    exposition
}

pub(crate) fn finished(
    whole: &report::Report,
    totals: &Totals,
    config: &Config,
    bounds: &[f64],
) -> Result<Exposition, Failure> {
    let shape = config.latency;
    let mut exposition = Exposition::default();
    exposition.grouping = config.grouping.keys().cloned().collect();
    // A user may override the `benchmark` label for all benchmarks of a group.
    exposition.grouping.remove("benchmark");
    run_state(&mut exposition, false);
    run(&mut exposition, whole);
    phases(&mut exposition, totals, shape);
    for one in &whole.distributions {
        object_times(&mut exposition, one, shape, bounds)?;
    }
    for one in &whole.thresholds {
        threshold(&mut exposition, one);
    }
    Ok(exposition)
}

/// Adds a latency distribution over objects. Like series, all distributions share one family and have their name as a
/// label.
fn object_times(
    exposition: &mut Exposition,
    one: &report::Distribution,
    shape: Shape,
    bounds: &[f64],
) -> Result<(), Failure> {
    let labels = Labels::new().with("distribution", &one.name);
    let labels = with_foreign(labels, &one.labels);
    exposition.gauge(
        "kperf_objects_missing",
        "Objects without a latency sample because they did not reach the measured state.",
        labels.clone(),
        one.missing as f64,
    );
    let latency = Latency::read(&one.times, bounds)?;
    let help = "Object latency by distribution";
    distribution(exposition, "object", help, labels, &latency, shape);
    Ok(())
}

fn threshold(exposition: &mut Exposition, one: &report::Threshold) {
    let labels = Labels::new().with("threshold", &one.expression);
    exposition.gauge(
        "kperf_threshold_passed",
        "Whether the threshold passed (1) or not (0).",
        labels.clone(),
        if one.passed { 1.0 } else { 0.0 },
    );
    let labels = labels.with("unit", &one.unit);
    let help = "Limit of the threshold, in the unit given by the unit label.";
    exposition.gauge("kperf_threshold_limit", help, labels.clone(), one.limit);
    if let Some(measured) = one.measured {
        let help = "Measured value that the threshold was evaluated on, in the unit given by the unit label.";
        exposition.gauge("kperf_threshold_measured", help, labels, measured);
    }
}

const RUN_INFO_HELP: &str = "Information about the run; always 1.";

fn run_state(exposition: &mut Exposition, in_progress: bool) {
    let help = "Whether the run was in progress at the time of the push (1) or not (0).";
    exposition.gauge(
        "kperf_run_in_progress",
        help,
        Labels::new(),
        if in_progress { 1.0 } else { 0.0 },
    );
}

fn run(exposition: &mut Exposition, whole: &report::Report) {
    let info = own(
        exposition,
        &[
            ("run_id", &whole.run_id),
            ("host_version", &whole.host_version),
            ("server", &whole.server),
            ("description", &whole.description),
            ("ended", &whole.ended),
        ],
    );
    let info = with_foreign(info, &whole.labels);
    exposition.gauge("kperf_run_info", RUN_INFO_HELP, info, 1.0);
    for plugin in &whole.plugins {
        let labels = own(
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

    let help = "Load generator status (certified = ok, suspect = degraded, invalid = saturated): 1 for the current status, otherwise 0.";
    let known = LoadGeneratorStatus::ALL
        .iter()
        .map(|status| status.as_str());
    for verdict in known.chain([whole.verdict.as_str()]) {
        let holds = if verdict == whole.verdict { 1.0 } else { 0.0 };
        exposition.gauge(
            "kperf_run_verdict",
            help,
            Labels::new().with("verdict", verdict),
            holds,
        );
    }
    let help = "Number of findings by severity; see the report for their messages.";
    for &severity in Severity::ALL {
        let found = whole
            .findings
            .iter()
            .filter(|finding| finding.severity() == Some(severity))
            .count();
        exposition.gauge(
            "kperf_run_findings",
            help,
            Labels::new().with("severity", severity.as_str()),
            found as f64,
        );
    }
    let started = whole.start_unix_us as f64 / 1e6;
    exposition.gauge(
        "kperf_run_start_timestamp_seconds",
        "Start time of the run in seconds since the Unix epoch.",
        Labels::new(),
        started,
    );
    let length = seconds(whole.length_ns);
    exposition.gauge(
        "kperf_run_duration_seconds",
        "Duration of the run in seconds.",
        Labels::new(),
        length,
    );
    for metric in &whole.metrics {
        measured(exposition, "kperf_run", Labels::new(), metric);
    }
}

fn phases(exposition: &mut Exposition, totals: &Totals, shape: Shape) {
    for (name, phase) in totals {
        let labels = Labels::new().with("phase", name);
        let help = "Duration of the phase in seconds, or its elapsed time if it is still running.";
        exposition.gauge(
            "kperf_phase_duration_seconds",
            help,
            labels.clone(),
            seconds(phase.length_ns),
        );
        phase_counters(exposition, &labels, phase);
        for metric in &phase.metrics {
            measured(exposition, "kperf_phase", labels.clone(), metric);
        }
        for (name, series) in &phase.series {
            let labels = labels.clone().with("series", name);
            let labels = with_foreign(labels, &series.labels);
            series_metrics(exposition, &labels, series, shape);
        }
    }
}

/// Adds a family per counter: `kperf_phase_late_total`, `kperf_phase_dropped_total`, …
fn phase_counters(exposition: &mut Exposition, labels: &Labels, phase: &PhaseTotals) {
    for (counter, value) in &phase.counters {
        let name = format!(
            "kperf_phase_{}_total",
            sanitised(counter).trim_end_matches("_total")
        );
        let help = format!("Phase counter `{counter}`.");
        exposition.counter(&name, &help, labels.clone(), *value);
    }
}

fn series_metrics(
    exposition: &mut Exposition,
    labels: &Labels,
    series: &SeriesTotals,
    shape: Shape,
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
            "Other series counters by event.",
            labels,
            *count,
        );
    }
    let times = [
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
    for (clock, help, latency) in times {
        distribution(exposition, clock, help, labels.clone(), latency, shape);
    }
}

fn distribution(
    exposition: &mut Exposition,
    clock: &str,
    help: &str,
    labels: Labels,
    latency: &Latency,
    shape: Shape,
) {
    match shape {
        Shape::Histogram => {
            let name = format!("kperf_{clock}_time_seconds");
            exposition.histogram(&name, &format!("{help} (histogram)."), labels, latency);
        }
        Shape::Summary => {
            let name = format!("kperf_{clock}_time_summary_seconds");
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
pub(crate) fn network_benchmark(whole: &report::Report) -> Option<&str> {
    whole
        .metrics
        .iter()
        .filter(|metric| metric.name.starts_with("network_"))
        .find_map(|metric| metric.labels.get("benchmark"))
        .map(String::as_str)
}

/// Builds labels defined by this exporter. A label that is also in the user's grouping key gets the prefix `label_`,
/// because the Pushgateway would overwrite its value.
fn own(exposition: &Exposition, labels: &[(&str, &str)]) -> Labels {
    labels.iter().fold(Labels::new(), |labels, (name, value)| {
        if exposition.grouping.contains(*name) {
            labels.with_foreign(name, value)
        } else {
            labels.with(name, value)
        }
    })
}

fn with_foreign(labels: Labels, from: &report::Labels) -> Labels {
    from.iter().fold(labels, |labels, (name, value)| {
        labels.with_foreign(name, value)
    })
}

/// Adds a metric whose name is not known in advance, as a gauge with its unit in the name.
fn measured(exposition: &mut Exposition, prefix: &str, labels: Labels, metric: &report::Metric) {
    let of_network = metric.name.strip_prefix("network_");
    let labels = metric.labels.iter().fold(labels, |labels, (name, value)| {
        let keeps_name =
            NETWORK_LABELS.contains(&name.as_str()) && !exposition.grouping.contains(name);
        if of_network.is_some() && keeps_name {
            labels.with_known(name, value)
        } else {
            labels.with_foreign(name, value)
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
    let name = match of_network {
        Some(name) => gauge_name("kperf_network", name, ""),
        None => gauge_name(prefix, &metric.name, &metric.unit),
    };
    exposition.gauge(&name, &help, labels, metric.value);
}

fn gauge_name(prefix: &str, name: &str, unit: &str) -> String {
    let mut full = format!("{prefix}_{}", sanitised(name));
    let unit = sanitised(unit);
    if !unit.is_empty()
        && full
            .strip_suffix(&unit)
            .is_none_or(|rest| !rest.ends_with('_'))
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
