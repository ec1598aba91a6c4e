//! Writes the tables that are built from a report's metrics: those of a search, an incident and a comparison, and the
//! metrics of any other benchmark.

use kperf_sdk::report::{Metric, Report, Series};
use run_result::{Breakdown, Impact, ThresholdStatus, workflow};

use crate::{
    conclusion::status_cell,
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline::{self, NO_VALUE},
    user_table,
};

pub(crate) const SEARCH_STEP: &str = "search_step";
pub(crate) const INCIDENT_SLOWDOWN: &str = "incident_slowdown";

/// Metrics that other sections show, or that exist for other exporters.
const HIDDEN_METRICS: [&str; 7] = [
    SEARCH_STEP,
    "achieved_rate",
    "received_rate",
    "request_throughput",
    "threshold",
    "latency_threshold",
    "case",
];
const HIDDEN_PREFIXES: [&str; 3] = ["server_", "network_", "incident_"];
/// The label with the name of the compared metric, which all metrics of a comparison have.
const COMPARED_METRIC: &str = "number";

fn named<'a>(report: &'a Report, name: &'a str) -> impl Iterator<Item = &'a Metric> {
    let metrics = report.metrics.iter();
    metrics.filter(move |metric| metric.name == name)
}

fn phase_requests<'a>(report: &'a Report, name: &str) -> Option<&'a Series> {
    let phase = report.phases.iter().find(|phase| phase.name == name)?;
    Some(&phase.overall)
}

fn response_time(requests: Option<&Series>, q: f64) -> String {
    requests.map_or_else(String::new, |requests| {
        inline::quantile(&requests.response_time, q)
    })
}

pub(crate) fn write_search_steps(report: &Report, document: &mut Document) {
    let rows: Vec<Row> = named(report, SEARCH_STEP)
        .map(|step| {
            let name = step.label("step").unwrap_or_default();
            let status = match step.label("result") {
                Some("pass") => ThresholdStatus::Passed,
                _ => ThresholdStatus::Failed,
            };
            let requests = phase_requests(report, name);
            vec![
                status_cell(status),
                inline::code(name),
                requests.map_or_else(String::new, |requests| inline::count(requests.sent)),
                requests.map_or_else(String::new, |requests| inline::count(requests.failed)),
                response_time(requests, 0.5),
                response_time(requests, 0.99),
                inline::message(step.label("reason").unwrap_or_default()),
            ]
        })
        .collect();
    let columns = [
        Text("Result"),
        Text("Step"),
        Number("Sent"),
        Number("Failed"),
        Number("p50"),
        Number("p99"),
        Text("Reason"),
    ];
    document.table("Search steps", &columns, &rows);
}

pub(crate) fn write_incident_impact(report: &Report, document: &mut Document) {
    let rows: Vec<Row> = named(report, INCIDENT_SLOWDOWN)
        .map(|slowdown| {
            let load = slowdown.label("load").unwrap_or_default();
            let recovery = named(report, "incident_recovery")
                .find(|metric| metric.label("load") == Some(load));
            vec![
                inline::code(load),
                if slowdown.value.is_finite() {
                    format!("{:.1}×", slowdown.value)
                } else {
                    "no responses".to_owned()
                },
                recovery.map_or_else(
                    || "not recovered".to_owned(),
                    |recovery| format!("{:.0} s", recovery.value),
                ),
            ]
        })
        .collect();
    let columns = [
        Text("Load"),
        Number("Slowdown of median latency"),
        Number("Recovery time"),
    ];
    document.table("Impact", &columns, &rows);
}

pub(crate) fn write_comparison(report: &Report, document: &mut Document) {
    // The metrics of a compared value are adjacent, and have the same labels.
    let rows: Vec<Row> = report
        .metrics
        .chunk_by(|metric, next| metric.labels == next.labels)
        .filter_map(|metrics| {
            let find = |name| metrics.iter().find(|metric| metric.name == name);
            let value = |name| {
                find(name).map_or_else(
                    || NO_VALUE.to_owned(),
                    |metric| inline::value(metric.value, &metric.unit),
                )
            };
            let percent = |name| match find(name)?.value * 100.0 {
                percent if percent.is_finite() => Some(format!("{percent:+.1}%")),
                _ => Some("∞".to_owned()),
            };
            let first = find("before").or(find("after"))?;
            let name = [first.label(COMPARED_METRIC)?, first.label("measure")?].join(" ")
                + first.label("bound").map_or("", |_| " (lower bound)");
            let interval = percent("change_low").zip(percent("change_high"));
            Some(vec![
                inline::code(&name),
                value("before"),
                value("after"),
                percent("change").unwrap_or_default(),
                interval.map_or_else(String::new, |(low, high)| format!("{low} to {high}")),
            ])
        })
        .collect();
    let columns = [
        Text("Metric"),
        Number("Before"),
        Number("After"),
        Number("Change"),
        Number("Confidence interval"),
    ];
    document.table("Comparison", &columns, &rows);
}

pub(crate) fn write_other_metrics(report: &Report, document: &mut Document) {
    let is_hidden = |metric: &Metric| {
        let has_prefix = |prefix: &&str| metric.name.starts_with(prefix);
        HIDDEN_METRICS.contains(&metric.name.as_str())
            || HIDDEN_PREFIXES.iter().any(has_prefix)
            || metric.label(COMPARED_METRIC).is_some()
            || Breakdown::covers(metric)
            || Impact::covers(metric)
            || workflow::covers(&metric.name)
            || user_table::covers(&metric.name)
    };
    let rows: Vec<Row> = report
        .metrics
        .iter()
        .filter(|metric| !is_hidden(metric))
        .map(|metric| {
            vec![
                inline::labelled(&metric.name, &metric.labels, &|_, _| true),
                inline::value(metric.value, &metric.unit),
            ]
        })
        .collect();
    document.folded_table("Metrics", &[Text("Metric"), Number("Value")], &rows);
}
