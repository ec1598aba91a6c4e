//! `ResourceClaimAllocationLatency`: the time until resource claims are allocated.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::tracked_objects::{capture, sample, stamp};

use super::{MINUTE, Selector, thresholds::Thresholds};
use crate::test_config::decode::Fields;
use crate::{
    execute::{self, Execution, StepError},
    names::{code, metric},
};

/// Indices of the milestones. Pods have only `CREATE`.
const CREATE: usize = 0;
const ALLOCATE: usize = 1;
/// Index of the field that is captured from a claim.
const OWNER_POD_UID: usize = 0;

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
    let pods: BTreeMap<String, Timestamp> = (state.pods.objects())
        .map(|pod| (pod.uid.clone(), stamp(&pod, CREATE)))
        .collect();
    let (claims, end_ns) = (Vec::from_iter(state.claims.objects()), run::now_ns());
    let labels = execution.distribution_labels("ResourceClaimAllocationLatency", identifier);
    state.claims.report_results(&labels, "allocate");
    let allocations = claims
        .iter()
        .map(|claim| sample(claim, CREATE, ALLOCATE, end_ns));
    let mut allocations = state.claims.samples("resourceclaims", allocations);
    let arrivals_ns = Vec::from_iter(claims.iter().map(ObjectRecord::arrival_ns));
    let allocation = tracking::report_latencies_by_arrival(
        metric::CLAIM_ALLOCATION,
        &labels,
        &allocations,
        &arrivals_ns,
    );
    let is_untimed = |sample: &LatencySample| matches!(sample, LatencySample::Untimed(_));
    if let untimed @ 1.. = allocations
        .objects
        .iter()
        .copied()
        .filter(is_untimed)
        .count()
    {
        let message = format!(
            "{identifier}: {untimed} of {} ResourceClaims are excluded from the percentiles because a timestamp is missing, \
             or their creation and allocation watch events arrived too close together to be timed",
            claims.len()
        );
        findings::warning(code::CLAIMS_WITHOUT_TIMES, &message);
    }
    let after_pod = claims.iter().filter_map(|claim| {
        let pod_created = pods.get(capture(claim, OWNER_POD_UID).as_str()?).copied();
        let pod_created = pod_created.unwrap_or(Timestamp::at(0));
        Some((
            pod_created.received_ns,
            LatencySample::between(&pod_created, &stamp(claim, CREATE), end_ns),
        ))
    });
    let (arrivals_ns, after_pod): (Vec<_>, Vec<_>) = after_pod.unzip();
    tracking::report_latencies_by_arrival(
        metric::POD_CREATE_TO_CLAIM_CREATE,
        &labels,
        &LatencySamples::from_iter(after_pod),
        &arrivals_ns,
    );
    // Some claims may be allocated too quickly to be timed. They count only if no claim could be timed.
    if allocation.count > 0 {
        allocations.objects.retain(|sample| !is_untimed(sample));
    }
    thresholds.evaluate(metric::CLAIM_ALLOCATION, &allocations, "", execution);
    Ok(())
}
