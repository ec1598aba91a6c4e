//! ClusterLoader2's measurements. Each module decodes and runs the calls of one method, or of a few similar methods.
//!
//! All calls are decoded before the run, so that unsupported calls are detected before anything is created.

pub mod api_calls;
mod availability;
mod claims;
mod conditions;
mod control_plane;
pub mod controlled_pods;
mod exec;
mod finished_jobs;
mod job_latency;
pub mod limits;
mod network;
mod network_policies;
mod node_sync;
mod nodes;
mod ooms;
pub mod pod_startup;
mod probes;
pub(crate) mod prometheus;
mod running_pods;
mod scheduling_throughput;
mod services;
mod system_pods;
mod timer;
mod times;
mod usage;
mod volumes;

use kperf_sdk::Failure;
use serde_json::{Map, Value};
use workload::ms;

use crate::cl2::decode::{Fields, UnknownKeys, invalid};
use crate::cl2::source::Sources;
use crate::execute::{self, Execution, Kept, Trouble};

pub(crate) use control_plane::note_login;
pub(crate) use nodes::takes_pods;
pub(crate) use timer::note_shorter_waits;

#[derive(Clone, Debug)]
pub struct Call {
    pub method: String,
    /// Calls with the same method and identifier share state: `gather` finishes the measurement that `start` started.
    pub identifier: String,
    /// The action, such as `start` or `gather`. Empty for methods with a single action.
    pub verb: String,
    pub task: Task,
    /// Path in the test config, for messages.
    pub path: String,
    /// The name of the step's entry in ClusterLoader2's JUnit report, such as `[02] - PodStartupLatency`.
    pub entry: String,
}

/// The decoded action and parameters of a call, with one variant per method.
#[derive(Clone, Debug)]
pub enum Task {
    ApiCalls(api_calls::Task),
    Availability(availability::Task),
    Claims(claims::Task),
    Conditions(conditions::Wanted),
    ControlledPods(controlled_pods::Task),
    Exec(exec::Command),
    FinishedJobs(finished_jobs::Task),
    JobLatency(job_latency::Task),
    /// An unsupported method. `is_required` means that later steps rely on the call.
    LeftOut {
        is_waited_for: bool,
    },
    Network(network::Task),
    NetworkPolicies(network_policies::Task),
    Nodes(nodes::Wanted),
    NodeSync(node_sync::Task),
    PodStartup(pod_startup::Task),
    Probes(probes::Task),
    Prometheus(prometheus::Task),
    RunningPods(running_pods::Wanted),
    /// `SchedulingMetrics`.
    Scheduling {
        is_start: bool,
    },
    SchedulingThroughput(scheduling_throughput::Task),
    Services(services::Task),
    Sleep {
        ns: u64,
    },
    SystemPods(system_pods::Task),
    Timer(timer::Task),
    Volumes(volumes::Wanted),
}

/// State that a measurement keeps from `start` to `gather`.
#[derive(Default)]
pub(crate) struct Started {
    api_calls: Kept<api_calls::Started>,
    availability: Kept<availability::Probed>,
    claims: Kept<claims::Followed>,
    controlled_pods: Kept<controlled_pods::Followed>,
    finished_jobs: Kept<Selector>,
    job_latency: Kept<execute::Followed>,
    network: Kept<network::Traffic>,
    network_policies: Kept<network_policies::Setup>,
    node_sync: Kept<node_sync::Synced>,
    pod_startup: Kept<pod_startup::Followed>,
    /// When the probes became ready.
    probes: Kept<u64>,
    prometheus: Kept<prometheus::Started>,
    scheduling: Kept<control_plane::Scheduling>,
    scheduling_throughput: Kept<scheduling_throughput::Followed>,
    services: Kept<services::Followed>,
    system_pods: Kept<system_pods::Started>,
    timer: timer::Timers,
}

impl Started {
    /// Polls state that must be sampled between calls: controllers with running timeouts, services, and the resource
    /// usage of system pods.
    pub(crate) fn look(&mut self) {
        if let Some(followed) = self.controlled_pods.get_mut() {
            followed.look_in_passing();
        }
        if let Some(followed) = self.services.get_mut() {
            followed.call_due_services();
        }
        if let Some(started) = self.system_pods.get_mut() {
            started.look_in_passing();
        }
    }
}

/// Unsupported methods that create their own objects and traffic. If they were skipped, the test would do nothing and
/// pass.
const MAKE_A_WORKLOAD: [&str; 2] = ["DNSPerformanceK8sHostnames", "NetworkPolicySoakMeasurement"];

const SKIP: &str = "skip its steps with --set 'skipSteps=[\"NAME\"]'";

/// The measurements that `SLOMeasurement` expands to.
const SLOS: [&str; 2] = ["DnsLookupLatency", "SchedulingThroughputPrometheus"];

/// Unsupported ClusterLoader2 methods that a test can safely skip.
const LEFT_OUT: [&str; 12] = [
    "BlockProfile",
    "CPUProfile",
    "ChaosMonkey",
    "CiliumEndpointPropagationDelay",
    "DnsPropagation",
    "EtcdMetrics",
    "InClusterAPIServerRequestLatency",
    "KubeStateMetricsLatency",
    "MemoryProfile",
    "MetricsForE2E",
    "NodeHealthTracker",
    "PodPeriodicCommand",
];

