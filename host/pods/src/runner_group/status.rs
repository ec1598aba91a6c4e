//! Reports the progress of groups, based on their Jobs and the status messages of their runners.

use std::collections::{BTreeMap, BTreeSet};

use kperf_cluster::{
    RUN_LABEL,
    api::{
        Cluster, Scope,
        json_accessors::{array_items, string_or_empty},
    },
};
use serde::Serialize;
use serde_json::Value;

use super::manifests::GROUP_LABEL;
use crate::{
    create_and_list::list,
    error::LaunchError,
    report_store::{STATE_LABEL, parse_job_indexes, parse_pod_index},
    status_messages::PodState,
};

/// Progress of a group, in kperf's terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupState {
    /// The Job does not exist or has not started.
    Unknown,
    /// Some runners are still running.
    Running,
    Finished,
}

impl GroupState {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Running => "running",
            Self::Finished => "finished",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GroupStatus {
    pub name: String,
    pub run: String,
    pub count: u32,
    /// Number of runners that are or were ready.
    pub ready: u32,
    /// Number of runners that are ready and still running.
    #[serde(rename = "at_work")]
    pub active: u32,
    /// Number of runners with a report.
    pub reported: u32,
    /// Number of runners that exited successfully.
    pub succeeded: u32,
    pub failed: u32,
    pub state: GroupState,
    /// Start time of the Job (RFC 3339); `None` if it has not started.
    pub start: Option<String>,
    #[serde(skip)]
    pub(super) job: JobDetails,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct JobDetails {
    pub(super) uid: String,
    /// Number of pods that are pending or running.
    pub(super) active_pods: u32,
    /// Number of pods that the Job has created, including those that have ended.
    pub(super) created_pods: u32,
}

impl GroupStatus {
    /// Returns whether a runner has delivered a report, or is working on one.
    pub fn may_have_reports(&self) -> bool {
        self.reported > 0 || self.active > 0
    }

    /// `states` maps each state to the runners whose latest status message has that state.
    pub(super) fn from_job(job: &Value, states: &BTreeMap<String, BTreeSet<u32>>) -> Self {
        let to_u32 = |value: &Value| u32::try_from(value.as_u64().unwrap_or(0)).unwrap_or(0);
        let labels = &job["metadata"]["labels"];
        let status = &job["status"];
        let count = to_u32(&job["spec"]["completions"]);
        let (succeeded, failed) = (to_u32(&status["succeeded"]), to_u32(&status["failed"]));
        let start = status["startTime"].as_str().map(str::to_owned);
        let empty = BTreeSet::new();
        let runners_in = |state: PodState| states.get(state.as_str()).unwrap_or(&empty);
        let indexes_at = |key: &str| parse_job_indexes(status[key].as_str().unwrap_or_default());
        let ended = &indexes_at("failedIndexes") | &indexes_at("completedIndexes");
        let runner_count =
            |runners: &BTreeSet<u32>| u32::try_from(runners.len()).unwrap_or(u32::MAX);
        let reported = runner_count(runners_in(PodState::Done));
        let active_pods = to_u32(&status["active"]);
        let uncounted = ["succeeded", "failed"]
            .iter()
            .flat_map(|key| array_items(&status["uncountedTerminatedPods"][key]));
        let ending_pods = to_u32(&status["terminating"]) + uncounted.count() as u32;
        Self {
            name: string_or_empty(&labels[GROUP_LABEL]),
            run: string_or_empty(&labels[RUN_LABEL]),
            count,
            ready: runner_count(runners_in(PodState::Ready)) + reported,
            active: runner_count(&(runners_in(PodState::Ready) - &ended)),
            reported,
            succeeded,
            failed,
            state: match &start {
                None => GroupState::Unknown,
                Some(_) if succeeded + failed >= count => GroupState::Finished,
                Some(_) => GroupState::Running,
            },
            start,
            job: JobDetails {
                uid: string_or_empty(&job["metadata"]["uid"]),
                active_pods,
                created_pods: active_pods + ending_pods + succeeded + failed,
            },
        }
    }
}

/// Returns the status of one group, or of all groups in a namespace, sorted by name.
pub async fn list_statuses(
    cluster: &Cluster,
    namespace: &str,
    group: Option<&str>,
) -> Result<Vec<GroupStatus>, LaunchError> {
    let context = "cannot get the status of runner groups";
    let selector = match group {
        Some(group) => format!("{GROUP_LABEL}={group}"),
        None => GROUP_LABEL.to_owned(),
    };
    let scope = |selector: String| Scope::namespace(namespace).labels(selector);
    let job_scope = scope(selector.clone());
    let jobs = list(cluster, ("batch/v1", "Job"), &job_scope, context).await?;
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let report_scope = scope(format!("{selector},{STATE_LABEL}"));
    let reading = async {
        let config_maps = cluster.resolve_kind("v1", "ConfigMap").await?;
        cluster.list_metadata(&config_maps, &report_scope).await
    };
    let mut states: BTreeMap<String, BTreeMap<String, BTreeSet<u32>>> = BTreeMap::new();
    for metadata in reading.await.map_err(LaunchError::api(context))? {
        let label = |key: &str| string_or_empty(&metadata["labels"][key]);
        let group = label(GROUP_LABEL);
        let name = metadata["name"].as_str().unwrap_or_default();
        let Some(runner) = parse_pod_index(&group, name) else {
            continue;
        };
        let runners_by_state = states.entry(group).or_default();
        let runners = runners_by_state.entry(label(STATE_LABEL)).or_default();
        runners.insert(runner);
    }
    let empty = BTreeMap::new();
    let mut statuses: Vec<GroupStatus> = jobs
        .iter()
        .map(|job| {
            let name = string_or_empty(&job["metadata"]["labels"][GROUP_LABEL]);
            GroupStatus::from_job(job, states.get(&name).unwrap_or(&empty))
        })
        .collect();
    statuses.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(statuses)
}

#[cfg(test)]
mod tests;
