//! `TestMetrics`: container restarts in `kube-system`, OOM kills, CPU and memory usage, and control plane metrics.
//! `SystemPodMetrics`, `ClusterOOMsTracker` and `ResourceUsageSummary` are its parts.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;

use super::{
    control_plane_metrics::{SchedulingState, report_metrics},
    oom_tracker,
    resource_usage::{KubeletScraper, UsageConfig},
};
use crate::summary_files::{SystemContainer, SystemPod, SystemPodMetrics};
use crate::test_config::decode::{Fields, invalid};
use crate::{
    execute::{Execution, StepError},
    names::code,
};

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        counts_restarts: bool,
        tracks_ooms: bool,
        /// `None` if CPU and memory are not measured.
        usage: Option<UsageConfig>,
        has_scheduler: bool,
    },
    Pause,
    Resume,
    Gather {
        /// `None` if the test config does not enable restart counting.
        limits: Option<RestartLimits>,
        ooms: Option<oom_tracker::OomPolicy>,
        /// True if `MetricsForE2E` includes kubelet metrics.
        include_kubelets: bool,
    },
}

/// The maximum number of restarts per container.
#[derive(Clone, Debug, Default)]
pub struct RestartLimits {
    /// Limits by container name. The key `default` applies to all other containers; without it, their limit is 0.
    by_container: BTreeMap<String, u64>,
    are_checked: bool,
    /// True if too many restarts make the test fail.
    are_enforced: bool,
}

/// Restart counts by pod and container.
pub(crate) type RestartCounts = BTreeMap<(String, String), u64>;

#[derive(Default)]
pub(crate) struct State {
    usage: Option<(UsageConfig, KubeletScraper)>,
    /// `None` unless the method is `TestMetrics`.
    scheduling: Option<SchedulingState>,
    /// `None` if restarts are not counted.
    restarts: Option<RestartCounts>,
    ooms: Option<oom_tracker::OomTracker>,
}

