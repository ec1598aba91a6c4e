//! Writes the tables that are built from a report's metrics: those of a search, an incident and a comparison, and the
//! metrics of any other benchmark.

use kperf_sdk::report::{Metric, Report, Series};
use run_result::{
    Change, LoadImpact, Step, ThresholdStatus, comparison::format_row_change,
    metric_visibility::listed_metrics, names::metric,
};

use crate::{
    conclusion::status_cell,
    diagnosis_tables::value,
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline,
};

/// Metrics that other sections show, or that exist for other exporters.
const HIDDEN_METRICS: [&str; 6] = [
    metric::ACHIEVED_RATE.as_str(),
    metric::RECEIVED_RATE.as_str(),
    metric::REQUEST_THROUGHPUT.as_str(),
    metric::THRESHOLD.as_str(),
    metric::LATENCY_THRESHOLD.as_str(),
    metric::CASE.as_str(),
];
const HIDDEN_PREFIXES: [&str; 3] = ["server_", "network_", "incident_"];
/// The label with the name of the compared metric, which all metrics of a comparison have.
const COMPARED_METRIC: &str = "number";

fn phase_requests<'a>(report: &'a Report, name: &str) -> Option<&'a Series> {
    let phase = report.phases.iter().find(|phase| phase.name == name)?;
    Some(&phase.overall)
}

pub(crate) fn write_search_steps(report: &Report, document: &mut Document) {
    let latency_name = Step::latency_name(report);
    let steps = Step::from_report(report);
    let has_drops = steps.iter().any(|step| step.dropped(report) > 0);
    let rows: Vec<Row> = steps
        .iter()
        .map(|step| {
            let status = match step.passed {
                true => ThresholdStatus::Passed,
                false if step.is_inconclusive => ThresholdStatus::NotEvaluated,
                false => ThresholdStatus::Failed,
            };
            let requests = phase_requests(report, step.name);
            let dropped = has_drops.then(|| step.dropped(report));
            let times = step.latency(report, latency_name);
            let quantile = |q| times.map_or_else(String::new, |times| inline::quantile(times, q));
            vec![
                status_cell(status),
                inline::code(step.name),
                requests.map_or_else(String::new, |requests| inline::count(requests.sent)),
                requests.map_or_else(String::new, |requests| inline::count(requests.failed)),
                dropped.map_or_else(String::new, inline::count),
                quantile(0.5),
                quantile(0.99),
                inline::message(step.reason),
            ]
        })
        .collect();
    let columns = [
        Text("Result"),
        Text("Step"),
        Number("Sent"),
        Number("Failed"),
        Number("Dropped"),
        Number("p50"),
        Number("p99"),
        Text("Reason"),
    ];
    let subject =
        latency_name.map_or_else(String::new, |name| format!(" ({})", inline::code(name)));
    document.table(&format!("Search steps{subject}"), &columns, &rows);
}

pub(crate) fn write_incident_impact(report: &Report, document: &mut Document) {
    let rows: Vec<Row> = LoadImpact::from_report(report)
        .map(|impact| {
            vec![
                inline::code(impact.load),
                impact.slowdown_text(),
                impact.recovery.map_or_else(
                    || "not recovered".to_owned(),
                    |seconds| format!("{seconds:.0} s"),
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
    let rows: Vec<Row> = Change::from_report(report)
        .map(|change| {
            vec![
                inline::code(&change.name),
                value(change.before, change.unit),
                value(change.after, change.unit),
                format_row_change(change.change.unwrap_or(f64::NAN), change.measure),
                change.interval_text().unwrap_or_default(),
            ]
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
            || Step::covers(metric)
    };
    let rows: Vec<Row> = listed_metrics(report)
        .filter(|metric| !is_hidden(metric))
        .map(|metric| {
            vec![
                inline::labelled(&metric.name, &metric.labels, &|_, _| true),
                run_result::format_metric(metric, report, inline::value),
            ]
        })
        .collect();
    document.folded_table("Metrics", &[Text("Metric"), Number("Value")], &rows);
}
