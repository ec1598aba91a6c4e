//! Reads the alerts that fired from a report.

use std::collections::BTreeSet;

use kperf_sdk::report::{Document, Finding, Report, Severity};
use run_result::names::code;
use serde_json::Value;

/// Name of the documents that list a job's alerts. Their `job` label names the job.
pub(crate) const DOCUMENT: &str = "kube-burner-alerts";

pub(crate) struct Alert<'a> {
    /// Empty if the job is unknown.
    pub(crate) job: &'a str,
    pub(crate) severity: Severity,
    pub(crate) description: String,
}

pub(crate) fn from_report(report: &Report) -> Vec<Alert<'_>> {
    let mut alerts: Vec<_> = report
        .documents
        .iter()
        .filter(|document| document.name == DOCUMENT)
        .flat_map(from_document)
        .collect();
    // A job has no document in a merged report, or if the host dropped the document at a size limit.
    let documented_jobs: BTreeSet<&str> = alerts.iter().map(|alert| alert.job).collect();
    alerts.extend(
        report
            .findings
            .iter()
            .filter(|finding| finding.code == code::ALERT)
            .map(from_finding)
            .filter(|alert| {
                documented_jobs.is_empty()
                    || !(alert.job.is_empty() || documented_jobs.contains(alert.job))
            }),
    );
    alerts
}

fn from_document(document: &Document) -> impl Iterator<Item = Alert<'_>> {
    let entries: Vec<Value> = serde_json::from_str(&document.text).unwrap_or_default();
    entries.into_iter().map(|entry| Alert {
        job: document.labels.get("job").map_or("", String::as_str),
        severity: entry["severity"]
            .as_str()
            .and_then(Severity::parse)
            .unwrap_or(Severity::Info),
        description: entry["description"].as_str().unwrap_or_default().to_owned(),
    })
}

/// The finding of an alert names the job only in its message.
fn from_finding(finding: &Finding) -> Alert<'_> {
    let (job, description) = (finding.message.strip_prefix("alert in job "))
        .and_then(|rest| rest.split_once(": "))
        .unwrap_or(("", &finding.message));
    Alert {
        job,
        severity: finding.severity().unwrap_or(Severity::Info),
        description: description.to_owned(),
    }
}
