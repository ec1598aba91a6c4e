//! `ResourceClaimAllocationLatency`: the time until resource claims are allocated.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::{
    MissingSamples,
    receive_time::{self, receive_times},
    tracked_objects::pending_age_ns,
};

use super::{
    MINUTE, Selector, milestone_latencies::from_receive_times,
    pod_startup::transition_latencies::Latencies, thresholds::Thresholds,
};
use crate::test_config::decode::Fields;
use crate::{
    execute::{self, Execution, StepError},
    names::{code, metric},
};

#[derive(Clone, Debug)]
pub enum Task {
    /// Start tracking claims and the pods that use them.
    Start {
        selector: Selector,
        thresholds: Thresholds,
    },
    Gather,
}

pub(crate) struct State {
    claims: execute::TrackerSet,
    pods: execute::TrackerSet,
    thresholds: Thresholds,
}

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let start = Self::Start {
            selector: Selector::read(fields)?,
            thresholds: Thresholds::read(fields)?,
        };
        Ok(match action {
            "start" => Some(start),
            "gather" => Some(Self::Gather),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        let Self::Start {
            selector,
            thresholds,
        } = self
        else {
            return gather(identifier, execution);
        };
        let namespaces = &execution.shared.namespaces;
        execution.state.claims.start(|| {
            let claims = execute::TrackerSet::start(selector, namespaces, |scope| {
                let kind = Kind::new("resource.k8s.io/v1", "ResourceClaim");
                TrackerOptions::new(identifier, kind, scope)
                    .milestone(Milestone::new("create"))
                    .milestone(Milestone::new("allocate").when(Check::exists("/status/allocation")))
                    .capture("/metadata/ownerReferences/[kind=Pod]/uid")
                    .capture(receive_time::CAPTURE_PATH)
            })?;
            let pods = execute::TrackerSet::start(selector, namespaces, |scope| {
                TrackerOptions::new(identifier, Kind::new("v1", "Pod"), scope)
                    .milestone(Milestone::new("create"))
            })?;
            Ok(State {
                claims,
                pods,
                thresholds: *thresholds,
            })
        })
    }
}

fn gather(identifier: &str, execution: &mut Execution<'_>) -> Result<(), StepError> {
    let state = execution.state.claims.take()?;
    let thresholds = state.thresholds.resolve(5 * MINUTE);
    state.claims.catch_up("allocate")?;
    // A claim that is not allocated counts as slow, so it first gets the same wait as a pod.
    state.claims.wait("allocate", thresholds.wait_ns())?;
    state.claims.stop();
    state.pods.stop();
    let mut pods = BTreeMap::new();
    state.pods.for_each(|pod| {
        pods.insert(
            pod.uid.clone(),
            receive_times(pod).first().copied().flatten(),
        );
    });
    // Timestamps of each claim: pod creation, claim creation, allocation.
    let (mut stamps, mut pod_owned_count, mut unallocated) = (Vec::new(), 0, 0);
    let mut description = state
        .claims
        .missing_samples("resourceclaims", execution.shared.context);
    let end_ns = run::now_ns();
    state.claims.for_each(|claim| {
        if let Some(age_ns) = pending_age_ns(claim, 1, end_ns) {
            description.add_pending(age_ns);
            unallocated += 1;
        }
        let owner: Option<String> = claim
            .captures
            .first()
            .map(String::as_str)
            .and_then(|uid| serde_json::from_str(uid).ok());
        pod_owned_count += usize::from(owner.is_some());
        let pod = owner.and_then(|uid| pods.get(&uid).copied());
        stamps.push(
            [pod.flatten()]
                .into_iter()
                .chain(receive_times(claim))
                .collect(),
        );
    });
    let labels = execution.distribution_labels("ResourceClaimAllocationLatency", identifier);
    let allocation = from_receive_times(&stamps, 1, 2);
    let missing = stamps.len() - allocation.len();
    workload::describe_missing_samples(&description);
    workload::report_latencies(metric::CLAIM_ALLOCATION, &labels, &allocation, missing);
    let untimed = missing - unallocated;
    if untimed > 0 {
        let message = format!(
            "{identifier}: {untimed} of {} ResourceClaims are excluded from the percentiles because a timestamp is missing, \
             or their creation and allocation watch events arrived too close together to be timed",
            stamps.len()
        );
        findings::warning(code::CLAIMS_WITHOUT_TIMES, &message);
    }
    let after_pod = from_receive_times(&stamps, 0, 1);
    let without_pod = pod_owned_count - after_pod.len();
    // Every claim that was observed has been created.
    workload::describe_missing_samples(&MissingSamples::default());
    workload::report_latencies(
        metric::POD_CREATE_TO_CLAIM_CREATE,
        &labels,
        &after_pod,
        without_pod,
    );
    let mut sorted: Vec<(u64, usize)> = allocation.into_iter().zip(0..).collect();
    sorted.sort_unstable();
    let latencies = Latencies {
        transition: metric::CLAIM_ALLOCATION,
        // Some claims may be allocated too quickly to be timed. They count as missing only if no claim could be timed.
        missing: if sorted.is_empty() {
            missing
        } else {
            unallocated
        },
        sorted,
        missing_upper_bounds_ns: Vec::new(),
    };
    thresholds.evaluate(&latencies, "", execution);
    Ok(())
}
