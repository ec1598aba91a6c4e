//! PVC resize latency: the time from a new size in the spec until the status shows the same capacity.
//!
//! Each size that the job requests has two consecutive milestones (timestamped states): the spec has the size, and the status
//! has the size. The timestamps of a claim therefore alternate between a request and its completion.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use workload::label;
use workload::tracked_objects;

use super::latency_report;
use crate::{
    config_file::{Job, Threshold},
    execute::Execution,
    names::metric,
    watch_scope,
};

pub(super) const NAME: &str = "pvcLatency";
/// The condition name in thresholds. Documents use `Resize`.
pub(super) const CONDITION: &str = "Resized";
/// The name in messages. It differs from `NAME` because PVCs may be measured although none was resized.
pub(super) const DISPLAY_NAME: &str = "Resized condition of pvcLatency";

const REQUESTED_SIZE_PATH: &str = "/spec/resources/requests/storage";
const CAPACITY_PATH: &str = "/status/capacity/storage";
const MILESTONES_PER_SIZE: usize = 2;
/// A tracker supports 32 milestones.
const MAX_SIZES_PER_TRACKER: usize = 15;

/// Tracks the PVCs that a job's patches resize.
pub(super) struct PvcResize {
    claims: Vec<Tracker>,
    thresholds: Vec<Threshold>,
}

impl PvcResize {
    pub(super) fn start(
        execution: &Execution<'_>,
        job: &Job,
        thresholds: &[Threshold],
    ) -> Result<Self, Failure> {
        let source = execution.source;
        let job_index = source
            .file
            .jobs
            .iter()
            .position(|other| other.name == job.name);
        let templates = job_index.and_then(|index| source.templates.get(index));
        let mut claims = Vec::new();
        for (object, template) in job.objects.iter().zip(templates.into_iter().flatten()) {
            let Some(template) = template.as_ref().filter(|_| job.job_type == "patch") else {
                continue;
            };
            let mut sizes = BTreeSet::new();
            for iteration in 0..job.job_iterations {
                // Patches have no replicas: pass 0.
                let patches = template.documents(execution.run_id, iteration, 0)?;
                sizes.extend(patches.first().and_then(requested_size));
            }
            if object.kind != "PersistentVolumeClaim" || sizes.is_empty() {
                continue;
            }
            let kind = Kind::new("v1", &*object.kind);
            let scope = watch_scope::for_kind(&kind).labels(object.selector());
            let name = format!("growth of claims of {}", job.name);
            for milestones in milestones_by_tracker(&Vec::from_iter(sizes)) {
                let options = TrackerOptions::new(name.clone(), kind.clone(), scope.clone());
                let options = milestones
                    .into_iter()
                    .fold(options, TrackerOptions::milestone);
                claims.push(Tracker::start(&options)?);
            }
        }
        let applicable = thresholds
            .iter()
            .filter(|threshold| threshold.condition_type == CONDITION);
        Ok(Self {
            claims,
            thresholds: applicable.cloned().collect(),
        })
    }

    /// Reports the latencies. Returns the results of the thresholds, or `None` if no resize was requested.
    pub(super) fn report(
        &self,
        job: &str,
        is_complete: bool,
    ) -> Option<Vec<tracking::ThresholdResult>> {
        let (mut samples_ns, mut total) = (Vec::new(), 0);
        for tracker in &self.claims {
            tracker.stop();
            for (claim, writes) in tracker.all_records().zip(tracked_objects::writes(tracker)) {
                let requested = claim.timestamps.iter().step_by(MILESTONES_PER_SIZE);
                total += requested.filter(|requested| requested.exact).count() as u64;
                let patched_ns = writes.updated.map(|write| write.sent_ns);
                let requests = (0..claim.timestamps.len()).step_by(MILESTONES_PER_SIZE);
                samples_ns
                    .extend(requests.filter_map(|request| resize_ns(&claim, request, patched_ns)));
            }
        }
        (total > 0).then(|| {
            let labels = [label("job", job), label("condition", "Resize")];
            let samples = LatencySamples::from_iter(samples_ns).padded_to(total);
            tracking::report_latencies(metric::PVC_LATENCY, &labels, &samples);
            latency_report::evaluate(self.thresholds.iter().filter(|_| is_complete), &samples)
        })
    }
}

/// Returns the milestones of all sizes, split among as many trackers as they need.
fn milestones_by_tracker(sizes: &[String]) -> Vec<Vec<Milestone>> {
    let milestones = |size: &String| {
        [("asked for", REQUESTED_SIZE_PATH), ("has", CAPACITY_PATH)].map(|(name, path)| {
            Milestone::new(format!("{name} {size}")).when(Check::equals(path, size.as_str()))
        })
    };
    sizes
        .chunks(MAX_SIZES_PER_TRACKER)
        .map(|sizes| sizes.iter().flat_map(milestones).collect())
        .collect()
}

/// Returns the time from the milestone `request` to the next. If their events arrived together, the latency starts at the
/// last patch of the claim, unless that patch came later.
fn resize_ns(claim: &ObjectRecord, request: usize, patched_ns: Option<u64>) -> Option<u64> {
    let [requested, resized] = claim.timestamps.get(request..)?.first_chunk()?;
    if !(requested.exact && resized.exact && requested.received_ns <= resized.received_ns) {
        return None;
    }
    let start_ns = patched_ns.unwrap_or(u64::MAX).min(requested.received_ns);
    resized
        .elapsed_since(requested)
        .or(Some(resized.received_ns - start_ns))
}

/// Returns the size that a merge patch or a JSON patch requests.
fn requested_size(patch: &Value) -> Option<String> {
    let mut operations = patch.as_array().into_iter().flatten();
    let operation = operations.find(|operation| operation["path"] == REQUESTED_SIZE_PATH);
    let size = operation.map_or_else(
        || patch.pointer(REQUESTED_SIZE_PATH),
        |operation| operation.get("value"),
    );
    size?.as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resize_starts_at_the_patch_if_its_events_arrive_together() {
        for (burst_ns, expected) in [(52, 2), (50, 42)] {
            let resized = Timestamp {
                burst_ns,
                ..Timestamp::at(52)
            };
            let claim = ObjectRecord {
                namespace: String::new(),
                name: String::new(),
                uid: String::new(),
                earliest_start_ns: 0,
                sent_ns: 0,
                response_ns: 0,
                timestamps: vec![Timestamp::at(50), resized],
                captures: Vec::new(),
            };
            assert_eq!(resize_ns(&claim, 0, Some(10)), Some(expected));
        }
    }

    #[test]
    fn sizes_beyond_the_limit_of_a_tracker_get_another_tracker() {
        let sizes = Vec::from_iter((1..=16).map(|size| format!("{size}Gi")));
        let trackers = milestones_by_tracker(&sizes);
        assert_eq!(Vec::from_iter(trackers.iter().map(Vec::len)), [30, 2]);
    }

    #[test]
    fn reads_requested_pvc_size_from_merge_and_json_patches() {
        let merge = json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}});
        let json_patch = json!([{"op": "replace", "path": REQUESTED_SIZE_PATH, "value": "2Gi"}]);
        assert_eq!(requested_size(&merge).as_deref(), Some("2Gi"));
        assert_eq!(requested_size(&json_patch).as_deref(), Some("2Gi"));
        assert_eq!(
            requested_size(&json!([{"op": "add", "path": "/metadata/labels/a", "value": "b"}])),
            None
        );
    }
}
