//! Diagnoses why the runners of a group do not start, or have no report.

use std::collections::BTreeMap;

use kperf_cluster::{
    api::{
        Cluster, Code, Scope,
        json_accessors::{array_items, string_or_empty},
    },
    pod_problems::{
        FAILED_CREATE_SELECTOR, Persistence, PodProblem, diagnose_events, diagnose_pod,
        diagnose_pods,
    },
};
use serde_json::Value;

use super::{
    manifests::GROUP_LABEL,
    status::{GroupState, GroupStatus, list_statuses},
};
use crate::{create_and_list::list, error::LaunchError};

/// Annotation on a Job's pod that holds the runner's index.
const COMPLETION_INDEX_ANNOTATION: &str = "batch.kubernetes.io/job-completion-index";
/// Container runtimes report a process that a signal killed as this exit code plus the signal's number.
const SIGNAL_EXIT_CODE_BASE: i64 = 128;

/// The problems that currently keep runners from starting.
#[derive(Debug, Default)]
pub struct StartProblems {
    pub problems: Vec<PodProblem>,
    /// Whether lasting problems block every runner, so that the group cannot deliver any report.
    pub(super) blocks_all_runners: bool,
}

impl StartProblems {
    fn new(status: &GroupStatus, pending_pods: &[Value], creation: Option<PodProblem>) -> Self {
        let is_lasting = |problem: &&PodProblem| problem.persistence != Persistence::Transient;
        let mut problems = diagnose_pods(pending_pods);
        // The Job's status may lag behind the list of pods.
        let unfinished_pods = pending_pods.len().max(status.job.active_pods as usize);
        let are_all_pods_blocked = problems.iter().filter(is_lasting).count() == unfinished_pods;
        problems.extend(creation);
        Self {
            blocks_all_runners: are_all_pods_blocked
                && !status.may_have_reports()
                && problems.iter().any(|problem| is_lasting(&problem)),
            problems,
        }
    }
}

/// Sends no request if all runners have started. Works without permission to list pods or events, with fewer details.
pub async fn diagnose_start(
    cluster: &Cluster,
    namespace: &str,
    status: &GroupStatus,
) -> Result<StartProblems, LaunchError> {
    if status.state == GroupState::Finished || status.ready >= status.count {
        return Ok(StartProblems::default());
    }
    let pending = match list_pods(cluster, namespace, &status.name, "status.phase=Pending").await {
        Err(LaunchError::Api { failure, .. }) if failure.code == Code::Forbidden => Vec::new(),
        listed => listed?,
    };
    let creation = diagnose_pod_creation(cluster, namespace, status).await;
    Ok(StartProblems::new(status, &pending, creation))
}

/// Returns why the Job has not created all pods. A Job has no condition for this, only events.
async fn diagnose_pod_creation(
    cluster: &Cluster,
    namespace: &str,
    status: &GroupStatus,
) -> Option<PodProblem> {
    let (name, created, count) = (&status.name, status.job.created_pods, status.count);
    if status.state != GroupState::Running || created >= count {
        return None;
    }
    // Events outlive their Job, so its name would also select the events of a deleted group.
    let uid = &status.job.uid;
    let selector = format!("{FAILED_CREATE_SELECTOR},involvedObject.uid={uid}");
    let scope = Scope::namespace(namespace).fields(selector);
    match list(cluster, ("v1", "Event"), &scope, "cannot list events").await {
        Ok(events) => diagnose_events(&events).pop(),
        Err(LaunchError::Api { failure, .. }) if failure.code == Code::Forbidden => {
            Some(PodProblem {
                object: format!("Job/{name}"),
                reason: "PodsNotCreated".to_owned(),
                message: format!(
                    "{created} of {count} pods exist; Pod Security, a quota or a webhook may reject the others; to see \
                     the reason, you need permission to list events in namespace {namespace}"
                ),
                persistence: Persistence::Transient,
            })
        }
        Err(error) => {
            tracing::debug!("{error}");
            None
        }
    }
}

