//! ClusterLoader2's measurements. Each module decodes and runs the calls of one method, or of a few similar methods.
//!
//! All calls are decoded before the run, so that unsupported calls are detected before anything is created.

mod api_availability;
pub mod api_responsiveness;
mod call;
mod control_plane_metrics;
pub mod controlled_pods;
mod declarations;
mod exec;
mod expected_objects;
mod finished_jobs;
mod job_latency;
mod load_balancer_node_sync;
mod network_performance;
mod network_policy_enforcement;
mod network_probes;
mod oom_tracker;
pub(crate) mod pending_thresholds;
pub mod pod_startup;
pub(crate) mod prometheus;
mod resource_claim_latency;
mod resource_usage;
mod running_pods;
mod scheduling_throughput;
mod service_creation_latency;
mod test_metrics_bundle;
pub mod thresholds;
mod timer;
pub mod unsupported;
mod wait_for_conditions;
mod wait_for_nodes;
mod wait_for_volumes;

use kperf_sdk::Failure;
use serde_json::Value;
use workload::ms;

use crate::execute::{self, Execution, StateSlot, StepError};
use crate::test_config::decode::{Fields, invalid};
use crate::test_config::file_loader::Sources;

pub use call::Call;
pub(crate) use control_plane_metrics::warn_about_ssh_measurements;
pub(crate) use timer::report_timer_difference;
pub(crate) use wait_for_nodes::is_schedulable;

/// The decoded action and parameters of a call, with one variant per method.
#[derive(Clone, Debug)]
pub enum Task {
    ApiCalls(api_responsiveness::Task),
    Availability(api_availability::Task),
    Claims(resource_claim_latency::Task),
    Conditions(wait_for_conditions::WaitParams),
    ControlledPods(controlled_pods::Task),
    Exec(exec::Command),
    FinishedJobs(finished_jobs::Task),
    JobLatency(job_latency::Task),
    Network(network_performance::Task),
    NetworkPolicies(network_policy_enforcement::Task),
    Nodes(wait_for_nodes::WaitParams),
    NodeSync(load_balancer_node_sync::Task),
    PodStartup(pod_startup::Task),
    Probes(network_probes::Task),
    Prometheus(prometheus::Task),
    RunningPods(running_pods::WaitParams),
    /// `SchedulingMetrics`.
    Scheduling {
        is_start: bool,
    },
    SchedulingThroughput(scheduling_throughput::Task),
    Services(service_creation_latency::Task),
    /// A call that the user skips.
    Skipped,
    Sleep {
        ns: u64,
    },
    SystemPods(test_metrics_bundle::Task),
    Timer(timer::Task),
    Unsupported(unsupported::Relevance),
    Volumes(wait_for_volumes::WaitParams),
}

/// State that a measurement keeps from `start` to `gather`.
#[derive(Default)]
pub(crate) struct MeasurementState {
    api_calls: StateSlot<api_responsiveness::State>,
    availability: StateSlot<api_availability::State>,
    claims: StateSlot<resource_claim_latency::State>,
    controlled_pods: StateSlot<controlled_pods::ControllerTracker>,
    finished_jobs: StateSlot<expected_objects::ExpectedObjects>,
    job_latency: StateSlot<execute::TrackerSet>,
    network: StateSlot<network_performance::TrafficSpec>,
    network_policies: StateSlot<network_policy_enforcement::Setup>,
    node_sync: StateSlot<load_balancer_node_sync::SyncLatencies>,
    pod_startup: StateSlot<pod_startup::State>,
    /// When the probes became ready.
    probes: StateSlot<u64>,
    prometheus: StateSlot<prometheus::State>,
    scheduling: StateSlot<control_plane_metrics::SchedulingState>,
    scheduling_throughput: StateSlot<scheduling_throughput::State>,
    services: StateSlot<service_creation_latency::ServiceTracker>,
    system_pods: StateSlot<test_metrics_bundle::State>,
    timer: timer::Timers,
}

impl MeasurementState {
    pub(crate) fn on_create(&mut self, manifest: &Value) {
        if let Some(state) = self.pod_startup.get_mut() {
            state.add_planned_pods(manifest);
        }
        if let Some(tracker) = self.controlled_pods.get_mut() {
            tracker.expected.on_create(manifest);
        }
        if let Some(tracker) = self.services.get_mut() {
            tracker.expected.on_create(manifest);
        }
        if let Some(expected) = self.finished_jobs.get_mut() {
            expected.on_create(manifest);
        }
    }