/// Unsupported methods that later steps depend on.
const WAITED_FOR: [&str; 2] = ["WaitForResourceClaims", "RestartApiserver"];

impl Task {
    /// Returns `None` if the method has no such action.
    fn read(
        method: &str,
        verb: &str,
        fields: &mut Fields<'_>,
        path: &str,
    ) -> Result<Option<Self>, Failure> {
        if prometheus::Question::METHODS.contains(&method) {
            return Ok(prometheus::Task::read(method, verb, fields)?.map(Self::Prometheus));
        }
        Ok(match method {
            "APIAvailability" => availability::Task::read(verb, fields)?.map(Self::Availability),
            "APIResponsivenessPrometheus" => {
                api_calls::Task::read(verb, fields)?.map(Self::ApiCalls)
            }
            "Exec" => Some(Self::Exec(exec::Command::read(fields)?)),
            "DnsLookupLatency" | "InClusterNetworkLatency" => {
                probes::Task::read(method, verb, fields)?.map(Self::Probes)
            }
            "JobLifecycleLatency" => job_latency::Task::read(verb, fields)?.map(Self::JobLatency),
            "LoadBalancerNodeSyncLatency" => {
                node_sync::Task::read(verb, fields)?.map(Self::NodeSync)
            }
            "NetworkPerformanceMetrics" => network::Task::read(verb, fields)?.map(Self::Network),
            "NetworkPolicyEnforcement" => {
                network_policies::Task::read(verb, fields)?.map(Self::NetworkPolicies)
            }
            "PodStartupLatency" => pod_startup::Task::read(verb, fields)?.map(Self::PodStartup),
            "ResourceClaimAllocationLatency" => claims::Task::read(verb, fields)?.map(Self::Claims),
            "SchedulingMetrics" => {
                fields.ignore_rest();
                let is_start = matches!(verb, "start" | "reset");
                (is_start || verb == "gather").then_some(Self::Scheduling { is_start })
            }
            "SchedulingThroughput" => {
                scheduling_throughput::Task::read(verb, fields)?.map(Self::SchedulingThroughput)
            }
            "ServiceCreationLatency" => services::Task::read(verb, fields)?.map(Self::Services),
            "Sleep" => Some(Self::Sleep {
                ns: fields.required("duration", Fields::duration_ns)?,
            }),
            "ClusterOOMsTracker" | "ResourceUsageSummary" | "SystemPodMetrics" | "TestMetrics" => {
                system_pods::Task::read(method, verb, fields)?.map(Self::SystemPods)
            }
            "Timer" => timer::Task::read(verb, fields)?.map(Self::Timer),
            "WaitForAvailablePVs" => Some(Self::Volumes(volumes::Wanted::volumes(fields)?)),
            "WaitForBoundPVCs" => Some(Self::Volumes(volumes::Wanted::claims(fields)?)),
            "WaitForControlledPodsRunning" => {
                controlled_pods::Task::read(verb, fields)?.map(Self::ControlledPods)
            }
            "WaitForFinishedJobs" => {
                finished_jobs::Task::read(verb, fields)?.map(Self::FinishedJobs)
            }
            "WaitForGenericK8sObjects" => Some(Self::Conditions(conditions::Wanted::read(fields)?)),
            "WaitForNodes" => Some(Self::Nodes(nodes::Wanted::read(fields)?)),
            "WaitForRunningPods" => Some(Self::RunningPods(running_pods::Wanted::read(fields)?)),
            _ if LEFT_OUT.contains(&method) || WAITED_FOR.contains(&method) => {
                fields.ignore_rest();
                Some(Self::LeftOut {
                    is_waited_for: WAITED_FOR.contains(&method),
                })
            }
            _ => {
                let message = format!(
                    "unknown ClusterLoader2 measurement method {method}; correct the name, or {SKIP}"
                );
                return Err(invalid(path, message));
            }
        })
    }

