//! Builds kube-burner's `jobSummary` documents.

use kperf_sdk::report::{self, Outcome, Severity};
use run_result::names::metric;
use serde_json::{Value, json};

use super::{STEP_ID_FIELD, job_config, step_id, timestamp};
use crate::alerts;

/// Returns a job summary if the run ended before it had measured anything.
pub(crate) fn failed_start(report: &report::Report) -> Option<Value> {
    let has_succeeded = matches!(
        report.answer.outcome()?,
        Outcome::Passed | Outcome::Completed
    );
    (report.phases.is_empty() && !has_succeeded).then(|| {
        json!({
            "metricName": "jobSummary",
            "uuid": report.run_id,
            "timestamp": timestamp(report, 0),
            "passed": false,
            "executionErrors": report.answer.message,
        })
    })
}

/// Fails every job if the run did not pass for a reason that no job shows, such as a timeout or a threshold of the host.
pub(super) fn add_run_failure(report: &report::Report, summaries: &mut [Value]) {
    let has_failed_job = summaries.iter().any(|summary| summary["passed"] == false);
    match report.answer.outcome() {
        None | Some(Outcome::Passed | Outcome::Completed) => {}
        Some(Outcome::Failed) if has_failed_job => {}
        Some(_) => {
            for summary in summaries {
                summary["passed"] = false.into();
                if summary["executionErrors"].is_null() {
                    summary["executionErrors"] = report.answer.message.as_str().into();
                }
            }
        }
    }
}

pub(super) fn job_summary(report: &report::Report, elapsed: &report::Metric) -> Value {
    let job_metric = |name: &str| {
        let found = report
            .metrics
            .iter()
            .find(|metric| metric.name == name && metric.labels == elapsed.labels);
        found.map_or(0.0, |metric| metric.value)
    };
    let label = |name: &str| elapsed.labels.get(name).map_or("", String::as_str);
    let number = |name: &str| label(name).parse::<f64>().unwrap_or(0.0);
    let (start, problems) = (
        job_metric(metric::JOB_START),
        job_metric(metric::JOB_PROBLEMS),
    );
    let ns = |seconds: f64| (seconds * 1e9) as u64;
    let mut summary = json!({
        "metricName": "jobSummary",
        "uuid": report.run_id,
        "timestamp": timestamp(report, ns(start)),
        "endTimestamp": timestamp(report, ns(start + elapsed.value)),
        "elapsedTime": elapsed.value,
        "passed": problems <= 0.0,
        "version": format!("kperf-host {}", report.host_version),
        "jobConfig": job_config(report, label("job")).unwrap_or_else(|| json!({
            "name": label("job"),
            "jobType": label("type"),
            "jobIterations": number("iterations") as u64,
            "qps": number("qps"),
            "burst": number("burst") as u64,
        })),
    });
    let errors: Vec<String> = alerts::from_report(report)
        .into_iter()
        .filter(|alert| alert.job == label("job") && alert.severity == Severity::Error)
        .map(|alert| alert.description)
        .collect();
    if !errors.is_empty() {
        summary["passed"] = false.into();
        summary["executionErrors"] = errors.join(", ").into();
    }
    for (metric_name, name) in [
        (metric::CHURN_START, "churnStartTimestamp"),
        (metric::CHURN_END, "churnEndTimestamp"),
    ] {
        let mut metrics = report
            .metrics
            .iter()
            .filter(|metric| metric.name == metric_name);
        if let Some(offset) =
            metrics.find(|metric| metric.labels.get("job") == elapsed.labels.get("job"))
        {
            summary[name] = timestamp(report, ns(offset.value)).into();
        }
    }
    summary
}

/// Splits the summary of an incremental job into a document per step, plus documents for the periods before the first
/// step and after the last.
pub(super) fn split_by_step(
    report: &report::Report,
    elapsed: &report::Metric,
    summary: Value,
) -> Vec<Value> {
    let job_metrics = |name: &'static str| {
        let metrics = report
            .metrics
            .iter()
            .filter(move |metric| metric.name == name);
        metrics.filter(|metric| metric.labels.get("job") == elapsed.labels.get("job"))
    };
    let summary_between = |start: f64, end: f64| {
        let mut part = summary.clone();
        part["timestamp"] = timestamp(report, (start * 1e9) as u64).into();
        part["endTimestamp"] = timestamp(report, (end * 1e9) as u64).into();
        part["elapsedTime"] = (end - start).into();
        part
    };
    let start = job_metrics(metric::JOB_START)
        .next()
        .map_or(0.0, |metric| metric.value);
    let (mut parts, mut last_end) = (Vec::new(), start);
    for (step, length) in job_metrics(metric::STEP_START).zip(job_metrics(metric::STEP_ELAPSED)) {
        if parts.is_empty() {
            parts.push(summary_between(start, step.value));
        }
        last_end = step.value + length.value;
        let mut part = summary_between(step.value, last_end);
        part[STEP_ID_FIELD] = step_id(report, &step.labels).into();
        let iterations = step.labels.get("iterations");
        let iterations = iterations.and_then(|text| text.parse::<u64>().ok());
        part["jobConfig"]["jobIterations"] = iterations.into();
        parts.push(part);
    }
    if parts.is_empty() {
        return vec![summary];
    }
    parts.push(summary_between(last_end, start + elapsed.value));
    parts
}