    pub(crate) fn forget_planned_pods(&mut self) {
        if let Some(state) = self.pod_startup.get_mut() {
            state.forget_planned_pods();
        }
    }

    /// Polls state that must be sampled between calls: controllers with running timeouts, services, and the resource
    /// usage of system pods.
    pub(crate) fn poll(&mut self) {
        if let Some(state) = self.controlled_pods.get_mut() {
            state.poll_if_due();
        }
        if let Some(state) = self.services.get_mut() {
            state.probe_due_services();
        }
        if let Some(state) = self.system_pods.get_mut() {
            state.poll_if_due();
        }
    }
}

/// Names the flag that skips measurements, given their methods or identifiers.
pub(crate) fn skip_flag(names: &[&str]) -> String {
    format!("--set 'skipMeasurements={}'", Value::from(names))
}

impl Task {
    /// Returns `None` if the method has no such action.
    fn read(
        method: &str,
        action: &str,
        fields: &mut Fields<'_>,
        path: &str,
    ) -> Result<Option<Self>, Failure> {
        if prometheus::MeasurementQuery::METHODS.contains(&method) {
            return Ok(prometheus::Task::read(method, action, fields)?.map(Self::Prometheus));
        }
        Ok(match method {
            "APIAvailability" => {
                api_availability::Task::read(action, fields)?.map(Self::Availability)
            }
            "APIResponsivenessPrometheus" => {
                api_responsiveness::Task::read(action, fields)?.map(Self::ApiCalls)
            }
            "Exec" => Some(Self::Exec(exec::Command::read(fields)?)),
            "DnsLookupLatency" | "InClusterNetworkLatency" => {
                network_probes::Task::read(method, action, fields)?.map(Self::Probes)
            }
            "JobLifecycleLatency" => job_latency::Task::read(action, fields)?.map(Self::JobLatency),
            "LoadBalancerNodeSyncLatency" => {
                load_balancer_node_sync::Task::read(action, fields)?.map(Self::NodeSync)
            }
            "NetworkPerformanceMetrics" => {
                network_performance::Task::read(action, fields)?.map(Self::Network)
            }
            "NetworkPolicyEnforcement" => {
                network_policy_enforcement::Task::read(action, fields)?.map(Self::NetworkPolicies)
            }
            "PodStartupLatency" => pod_startup::Task::read(action, fields)?.map(Self::PodStartup),
            "ResourceClaimAllocationLatency" => {
                resource_claim_latency::Task::read(action, fields)?.map(Self::Claims)
            }
            "SchedulingMetrics" => {
                fields.ignore_remaining();
                let is_start = matches!(action, "start" | "reset");
                (is_start || action == "gather").then_some(Self::Scheduling { is_start })
            }
            "SchedulingThroughput" => {
                scheduling_throughput::Task::read(action, fields)?.map(Self::SchedulingThroughput)
            }
            "ServiceCreationLatency" => {
                service_creation_latency::Task::read(action, fields)?.map(Self::Services)
            }
            "Sleep" => Some(Self::Sleep {
                ns: fields.required("duration", Fields::duration_ns)?,
            }),
            "ClusterOOMsTracker" | "ResourceUsageSummary" | "SystemPodMetrics" | "TestMetrics" => {
                test_metrics_bundle::Task::read(method, action, fields)?.map(Self::SystemPods)
            }
            "Timer" => timer::Task::read(action, fields)?.map(Self::Timer),
            "WaitForAvailablePVs" => Some(Self::Volumes(
                wait_for_volumes::WaitParams::for_volumes(fields)?,
            )),
            "WaitForBoundPVCs" => Some(Self::Volumes(wait_for_volumes::WaitParams::for_claims(
                fields,
            )?)),
            "WaitForControlledPodsRunning" => {
                controlled_pods::Task::read(action, fields)?.map(Self::ControlledPods)
            }
            "WaitForFinishedJobs" => {
                finished_jobs::Task::read(action, fields)?.map(Self::FinishedJobs)
            }
            "WaitForGenericK8sObjects" => Some(Self::Conditions(
                wait_for_conditions::WaitParams::read(fields)?,
            )),
            "WaitForNodes" => Some(Self::Nodes(wait_for_nodes::WaitParams::read(fields)?)),
            "WaitForRunningPods" => {
                Some(Self::RunningPods(running_pods::WaitParams::read(fields)?))
            }
            _ => {
                let Some(relevance) = unsupported::Relevance::read(method, fields)? else {
                    let message = format!(
                        "unknown ClusterLoader2 measurement method {method}; correct the name, or skip the steps that \
                         use it with --set 'skipSteps=[\"STEP_NAME\"]'"
                    );
                    return Err(invalid(path, message));
                };
                Some(Self::Unsupported(relevance))
            }
        })
    }

