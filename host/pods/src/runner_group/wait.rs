//! Waits for a group's runners to finish, and reports problems that keep its pods from running.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kperf_cluster::{
    api::{Cluster, Scope, json_accessors::string_or_empty, retry_idempotent},
    pod_problems::diagnose_pod,
};
use kperf_engine::StopSignal;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    manifests::GROUP_LABEL,
    status::{GroupState, GroupStatus, list_statuses},
};
use crate::{
    create_and_list::list,
    error::LaunchError,
    report_store::{ClusterStore, StoreError},
    status_messages::AgreedStart,
};

/// Minimum interval between polls of a group.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Each poll lists one object per runner on the server under test, so large groups are polled less often.
const POLL_INTERVAL_PER_RUNNER: Duration = Duration::from_millis(5);
/// Interval between reads of events while a Job has no pods.
const EVENT_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Time after the start beyond which no runner can join, even with a skewed clock.
const JOIN_CUTOFF: Duration = Duration::from_secs(5);

/// Waits until all runners of a group have exited or reported. Runners that missed the start are ignored: they will not
/// run, and may never have had a pod. A `timeout` of `None` waits indefinitely. `on_progress` is called with each
/// change, and with problems that keep pods from running.
pub async fn wait_until_finished(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    timeout: Option<Duration>,
    stop: &StopSignal,
    on_progress: &(dyn Fn(&str) + Sync),
) -> Result<GroupStatus, LaunchError> {
    let deadline = timeout.map(|timeout| Instant::now() + timeout);
    let store = ClusterStore::new(cluster.clone(), namespace, group, stop.clone());
    let (mut progress, mut problem) = (String::new(), String::new());
    let report_if_changed = |last: &mut String, text: String| {
        if *last != text {
            on_progress(&text);
            *last = text;
        }
    };
    let mut next_events = Instant::now();
    while !stop.is_stopped() {
        let status = fetch_status(cluster, namespace, group, stop).await?;
        let (ready, count) = (status.ready, status.count);
        let (reported, failed) = (status.reported, status.failed);
        let text =
            format!("{ready} of {count} runners ready, {reported} reported, {failed} failed");
        report_if_changed(&mut progress, format!("{group}: {text}"));
        if status.state == GroupState::Finished || reported == count {
            return Ok(status);
        }
        if 0 < ready
            && ready < count
            && status.active == 0
            && is_past_join_cutoff(store.read_start().await?)
        {
            return Ok(status);
        }
        if ready + failed < count {
            let pending = list_pods(cluster, namespace, group, "status.phase=Pending").await?;
            let mut new_problem = pending
                .iter()
                .find_map(diagnose_pod)
                .map(|pod_problem| pod_problem.to_string());
            if pending.is_empty() && ready == 0 && Instant::now() >= next_events {
                next_events = Instant::now() + EVENT_POLL_INTERVAL;
                new_problem = pod_creation_failure(cluster, namespace, group).await;
            }
            if let Some(new_problem) = new_problem {
                report_if_changed(&mut problem, format!("{group}: {new_problem}"));
            }
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            let separator = if problem.is_empty() { "" } else { "; " };
            return Err(LaunchError::TimedOut {
                subject: format!("runner group {group}"),
                last_status: format!("{progress}{separator}{problem}"),
            });
        }
        let next = Instant::now() + POLL_INTERVAL.max(POLL_INTERVAL_PER_RUNNER * count);
        tokio::select! {
            () = stop.stopped() => {}
            () = tokio::time::sleep_until(deadline.map_or(next, |deadline| deadline.min(next))) => {}
        }
    }
    Err(LaunchError::Stopped)
}

/// Fetches the status of a group, retrying while the API server is unreachable.
async fn fetch_status(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    stop: &StopSignal,
) -> Result<GroupStatus, LaunchError> {
    let request = retry_idempotent(stop, || async {
        match list_statuses(cluster, namespace, Some(group)).await {
            Err(LaunchError::Api { failure, .. }) => Err(failure),
            other => Ok(other),
        }
    });
    let api_error = LaunchError::api("cannot get the status of the runner group");
    let group_statuses = request.await.map_err(api_error)??;
    group_statuses.into_iter().next().ok_or_else(|| {
        let reason = format!("not found in namespace {namespace}");
        StoreError::new(format!("runner group {group}"), reason).into()
    })
}

fn is_past_join_cutoff(start: Option<AgreedStart>) -> bool {
    let cutoff = |start: AgreedStart| Duration::from_micros(start.start_unix_us) + JOIN_CUTOFF;
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    start.is_some_and(|start| cutoff(start) < now.unwrap_or_default())
}

pub(super) async fn list_pods(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    field_selector: &str,
) -> Result<Vec<Value>, LaunchError> {
    let scope = Scope::namespace(namespace).labels(format!("{GROUP_LABEL}={group}"));
    let context = format!("cannot list the pods of runner group {group}");
    list(
        cluster,
        ("v1", "Pod"),
        &scope.fields(field_selector),
        &context,
    )
    .await
}

/// Returns the latest event about a pod that the Job could not create. Returns `None` if events cannot be read, because
/// they are only diagnostic.
async fn pod_creation_failure(cluster: &Cluster, namespace: &str, group: &str) -> Option<String> {
    let selector =
        format!("involvedObject.kind=Job,involvedObject.name={group},reason=FailedCreate");
    let scope = Scope::namespace(namespace).fields(selector);
    let events = list(cluster, ("v1", "Event"), &scope, "cannot list events").await;
    newest_failure(&events.ok()?)
}

pub(super) fn newest_failure(events: &[Value]) -> Option<String> {
    let time = |event: &&Value| {
        let times = ["lastTimestamp", "eventTime"].map(|key| string_or_empty(&event[key]));
        let time = times.into_iter().find(|time| !time.is_empty());
        time.unwrap_or_else(|| string_or_empty(&event["metadata"]["creationTimestamp"]))
    };
    let is_failure = |event: &&Value| event["reason"] == "FailedCreate";
    let message = string_or_empty(&events.iter().filter(is_failure).max_by_key(time)?["message"]);
    Some(format!("cannot create pods: FailedCreate: {message}"))
}
