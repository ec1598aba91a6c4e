//! Keeps the slowest objects of each part of a run, in bounded memory.

use std::{collections::BTreeMap, time::SystemTime};

use kperf_report as report;
use kperf_runtime::benchmark::{LatencySample, ObjectResult};
use run_result::slowest_objects::{DOCUMENT_NAME, SlowObject};

use super::{MAX_NAME_BYTES, Recorder, truncate};
use crate::benchmark::raw_object_file::{measured_ns, timestamp};

const MAX_OBJECTS_PER_PART: usize = 10;
const MAX_PARTS: usize = 200;

/// By the label `part`. The slowest object of a part is first.
#[derive(Default)]
pub(super) struct SlowestObjects(BTreeMap<Option<String>, Vec<SlowObject>>);

impl Recorder {
    /// `run_start` is the origin of the plugin's timestamps.
    pub(crate) fn add_object_results(&self, objects: &[ObjectResult], run_start: SystemTime) {
        let slowest = &mut self.state.lock().slowest_objects;
        for object in objects {
            slowest.add(object, run_start);
        }
    }
}

impl SlowestObjects {
    fn add(&mut self, object: &ObjectResult, run_start: SystemTime) {
        let durations = object
            .latencies
            .iter()
            .filter_map(|latency| match latency.sample {
                LatencySample::Pending(age_ns) => Some((latency, age_ns)),
                sample => Some((latency, measured_ns(sample)?)),
            });
        let Some((latency, ns)) = durations.max_by_key(|(_, ns)| *ns) else {
            return;
        };
        let stored = |text: &str| truncate(text.to_owned(), MAX_NAME_BYTES);
        let label = |key: &str| {
            let label = object.labels.iter().find(|label| label.key == key)?;
            Some(stored(&label.value))
        };
        let (part, seconds) = (label("part"), ns as f64 / 1e9);
        if self.0.len() >= MAX_PARTS && !self.0.contains_key(&part) {
            return;
        }
        let slowest = self.0.entry(part.clone()).or_default();
        let rank = slowest.partition_point(|other| other.seconds >= seconds);
        if rank < MAX_OBJECTS_PER_PART {
            let slow = SlowObject {
                namespace: stored(&object.namespace),
                name: stored(&object.name),
                class: label("class"),
                part,
                distribution: stored(&latency.name),
                start: timestamp(run_start, latency.arrival_ns),
                seconds,
                is_unfinished: matches!(latency.sample, LatencySample::Pending(_)),
            };
            slowest.insert(rank, slow);
            slowest.truncate(MAX_OBJECTS_PER_PART);
        }
    }

    pub(super) fn to_document(&self) -> Option<report::Document> {
        let objects =
            Some(Vec::from_iter(self.0.values().flatten())).filter(|all| !all.is_empty())?;
        Some(report::Document {
            name: DOCUMENT_NAME.to_owned(),
            labels: report::Labels::new(),
            text: serde_json::to_string(&objects).ok()?,
        })
    }
}