    /// True if the call requires an earlier `start`.
    pub(crate) fn requires_start(&self) -> bool {
        matches!(
            self,
            Self::Availability(_)
                | Self::Claims(_)
                | Self::ControlledPods(_)
                | Self::FinishedJobs(_)
                | Self::JobLatency(_)
                | Self::Network(_)
                | Self::NetworkPolicies(_)
                | Self::PodStartup(_)
                | Self::Probes(_)
                | Self::Prometheus(_)
                | Self::Scheduling { .. }
                | Self::SchedulingThroughput(_)
                | Self::Services(_)
        )
    }

    /// True if a `start` has results only after a `gather`. Methods without actions ignore `action`.
    pub(crate) fn needs_gather(&self) -> bool {
        self.requires_start()
            || matches!(
                self,
                Self::ApiCalls(_) | Self::NodeSync(_) | Self::SystemPods(_)
            )
    }

    fn needs_prometheus(&self) -> bool {
        matches!(self, Self::Probes(_) | Self::Prometheus(_))
    }

    /// Reads the files referenced by the parameters.
    pub fn read_files(
        &mut self,
        sources: &Sources,
        notes: &mut Vec<String>,
    ) -> Result<(), Failure> {
        match self {
            Self::SystemPods(test_metrics_bundle::Task::Start {
                usage: Some(usage), ..
            }) => usage.read_constraints(sources, notes),
            _ => Ok(()),
        }
    }

    pub(crate) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        match self {
            Self::ApiCalls(task) => task.run(identifier, execution),
            Self::Availability(task) => task.run(identifier, execution),
            Self::Claims(task) => task.run(identifier, execution),
            Self::Conditions(params) => params.wait(execution).await,
            Self::ControlledPods(task) => task.run(execution).await,
            Self::Exec(command) => {
                // The program may change objects.
                execution.shared.may_terminate.set(true);
                command.run(execution).await
            }
            Self::FinishedJobs(task) => task.run(execution).await,
            Self::JobLatency(task) => task.run(identifier, execution).await,
            Self::Skipped | Self::Unsupported(_) => {
                execution.is_skipped = true;
                Ok(())
            }
            Self::Network(task) => task.run(identifier, execution).await,
            Self::NetworkPolicies(task) => task.run(identifier, execution).await,
            Self::Nodes(params) => params.wait(execution).await,
            Self::NodeSync(task) => task.run(identifier, execution).await,
            Self::PodStartup(task) => task.run(identifier, execution),
            Self::Probes(task) => task.run(identifier, execution).await,
            Self::Prometheus(task) => task.run(identifier, execution),
            Self::RunningPods(params) => params.wait(execution).await,
            Self::Scheduling { is_start: true } => {
                execution
                    .state
                    .scheduling
                    .set(control_plane_metrics::SchedulingState::start());
                Ok(())
            }
            Self::Scheduling { .. } => {
                let state = execution.state.scheduling.get()?;
                execution.is_skipped = !state.gather(identifier, execution)?;
                Ok(())
            }
            Self::SchedulingThroughput(task) => task.run(identifier, execution),
            Self::Services(task) => task.run(identifier, execution).await,
            Self::Sleep { ns } => Ok(execution.sleep(ms(*ns)).await?),
            Self::SystemPods(task) => task.run(identifier, execution),
            Self::Timer(task) => task.run(identifier, execution),
            Self::Volumes(params) => params.wait(execution).await,
        }
    }
}

/// Selects the objects of a measurement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    /// Empty means all namespaces.
    pub namespace: String,
    /// Label selector, as for kubectl's `--selector`.
    pub labels: String,
    /// Field selector, as for kubectl's `--field-selector`.
    pub fields: String,
}

impl Selector {
    fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        Ok(Self {
            namespace: fields.string("namespace")?.unwrap_or_default(),
            labels: fields.string("labelSelector")?.unwrap_or_default(),
            fields: fields.string("fieldSelector")?.unwrap_or_default(),
        })
    }
}

const SEC: u64 = 1_000_000_000;
const MINUTE: u64 = 60 * SEC;
