//! Builds kube-burner's document for each pod. The first release stored an object table for each job instead.

use kperf_formats::rfc3339;
use kperf_report::{Document, ObjectTable, Report, labels};
use run_result::{is_host_document, time_series};
use serde_json::{Value, json};

const DOCUMENT: &str = "podLatencyMeasurement";

/// Maps pod milestones to field names in a pod's document.
const LATENCY_FIELDS: [(&str, &str); 6] = [
    ("PodScheduled", "schedulingLatency"),
    ("PodReadyToStartContainers", "readyToStartContainersLatency"),
    ("Initialized", "initializedLatency"),
    ("ContainersReady", "containersReadyLatency"),
    ("Ready", "podReadyLatency"),
    ("ContainersStarted", "containersStartedLatency"),
];

pub(super) fn migrate(report: &mut Report) {
    let has_benchmark_documents = (report.documents.iter())
        .any(|document| !is_host_document(document) && document.name != time_series::DOCUMENT_NAME);
    if has_benchmark_documents {
        return;
    }
    for table in &report.objects {
        if let Some(job) = table.name.strip_prefix("podLatency of ") {
            let pods =
                (0..table.names.len()).filter_map(|row| pod_document(report, job, table, row));
            let text = Value::from_iter(pods).to_string();
            report.documents.push(Document {
                name: DOCUMENT.to_owned(),
                labels: labels([("job", job)]),
                text,
            });
        }
    }
}

/// Returns `None` if the creation of the pod was not observed.
fn pod_document(report: &Report, job: &str, table: &ObjectTable, row: usize) -> Option<Value> {
    let received_ns = |name: &str| {
        let mut milestones = table.milestones.iter();
        let found = milestones.find(|milestone| milestone.name == name)?;
        found.received_ns.get(row).copied().filter(|ns| *ns > 0)
    };
    let created_ns = received_ns("created")?;
    let created_unix_us = report.start_unix_us.saturating_add(created_ns / 1_000);
    let mut document = json!({
        "metricName": DOCUMENT,
        "uuid": report.run_id,
        "timestamp": rfc3339::format_nanos(u128::from(created_unix_us) * 1_000),
        "jobName": job,
        "namespace": table.namespaces.get(row),
        "podName": table.names.get(row),
    });
    for (milestone, field) in LATENCY_FIELDS {
        // A milestone observed in the same event as the creation has no measurable latency.
        if let Some(reached_ns) = received_ns(milestone).filter(|ns| *ns != created_ns) {
            let latency_ns = reached_ns.saturating_sub(created_ns);
            document[field] = (latency_ns.saturating_add(500_000) / 1_000_000).into();
            document[format!("{field}Ns")] = latency_ns.into();
        }
    }
    Some(document)
}
