//! Announces thresholds to the host, which lists them as not evaluated if the run ends early.

use kperf_sdk::benchmark::run;

use super::{
    Call, Task, api_availability, api_responsiveness, network_probes, pod_startup, prometheus,
    resource_claim_latency, scheduling_throughput,
};
use crate::test_config::resolved::{StepWork, Test};

/// Announces each call that enforces a threshold, and returns the locations of those calls.
pub(crate) fn announce(test: &Test) -> Vec<String> {
    let calls = test.steps.iter().flat_map(|step| {
        let calls = match &step.work {
            StepWork::Measurements(calls) => &calls[..],
            StepWork::Phases(_) => &[],
        };
        calls.iter().map(move |call| (&step.name, call))
    });
    let has_min_availability = |gather: &Call| {
        calls.clone().any(|(_, call)| match call.task {
            Task::Availability(api_availability::Task::Start { min_percent, .. }) => {
                call.identifier == gather.identifier && min_percent > 0.0
            }
            _ => false,
        })
    };
    let mut locations = Vec::new();
    for (step, call) in calls.clone() {
        let is_enforced = match &call.task {
            Task::ApiCalls(api_responsiveness::Task::Gather(thresholds)) => thresholds.are_enforced,
            Task::Availability(api_availability::Task::Gather) => has_min_availability(call),
            Task::Claims(resource_claim_latency::Task::Gather)
            | Task::PodStartup(pod_startup::Task::Gather { .. }) => true,
            Task::Probes(network_probes::Task::Gather { threshold_ns, .. }) => *threshold_ns > 0,
            Task::Prometheus(prometheus::Task::Gather { is_enforced, .. }) => *is_enforced,
            Task::SchedulingThroughput(scheduling_throughput::Task::Gather {
                threshold,
                is_enforced,
            }) => *is_enforced && *threshold > 0.0,
            _ => false,
        };
        if is_enforced {
            run::announce_threshold(&call.location(step));
            locations.push(call.location(step));
        }
    }
    locations
}