/// What the pod or the process of a runner reveals about its missing report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingRunner {
    /// Empty if the runner has no pod.
    pub name: String,
    pub node: String,
    pub reason: String,
    pub has_exited: bool,
    /// The end of the runner's log.
    pub log: String,
}

impl MissingRunner {
    /// Returns `None` for a pod that is starting, is running or has succeeded.
    fn from_pod(pod: &Value) -> Option<Self> {
        let problem = diagnose_pod(pod)?;
        let status = &pod["status"];
        let terminated = array_items(&status["containerStatuses"])
            .map(|container| &container["state"]["terminated"])
            .find(|terminated| terminated.is_object());
        let (reason, log) = match (status["reason"].as_str(), terminated) {
            // The kubelet evicted or rejected the pod, which explains the container's exit code.
            (Some(reason), _) => (
                with_message(reason, &string_or_empty(&status["message"])),
                String::new(),
            ),
            (None, Some(terminated)) => describe_termination(terminated),
            (None, None) => (
                with_message(&problem.reason, &problem.message),
                String::new(),
            ),
        };
        Some(Self {
            name: problem.object,
            node: string_or_empty(&pod["spec"]["nodeName"]),
            reason,
            has_exited: terminated.is_some() || status["phase"] == "Failed",
            log,
        })
    }
}

fn with_message(reason: &str, message: &str) -> String {
    match message {
        "" => reason.to_owned(),
        message => format!("{reason}: {message}"),
    }
}

/// Returns the reason for a container's termination, and the end of its log.
fn describe_termination(terminated: &Value) -> (String, String) {
    let code = terminated["exitCode"].as_i64().unwrap_or_default();
    let exit = match code.saturating_sub(SIGNAL_EXIT_CODE_BASE) {
        signal @ 1..=64 => format!("exit code {code}, signal {signal}"),
        _ => format!("exit code {code}"),
    };
    // With `FallbackToLogsOnError`, the message is the end of the log, unless the container never ran.
    let message = string_or_empty(&terminated["message"]);
    match terminated["reason"].as_str().unwrap_or("Error") {
        "Error" => (exit, message),
        "OOMKilled" => (
            format!("OOMKilled ({exit}); raise the runners' memory limit"),
            message,
        ),
        reason => (with_message(reason, &message), String::new()),
    }
}

/// Determines from the pods and the Job why runners have no report. The map is keyed by runner index.
pub async fn diagnose_missing_runners(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
) -> Result<BTreeMap<u32, MissingRunner>, LaunchError> {
    let mut missing = BTreeMap::new();
    for status in list_statuses(cluster, namespace, Some(group)).await? {
        if let Some(problem) = diagnose_pod_creation(cluster, namespace, &status).await {
            // The problem does not name runners. Assign it to all, and correct those that have a pod below.
            let without_pod = MissingRunner {
                reason: with_message(&problem.reason, &problem.message),
                ..MissingRunner::default()
            };
            missing.extend((0..status.count).map(|index| (index, without_pod.clone())));
        }
    }
    for pod in list_pods(cluster, namespace, group, "").await? {
        let index = pod["metadata"]["annotations"][COMPLETION_INDEX_ANNOTATION].as_str();
        let Some(index) = index.and_then(|index| index.parse::<u32>().ok()) else {
            continue;
        };
        match MissingRunner::from_pod(&pod) {
            Some(runner) => missing.insert(index, runner),
            None => missing.remove(&index),
        };
    }
    Ok(missing)
}

async fn list_pods(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    field_selector: &str,
) -> Result<Vec<Value>, LaunchError> {
    let scope = Scope::namespace(namespace)
        .labels(format!("{GROUP_LABEL}={group}"))
        .fields(field_selector);
    let context = format!("cannot list the pods of runner group {group}");
    list(cluster, ("v1", "Pod"), &scope, &context).await
}

#[cfg(test)]
mod tests;