impl Task {
    pub(super) fn read(
        method: &str,
        action: &str,
        fields: &mut Fields<'_>,
    ) -> Result<Option<Self>, Failure> {
        let counts_restarts = matches!(method, "SystemPodMetrics" | "TestMetrics")
            && fields.boolean("systemPodMetricsEnabled")?.unwrap_or(false);
        let limits = match counts_restarts {
            true => Some(RestartLimits::read(fields)?),
            false => None,
        };
        let ooms = match method {
            "ClusterOOMsTracker" | "TestMetrics" => oom_tracker::OomPolicy::read(fields)?,
            _ => None,
        };
        let usage = match method {
            "ResourceUsageSummary" | "TestMetrics" => Some(UsageConfig::read(fields)?),
            _ => None,
        };
        let include_kubelets = fields.boolean("gatherKubeletsMetrics")?.unwrap_or(false);
        fields.ignore_remaining();
        Ok(match (action, method) {
            ("start", _) => Some(Self::Start {
                counts_restarts,
                tracks_ooms: ooms.is_some(),
                usage,
                has_scheduler: method == "TestMetrics",
            }),
            ("pauseSystemPodMetrics", "TestMetrics") | ("pause", "SystemPodMetrics") => {
                Some(Self::Pause)
            }
            ("unpauseSystemPodMetrics", "TestMetrics") | ("unpause", "SystemPodMetrics") => {
                Some(Self::Resume)
            }
            ("gather", _) => Some(Self::Gather {
                limits,
                ooms,
                include_kubelets,
            }),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        let slot = &mut execution.state.system_pods;
        match self {
            Self::Start {
                counts_restarts,
                tracks_ooms,
                usage,
                has_scheduler,
            } => slot.start(|| {
                let mut state = State {
                    usage: usage.as_ref().map(|usage| (usage.clone(), usage.start())),
                    scheduling: has_scheduler.then(SchedulingState::start),
                    ..State::default()
                };
                if *counts_restarts {
                    state.restarts = Some(restart_counts(&list_system_pods()?));
                }
                if *tracks_ooms {
                    state.ooms = Some(oom_tracker::OomTracker::start(execution.shared.context)?);
                }
                Ok(state)
            }),
            Self::Pause => Ok(()),
            // Restarts during the pause do not count.
            Self::Resume => {
                if let Some(State {
                    restarts: Some(before),
                    ..
                }) = slot.get_mut()
                {
                    *before = restart_counts(&list_system_pods()?);
                }
                Ok(())
            }
            Self::Gather {
                limits,
                ooms,
                include_kubelets,
            } => {
                let mut state = match slot.take() {
                    Err(error) if limits.is_some() || ooms.is_some() => return Err(error),
                    state => state.unwrap_or_default(),
                };
                let is_measured = gather_usage(identifier, state.usage.take(), execution)?;
                execution.is_skipped = !is_measured && state.scheduling.is_none();
                if let Some(scheduling) = &state.scheduling {
                    scheduling.gather(identifier, execution)?;
                    report_metrics(*include_kubelets, identifier, execution)?;
                }
                gather(limits.as_ref(), ooms.as_ref(), state, execution)
            }
        }
    }
}

impl State {
    pub(super) fn poll_if_due(&mut self) {
        if let Some((_, kubelets)) = &mut self.usage {
            kubelets.poll_if_due();
        }
    }
}

impl RestartLimits {
    fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let path = fields.field_path("restartCountThresholdOverrides");
        let overrides = match fields.yaml("restartCountThresholdOverrides")? {
            Value::Null => Vec::new(),
            Value::Object(overrides) => overrides.into_iter().collect(),
            _ => return Err(invalid(&path, "must be a YAML mapping")),
        };
        let overrides = overrides.into_iter().map(|(container, number)| {
            let number = number.as_u64();
            let number =
                number.ok_or_else(|| invalid(&path, "values must be non-negative integers"));
            Ok((container, number?))
        });
        Ok(Self {
            by_container: overrides.collect::<Result<_, Failure>>()?,
            are_checked: fields.boolean("enableRestartCountCheck")?.unwrap_or(false),
            are_enforced: fields.boolean("systemPodsFailureEnabled")?.unwrap_or(true),
        })
    }

    /// Returns a message for each container that restarted too often.
    fn violations(&self, metrics: &SystemPodMetrics) -> Vec<String> {
        let limit_for = |name: &str| self.by_container.get(name).copied();
        let mut violations = Vec::new();
        for pod in &metrics.pods {
            for container in &pod.containers {
                let limit = limit_for(&container.name)
                    .or_else(|| limit_for("default"))
                    .unwrap_or(0);
                if container.restart_count > limit {
                    violations.push(format!(
"container {} of pod {} restarted {}, which exceeds the threshold of {limit}",
container.name, pod.name, kperf_text::count(container.restart_count, "time")
));
                }
            }
        }
        violations
    }
}

/// Returns false if resource usage was requested but no data is available.
fn gather_usage(
    identifier: &str,
    state: Option<(UsageConfig, KubeletScraper)>,
    execution: &mut Execution<'_>,
) -> Result<bool, StepError> {
    let Some((usage, kubelets)) = state else {
        return Ok(true);
    };
    let violations = usage.gather(identifier, kubelets, execution)?;
    let is_measured = violations.is_some();
    for violation in violations.into_iter().flatten() {
        execution.report_problem(code::RESOURCE_CONSTRAINTS, violation);
    }
    Ok(is_measured)
}

fn gather(
    limits: Option<&RestartLimits>,
    oom_policy: Option<&oom_tracker::OomPolicy>,
    state: State,
    execution: &mut Execution<'_>,
) -> Result<(), StepError> {
    let not_started = |parameter: &str| {
        format!(
            "`{parameter}: true` is set in the `gather` action, so it must also be set in the `start` action"
        )
    };
    match (oom_policy, state.ooms) {
        (Some(oom_policy), Some(ooms)) => oom_policy.gather(ooms, execution)?,
        // As in ClusterLoader2, the other parts are still gathered.
        (Some(_), None) => {
            execution.report_problem(code::STEP_FAILED, not_started("clusterOOMsTrackerEnabled"));
        }
        (None, _) => {}
    }
    let Some(limits) = limits else {
        return Ok(());
    };
    let before = state.restarts;
    let before = before.ok_or_else(|| StepError::Failed(not_started("systemPodMetricsEnabled")))?;
    let mut current = list_system_pods()?;
    subtract_restarts(&mut current, &before);
    execution.report_document("SystemPodMetrics", &current);
    if limits.are_checked {
        for violation in limits.violations(&current) {
            execution.report_violation(code::CONTAINER_RESTARTS, violation, limits.are_enforced);
        }
    }
    Ok(())
}

fn list_system_pods() -> Result<SystemPodMetrics, Failure> {
    let pods = cluster::list(&Kind::new("v1", "Pod"), &Scope::namespace("kube-system"))?;
    Ok(SystemPodMetrics {
        pods: pods.iter().map(|pod| parse_system_pod(pod)).collect(),
    })
}

fn parse_system_pod(pod: &str) -> SystemPod {
    let pod: Value = serde_json::from_str(pod).unwrap_or_default();
    let text = |value: &Value, pointer: &str| {
        let text = value.pointer(pointer).and_then(Value::as_str);
        text.unwrap_or_default().to_owned()
    };
    let list = |pointer: &str| pod.pointer(pointer).and_then(Value::as_array);
    let specified = list("/spec/containers").into_iter().flatten();
    let images: BTreeMap<String, String> = specified
        .map(|container| (text(container, "/name"), text(container, "/image")))
        .collect();
    let statuses = list("/status/containerStatuses").into_iter().flatten();
    let containers = statuses.map(|status| {
        let name = text(status, "/name");
        let image = images.get(&name).cloned();
        let count = status.get("restartCount").and_then(Value::as_u64);
        let terminated = status.pointer("/lastState/terminated");
        SystemContainer {
            image: without_registry_and_tag(&image.unwrap_or_else(|| text(status, "/image"))),
            restart_count: count.unwrap_or(0),
            last_restart_reason: terminated.map(format_terminated_state).unwrap_or_default(),
            name,
        }
    });
    SystemPod {
        name: text(&pod, "/metadata/name"),
        containers: containers.collect(),
    }
}

/// Formats a `ContainerStateTerminated` as Go prints it.
fn format_terminated_state(terminated: &Value) -> String {
    let text = |key: &str| match terminated.get(key) {
        Some(Value::String(text)) => text.clone(),
        Some(Value::Number(number)) => number.to_string(),
        _ => String::new(),
    };
    let number = |key: &str| Some(text(key)).filter(|text| !text.is_empty());
    // API timestamps are whole seconds in UTC.
    let time = |key: &str| match text(key) {
        empty if empty.is_empty() => "0001-01-01 00:00:00 +0000 UTC".to_owned(),
        time => format!("{} +0000 UTC", time.replace('T', " ").trim_end_matches('Z')),
    };
    format!(
        "&ContainerStateTerminated{{ExitCode:{},Signal:{},Reason:{},Message:{},StartedAt:{},FinishedAt:{},ContainerID:{},}}",
        number("exitCode").unwrap_or_else(|| "0".to_owned()),
        number("signal").unwrap_or_else(|| "0".to_owned()),
        text("reason"),
        text("message"),
        time("startedAt"),
        time("finishedAt"),
        text("containerID"),
    )
}

fn without_registry_and_tag(image: &str) -> String {
    let image = match image.split_once('/') {
        Some((registry, rest)) if registry.contains(['.', ':']) => rest,
        _ => image,
    };
    let name_start = image.rfind('/').map_or(0, |slash| slash + 1);
    let (path, name) = image.split_at(name_start);
    let name = name.split([':', '@']).next().unwrap_or_default();
    format!("{path}{name}")
}

fn restart_counts(metrics: &SystemPodMetrics) -> RestartCounts {
    let mut counts = RestartCounts::new();
    for pod in &metrics.pods {
        for container in &pod.containers {
            let key = (pod.name.clone(), container.name.clone());
            counts.insert(key, container.restart_count);
        }
    }
    counts
}

/// Subtracts the restart counts in `before`, leaving only the restarts since then.
fn subtract_restarts(current: &mut SystemPodMetrics, before: &RestartCounts) {
    for pod in &mut current.pods {
        for container in &mut pod.containers {
            let key = (pod.name.clone(), container.name.clone());
            let before = before.get(&key).copied().unwrap_or(0);
            container.restart_count = container.restart_count.saturating_sub(before);
        }
    }
}

#[cfg(test)]
mod tests;
