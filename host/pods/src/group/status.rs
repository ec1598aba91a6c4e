//! Reports the progress of groups, based on their Jobs and the status messages of their runners.

use std::collections::{BTreeMap, BTreeSet};

use kperf_cluster::{
    RUN_LABEL,
    api::{Cluster, Scope, json::text_of},
};
use serde::Serialize;
use serde_json::Value;

use super::objects::GROUP_LABEL;
use crate::{
    create::list,
    error::LaunchError,
    mail::MailState,
    store::{STATE_LABEL, indexes, member_of},
};

/// Progress of a group, in kperf's terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The Job does not exist or has not started.
    Unknown,
    /// Some runners are still running.
    Running,
    Finished,
}

impl State {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Running => "running",
            Self::Finished => "finished",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Status {
    pub name: String,
    pub run: String,
    pub count: u32,
    /// Number of runners that are or were ready.
    pub ready: u32,
    /// Number of runners that are ready and still running.
    pub at_work: u32,
    /// Number of runners with a report.
    pub reported: u32,
    /// Number of runners that exited successfully.
    pub succeeded: u32,
    pub failed: u32,
    pub state: State,
    /// Start time of the Job (RFC 3339); `None` if it has not started.
    pub start: Option<String>,
}

impl Status {
    /// `states` maps each state to the runners whose latest status message has that state.
    fn of(job: &Value, states: &BTreeMap<String, BTreeSet<u32>>) -> Self {
        let number = |value: &Value| u32::try_from(value.as_u64().unwrap_or(0)).unwrap_or(0);
        let labels = &job["metadata"]["labels"];
        let status = &job["status"];
        let count = number(&job["spec"]["completions"]);
        let (succeeded, failed) = (number(&status["succeeded"]), number(&status["failed"]));
        let start = status["startTime"].as_str().map(str::to_owned);
        let none = BTreeSet::new();
        let of = |state: MailState| states.get(state.as_str()).unwrap_or(&none);
        let ended = |key: &str| indexes(status[key].as_str().unwrap_or_default());
        let ended = &ended("failedIndexes") | &ended("completedIndexes");
        let number_of = |runners: &BTreeSet<u32>| u32::try_from(runners.len()).unwrap_or(u32::MAX);
        let reported = number_of(of(MailState::Done));
        Self {
            name: text_of(&labels[GROUP_LABEL]),
            run: text_of(&labels[RUN_LABEL]),
            count,
            ready: number_of(of(MailState::Ready)) + reported,
            at_work: number_of(&(of(MailState::Ready) - &ended)),
            reported,
            succeeded,
            failed,
            state: match &start {
                None => State::Unknown,
                Some(_) if succeeded + failed >= count => State::Finished,
                Some(_) => State::Running,
            },
            start,
        }
    }
}

/// Returns the status of one group, or of all groups in a namespace, sorted by name.
pub async fn statuses(
    cluster: &Cluster,
    namespace: &str,
    group: Option<&str>,
) -> Result<Vec<Status>, LaunchError> {
    let what = "cannot get the status of runner groups";
    let selector = match group {
        Some(group) => format!("{GROUP_LABEL}={group}"),
        None => GROUP_LABEL.to_owned(),
    };
    let scope = |selector: String| Scope::namespace(namespace).labels(selector);
    let jobs = scope(selector.clone());
    let found = list(cluster, ("batch/v1", "Job"), &jobs, what).await?;
    if found.is_empty() {
        return Ok(Vec::new());
    }
    let boxes = scope(format!("{selector},{STATE_LABEL}"));
    let reading = async {
        let config_maps = cluster.kind("v1", "ConfigMap").await?;
        cluster.metadata(&config_maps, &boxes).await
    };
    let mut states: BTreeMap<String, BTreeMap<String, BTreeSet<u32>>> = BTreeMap::new();
    for metadata in reading.await.map_err(LaunchError::api(what))? {
        let label = |key: &str| text_of(&metadata["labels"][key]);
        let group = label(GROUP_LABEL);
        let name = metadata["name"].as_str().unwrap_or_default();
        let Some(runner) = member_of(&group, name) else {
            continue;
        };
        let of_group = states.entry(group).or_default();
        let of_state = of_group.entry(label(STATE_LABEL)).or_default();
        of_state.insert(runner);
    }
    let none = BTreeMap::new();
    let mut statuses: Vec<Status> = found
        .iter()
        .map(|job| {
            let name = text_of(&job["metadata"]["labels"][GROUP_LABEL]);
            Status::of(job, states.get(&name).unwrap_or(&none))
        })
        .collect();
    statuses.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(statuses)
}

#[cfg(test)]
mod tests;
