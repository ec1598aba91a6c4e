//! kube-burner's per-object documents, such as `podLatencyMeasurement`.

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;

use super::{
    JobMeasurements, MeasurementTracker, latency_samples::elapsed_ns, vm_creation::VmCreationTimes,
};
use crate::execute::Execution;

/// Maximum number of documents in one report entry, which is limited to 4 MiB.
pub(super) const MAX_DOCUMENTS_PER_BATCH: usize = 4000;

/// Fields captured from each object, in this order.
pub(super) const CAPTURES: [&str; 3] = [
    "/spec/nodeName",
    "/metadata/labels/kube-burner.io~1job-iteration",
    "/metadata/labels/kube-burner.io~1replica",
];
/// Indices into [`CAPTURES`].
const NODE_NAME: usize = 0;
const ITERATION: usize = 1;
const REPLICA: usize = 2;

/// kube-burner's names for a document and its fields.
#[derive(Clone, Copy)]
pub(super) struct DocumentSchema {
    pub(super) document: &'static str,
    pub(super) object: &'static str,
    /// Objects that have not reached this condition have no document.
    pub(super) required: &'static str,
    /// Additional fields, each with its path in the object.
    pub(super) fields: &'static [(&'static str, &'static str)],
    /// Names of the latency fields, by condition.
    pub(super) latencies: &'static [(&'static str, &'static str)],
}

/// Returns the captured field at `index`, or an empty string.
pub(super) fn captured(object: &ObjectRecord, index: usize) -> String {
    let text = object.captures.get(index);
    text.map_or("", |text| text.trim_matches('"')).to_owned()
}

/// Reports a document for each measured object.
pub(super) fn report(
    execution: &Execution<'_>,
    measurements: &JobMeasurements,
    tracked: &MeasurementTracker,
    vms: &VmCreationTimes,
) {
    let (definition, tracker) = (tracked.definition, &tracked.tracker);
    let Some(schema) = definition.document else {
        return;
    };
    let labels = measurements.labels();
    let report_batch = |documents: Vec<Value>| {
        run::report_document(
            schema.document,
            &labels,
            &Value::from(documents).to_string(),
        );
    };
    let milestones = tracker.counts().milestones;
    let milestone_index = |name: &str| {
        milestones
            .iter()
            .position(|milestone| milestone.name == name)
    };
    let mut documents = Vec::new();
    tracked.for_each(|object, is_preexisting| {
        let start = vms.start_time(object, definition.vm_name(object));
        let latency = |condition: &str| {
            let milestone = milestone_index(condition)?;
            elapsed_ns(&start?, object.timestamps.get(milestone)?, is_preexisting)
        };
        if latency(schema.required).is_none() {
            return;
        }
        let mut document = common_fields(execution, object, start);
        for (index, (name, _)) in schema.fields.iter().enumerate() {
            let value = object.captures.get(CAPTURES.len() + index);
            if let Some(value) = value.and_then(|value| serde_json::from_str(value).ok()) {
                document[*name] = value;
            }
        }
        document["metricName"] = schema.document.into();
        document["jobName"] = (&*measurements.job).into();
        document[schema.object] = (&*object.name).into();
        for (condition, name) in schema.latencies {
            if let Some(ns) = latency(condition) {
                let rounded_ms = (ns + 500_000) / 1_000_000;
                document[*name] = rounded_ms.into();
                document[format!("{name}Ns")] = ns.into();
            }
        }
        documents.push(document);
        if documents.len() == MAX_DOCUMENTS_PER_BATCH {
            report_batch(std::mem::take(&mut documents));
        }
    });
    if !documents.is_empty() {
        report_batch(documents);
    }
}

/// Returns the fields that all documents share.
fn common_fields(
    execution: &Execution<'_>,
    object: &ObjectRecord,
    created: Option<Timestamp>,
) -> Value {
    let number = |index: usize| captured(object, index).parse::<u64>().unwrap_or(0);
    let (created_ns, created_us) =
        created.map_or((0, 0), |stamp| (stamp.received_ns, stamp.api_unix_us));
    let mut document = json!({
        "uuid": execution.run_id,
        "timestamp": rfc3339::format_nanos(u128::from(created_us) * 1000),
        "namespace": object.namespace,
        "jobIteration": number(ITERATION),
        "replica": number(REPLICA),
    });
    if !captured(object, NODE_NAME).is_empty() {
        document["nodeName"] = captured(object, NODE_NAME).into();
    }
    let is_during_churn = |(start, end): (u64, u64)| (start..end).contains(&created_ns);
    if execution.churn_ns.is_some_and(is_during_churn) {
        document["churnMetric"] = true.into();
    }
    document
}