    /// True if the call requires an earlier `start`.
    pub(crate) fn needs_a_start(&self) -> bool {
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
            Self::SystemPods(system_pods::Task::Start {
                usage: Some(usage), ..
            }) => usage.read_limits(sources, notes),
            _ => Ok(()),
        }
    }

    pub(crate) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), Trouble> {
        match self {
            Self::ApiCalls(task) => task.run(identifier, execution),
            Self::Availability(task) => task.run(identifier, execution),
            Self::Claims(task) => task.run(identifier, execution),
            Self::Conditions(wanted) => wanted.wait(execution).await,
            Self::ControlledPods(task) => task.run(execution).await,
            Self::Exec(command) => {
                // The program may change objects.
                execution.shared.may_terminate.set(true);
                command.run(execution).await
            }
            Self::FinishedJobs(task) => task.run(execution).await,
            Self::JobLatency(task) => task.run(identifier, execution).await,
            Self::LeftOut {
                is_waited_for: true,
            } => Err(Trouble::Step(
                "this measurement method is not supported".to_owned(),
            )),
            Self::LeftOut { .. } => {
                execution.is_left_out = true;
                Ok(())
            }
            Self::Network(task) => task.run(identifier, execution).await,
            Self::NetworkPolicies(task) => task.run(identifier, execution).await,
            Self::Nodes(wanted) => wanted.wait(execution).await,
            Self::NodeSync(task) => task.run(identifier, execution).await,
            Self::PodStartup(task) => task.run(identifier, execution),
            Self::Probes(task) => task.run(identifier, execution).await,
            Self::Prometheus(task) => task.run(identifier, execution),
            Self::RunningPods(wanted) => wanted.wait(execution).await,
            Self::Scheduling { is_start: true } => {
                execution
                    .started
                    .scheduling
                    .keep(control_plane::Scheduling::start());
                Ok(())
            }
            Self::Scheduling { .. } => {
                let started = execution.started.scheduling.get()?;
                execution.is_left_out = !started.gather(identifier, execution)?;
                Ok(())
            }
            Self::SchedulingThroughput(task) => task.run(identifier, execution),
            Self::Services(task) => task.run(identifier, execution).await,
            Self::Sleep { ns } => Ok(execution.pause(ms(*ns)).await?),
            Self::SystemPods(task) => task.run(identifier, execution),
            Self::Timer(task) => task.run(identifier, execution),
            Self::Volumes(wanted) => wanted.wait(execution).await,
        }
    }
}

impl Call {
    /// Decodes the entry at `index` in a step's `measurements`. An entry may have several instances.
    pub fn read_all(
        value: &Value,
        number: usize,
        path: &str,
        unknown: &mut UnknownKeys,
    ) -> Result<Vec<Self>, Failure> {
        let mut fields = Fields::of(value, path)?;
        let method = fields.required_string("method")?;
        let identifier = fields.string("identifier")?.unwrap_or_default();
        let params = fields.object("params")?;
        let instances = fields.list("instances")?;
        fields.finish(unknown);
        if identifier.is_empty() == instances.is_empty() {
            let message = "exactly one of identifier and instances must be set";
            return Err(invalid(path, message));
        }
        if MAKE_A_WORKLOAD.contains(&&*method) {
            let message =
                format!("{method} generates its own workload and is not supported; {SKIP}");
            return Err(invalid(path, message));
        }
        let methods = match &*method {
            "SLOMeasurement" => &SLOS[..],
            method => &[method],
        };
        let entry = format!("[{number:02}] - {identifier}");
        let mut calls = Vec::new();
        let mut add = |identifier: &str, params: &Map<String, Value>, path: &str| {
            for method in methods {
                let mut params = params.clone();
                // Per-method parameter overrides of `SLOMeasurement`.
                let own = params.get("overrides").and_then(|all| all.get(method));
                if let Some(Value::Object(own)) = own.cloned() {
                    params.extend(own);
                }
                let mut call = Self::read(method, &params, path, unknown)?;
                identifier.clone_into(&mut call.identifier);
                call.entry.clone_from(&entry);
                calls.push(call);
            }
            Ok::<(), Failure>(())
        };
        if instances.is_empty() {
            add(&identifier, &params, path)?;
        }
        for (at, value) in instances.iter().enumerate() {
            let path = format!("{path}.instances[{at}]");
            let mut fields = Fields::of(value, path.clone())?;
            let mut all = params.clone();
            all.extend(fields.object("params")?);
            add(&fields.required_string("identifier")?, &all, &path)?;
        }
        Ok(calls)
    }

    fn read(
        method: &str,
        params: &Map<String, Value>,
        path: &str,
        unknown: &mut UnknownKeys,
    ) -> Result<Self, Failure> {
        let mut fields = Fields::of_params(params, format!("{path}.params"));
        let verb = fields.string("action")?.unwrap_or_default();
        let Some(task) = Task::read(method, &verb, &mut fields, path)? else {
            return Err(match &*verb {
                "" => invalid(&fields.path_of("action"), "is required"),
                _ => invalid(path, format!("unknown action `{verb}` for {method}")),
            });
        };
        fields.finish(unknown);
        Ok(Self {
            method: method.to_owned(),
            identifier: String::new(),
            verb,
            task,
            path: path.to_owned(),
            entry: String::new(),
        })
    }

    /// Describes how the call's results differ without Prometheus.
    fn otherwise(&self) -> Option<&'static str> {
        matches!(self.task, Task::ApiCalls(_)).then_some(api_calls::OTHERWISE)
    }

    /// Returns a message, starting with the method name, about what the call does not measure. Returns `None` if the
    /// call is fully supported.
    pub fn left_out(&self) -> Option<String> {
        let method = &self.method;
        match &self.task {
            Task::LeftOut {
                is_waited_for: true,
            } => Some(format!(
                "{method} is not supported; the step that uses it fails"
            )),
            Task::LeftOut { .. } => Some(format!("{method} is not supported and is skipped")),
            Task::Availability(availability::Task::Start {
                wants_hosts: true, ..
            }) => Some(availability::LEFT_OUT.to_owned()),
            _ => None,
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
