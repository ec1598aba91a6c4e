//! PVC resize latency: the time from a new size in the spec until the status shows the same capacity.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use super::limit;
use crate::{
    execute::Execution,
    file::{Job, Threshold},
};

pub(super) const NAME: &str = "pvcLatency";
/// The condition name in thresholds. Documents use `Resize`.
pub(super) const CONDITION: &str = "Resized";
/// The name in messages. It differs from `NAME` because PVCs may be measured although none was resized.
pub(super) const PART: &str = "Resized condition of pvcLatency";

const ASKED: &str = "/spec/resources/requests/storage";
const GIVEN: &str = "/status/capacity/storage";
/// Maximum number of distinct sizes in one job. A tracker supports 32 milestones.
const MOST_SIZES: usize = 15;

/// Tracks the PVCs that a job's patches resize.
pub(super) struct Growth {
    claims: Vec<Tracker>,
    thresholds: Vec<Threshold>,
}

impl Growth {
    pub(super) fn start(
        execution: &Execution<'_>,
        job: &Job,
        thresholds: &[Threshold],
    ) -> Result<Self, Failure> {
        let source = execution.source;
        let own = source.file.jobs.iter().position(|one| one.name == job.name);
        let templates = own.and_then(|at| source.templates.get(at));
        let mut claims = Vec::new();
        for (object, template) in job.objects.iter().zip(templates.into_iter().flatten()) {
            let Some(template) = template.as_ref().filter(|_| job.job_type == "patch") else {
                continue;
            };
            let mut sizes = BTreeSet::new();
            for iteration in 0..job.job_iterations {
                let patches = template.documents(execution.run_id, iteration, 0)?;
                sizes.extend(patches.first().and_then(size));
            }
            if object.kind != "PersistentVolumeClaim" || sizes.is_empty() {
                continue;
            }
            let within = Scope::everywhere().labels(object.selector());
            let name = format!("growth of claims of {}", job.name);
            let options = TrackerOptions::new(name, Kind::new("v1", &*object.kind), within);
            let sizes = sizes.into_iter().take(MOST_SIZES);
            let options = sizes.fold(options, |options, size| {
                let reached = |name: &str, path: &str| {
                    Milestone::new(format!("{name} {size}")).when(Check::equals(path, &*size))
                };
                let options = options.milestone(reached("asked for", ASKED));
                options.milestone(reached("has", GIVEN))
            });
            claims.push(Tracker::start(&options)?);
        }
        let own = thresholds
            .iter()
            .filter(|one| one.condition_type == CONDITION);
        Ok(Self {
            claims,
            thresholds: own.cloned().collect(),
        })
    }

    /// Reports the latencies. Returns a message for each failed threshold, or `None` if no resize was requested.
    pub(super) fn report(&self, job: &str) -> Option<Vec<String>> {
        let (mut times_ns, mut all) = (Vec::new(), 0);
        for tracker in &self.claims {
            tracker.stop();
            for claim in workload::tracked::objects(tracker) {
                let pairs = claim.stamps.chunks_exact(2);
                let asked = pairs.clone().filter_map(<[Stamp]>::first);
                all += asked.filter(|asked| asked.exact).count() as u64;
                times_ns.extend(pairs.filter_map(|pair| match pair {
                    [asked, given] if asked.exact && given.exact => {
                        given.received_ns.checked_sub(asked.received_ns)
                    }
                    _ => None,
                }));
            }
        }
        if !times_ns.is_empty() {
            let labels = [label("job", job), label("condition", "Resize")];
            run::report_distribution("pvc_latency", &labels, &times_ns);
        }
        let latency = limit::latency(&times_ns, all);
        let own = self.thresholds.iter();
        let missed = own.filter_map(|one| limit::judge(NAME, one, &latency, &times_ns));
        (all > 0).then(|| missed.collect())
    }
}

/// Returns the size that a merge patch or a JSON patch requests.
fn size(patch: &Value) -> Option<String> {
    let mut steps = patch.as_array().into_iter().flatten();
    let step = steps.find(|step| step["path"] == ASKED);
    let size = step.map_or_else(|| patch.pointer(ASKED), |step| step.get("value"));
    size?.as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_found_in_each_format() {
        let merge = json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}});
        let steps = json!([{"op": "replace", "path": ASKED, "value": "2Gi"}]);
        assert_eq!(size(&merge).as_deref(), Some("2Gi"));
        assert_eq!(size(&steps).as_deref(), Some("2Gi"));
        assert_eq!(
            size(&json!([{"op": "add", "path": "/metadata/labels/a", "value": "b"}])),
            None
        );
    }
}
