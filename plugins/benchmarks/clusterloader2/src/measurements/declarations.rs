//! Declares the watches and the helpers of each measurement in a dry run.

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::{self, Need};

use super::{
    Selector, Task, controlled_pods, finished_jobs, job_latency, load_balancer_node_sync,
    pod_startup::{self, transition_latencies::Definition},
    resource_claim_latency, running_pods, scheduling_throughput, service_creation_latency,
    test_metrics_bundle,
};

fn core(kind: &str) -> Kind {
    Kind::new("v1", kind)
}

impl Task {
    /// `namespaces` are those of the test, which suffice for a selector without a namespace.
    pub(crate) fn declare_requests(&self, definition: Definition, namespaces: &[String]) {
        let watch_in = |kind: &Kind, namespace: Option<&str>| match namespace {
            Some(namespace) => Need::Required.declare_watch(kind, namespace),
            None => (namespaces.iter()).for_each(|name| Need::Required.declare_watch(kind, name)),
        };
        let watch = |kind: &Kind, selector: &Selector| {
            watch_in(
                kind,
                Some(&*selector.namespace).filter(|name| !name.is_empty()),
            );
        };
        match self {
            Self::Claims(resource_claim_latency::Task::Start { selector, .. }) => {
                watch(&Kind::new("resource.k8s.io/v1", "ResourceClaim"), selector);
                watch(&core("Pod"), selector);
            }
            Self::Conditions(wait) => {
                let (kind, namespace) = wait.watch();
                watch_in(&kind, namespace);
            }
            Self::ControlledPods(controlled_pods::Task::Start { kind, selector, .. }) => {
                watch(kind, selector);
                if !controlled_pods::has_pod_counts(kind) {
                    watch(&core("Pod"), selector);
                }
            }
            Self::FinishedJobs(finished_jobs::Task::Start(selector))
            | Self::JobLatency(job_latency::Task::Start(selector)) => {
                watch(&Kind::new("batch/v1", "Job"), selector);
            }
            Self::Network(task) => task.declare_requests(),
            Self::NetworkPolicies(task) => task.declare_requests(),
            Self::Nodes(_) => watch_in(&core("Node"), Some("")),
            Self::NodeSync(task @ load_balancer_node_sync::Task::Measure { selector, .. }) => {
                dry_run_preview::declare(task.preview());
                watch_in(&core("Service"), Some(&selector.namespace));
                watch_in(&core("Event"), Some(&selector.namespace));
            }
            Self::PodStartup(pod_startup::Task::Start { selector, .. }) => {
                watch(&core("Pod"), selector);
                if definition == Definition::Api2024 {
                    watch(&core("Event"), selector);
                }
            }
            Self::Probes(task) => task.declare_requests(),
            Self::RunningPods(running_pods::WaitParams { selector, .. })
            | Self::SchedulingThroughput(scheduling_throughput::Task::Start { selector, .. }) => {
                watch(&core("Pod"), selector);
            }
            Self::Scheduling { .. } => declare_control_plane_scrapes(),
            Self::Services(service_creation_latency::Task::Start {
                selector,
                include_ingresses,
                ..
            }) => {
                watch(&core("Service"), selector);
                if *include_ingresses {
                    watch(&Kind::new("networking.k8s.io/v1", "Ingress"), selector);
                }
                service_creation_latency::declare_prober();
            }
            Self::SystemPods(task) => declare_system_pods(task),
            Self::Volumes(wait) => watch(&core(wait.kind), &wait.selector),
            _ => {}
        }
    }
}

fn declare_system_pods(task: &test_metrics_bundle::Task) {
    let test_metrics_bundle::Task::Start {
        counts_restarts,
        tracks_ooms,
        usage,
        has_scheduler,
    } = task
    else {
        return;
    };
    if *counts_restarts {
        Need::Required.declare(&["list"], &core("Pod"), "kube-system");
    }
    if *tracks_ooms {
        Need::Required.declare_watch(&core("Event"), "");
    }
    if let Some(usage) = usage {
        Need::Optional.declare_watch(&core("Node"), "");
        Need::Optional.declare_watch(&core("Pod"), &usage.namespace);
        Need::Optional.declare_subresource(&["get"], &core("Node"), "proxy", "");
    }
    if *has_scheduler {
        declare_control_plane_scrapes();
    }
}

/// The test only warns about the metrics that it cannot scrape.
fn declare_control_plane_scrapes() {
    Need::Optional.declare_watch(&core("Node"), "");
    Need::Optional.declare_subresource(&["get"], &core("Pod"), "proxy", "kube-system");
}
