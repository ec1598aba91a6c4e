//! kube-burner's per-object documents, such as `podLatencyMeasurement`.

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;

use super::{Followed, Measured, limit::took_ns, machines::Machines};
use crate::execute::Execution;

/// Maximum number of documents in one report entry, which is limited to 4 MiB.
pub(super) const MOST_AT_ONCE: usize = 4000;

/// Fields captured from each object, in this order.
pub(super) const CAPTURES: [&str; 3] = [
    "/spec/nodeName",
    "/metadata/labels/kube-burner.io~1job-iteration",
    "/metadata/labels/kube-burner.io~1replica",
];

/// kube-burner's names for a document and its fields.
#[derive(Clone, Copy)]
pub(super) struct Names {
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
pub(super) fn captured(object: &Tracked, at: usize) -> String {
    let text = object.captures.get(at);
    text.map_or("", |text| text.trim_matches('"')).to_owned()
}

/// Reports a document for each measured object.
pub(super) fn report(
    execution: &Execution<'_>,
    measured: &Measured,
    followed: &Followed,
    machines: &Machines,
) {
    let (measure, tracker) = (followed.measure, &followed.tracker);
    let Some(names) = measure.document else {
        return;
    };
    let labels = measured.labels();
    let put = |documents: Vec<Value>| {
        run::report_document(names.document, &labels, &Value::from(documents).to_string());
    };
    let milestones = tracker.counts().milestones;
    let at = |name: &str| milestones.iter().position(|one| one.name == name);
    let mut documents = Vec::new();
    followed.for_each(|object, is_old| {
        let start = machines.start_of(object, measure.machine_of(object));
        let latency = |condition: &str| {
            let reached = object.stamps.get(at(condition)?)?;
            took_ns(&start?, reached, is_old)
        };
        if latency(names.required).is_none() {
            return;
        }
        let mut document = describe(execution, object, start);
        for (at, (name, _)) in names.fields.iter().enumerate() {
            let value = object.captures.get(CAPTURES.len() + at);
            let value = value.and_then(|value| serde_json::from_str(value).ok());
            document[*name] = value.unwrap_or_default();
        }
        document["metricName"] = names.document.into();
        document["jobName"] = (&*measured.job).into();
        document[names.object] = (&*object.name).into();
        for (condition, name) in names.latencies {
            if let Some(ns) = latency(condition) {
                document[*name] = ((ns + 500_000) / 1_000_000).into();
                document[format!("{name}Ns")] = ns.into();
            }
        }
        documents.push(document);
        if documents.len() == MOST_AT_ONCE {
            put(std::mem::take(&mut documents));
        }
    });
    if !documents.is_empty() {
        put(documents);
    }
}

/// Returns the fields that all documents share.
fn describe(execution: &Execution<'_>, object: &Tracked, created: Option<Stamp>) -> Value {
    let number = |at: usize| captured(object, at).parse::<u64>().unwrap_or(0);
    let (created_ns, created_us) =
        created.map_or((0, 0), |stamp| (stamp.received_ns, stamp.api_unix_us));
    let mut document = json!({
        "uuid": execution.run_id,
        "timestamp": rfc3339::text(u128::from(created_us) * 1000),
        "namespace": object.namespace,
        "jobIteration": number(1),
        "replica": number(2),
    });
    if !captured(object, 0).is_empty() {
        document["nodeName"] = captured(object, 0).into();
    }
    let is_of_churn = |(start, end): (u64, u64)| (start..end).contains(&created_ns);
    if execution.churn_ns.is_some_and(is_of_churn) {
        document["churnMetric"] = true.into();
    }
    document
}
