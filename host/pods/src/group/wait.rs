//! Waits for a group's runners to finish, and reports problems that keep its pods from running.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kperf_cluster::{
    api::{Cluster, Scope, json::text_of, patiently},
    track::trouble::trouble,
};
use kperf_load::Stop;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    objects::GROUP_LABEL,
    status::{State, Status, statuses},
};
use crate::{
    create::list,
    error::LaunchError,
    mail::Start,
    store::{ClusterStore, StoreError},
};

/// Minimum interval between polls of a group.
const POLL: Duration = Duration::from_millis(500);
/// Each poll lists one object per runner on the server under test, so large groups are polled less often.
const POLL_PER_RUNNER: Duration = Duration::from_millis(5);
/// Interval between reads of events while a Job has no pods.
const EVENTS: Duration = Duration::from_secs(5);
/// Time after the start beyond which no runner can join, even with a skewed clock.
const TOO_LATE: Duration = Duration::from_secs(5);

/// Waits until all runners of a group have exited or reported. Runners that missed the start are ignored: they will not
/// run, and may never have had a pod. A `timeout` of `None` waits indefinitely. `on_progress` is called with each
/// change, and with problems that keep pods from running.
pub async fn finished(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    within: Option<Duration>,
    stop: &Stop,
    say: &(dyn Fn(&str) + Sync),
) -> Result<Status, LaunchError> {
    let deadline = within.map(|within| Instant::now() + within);
    let store = ClusterStore::new(cluster.clone(), namespace, group, stop.clone());
    let (mut progress, mut problem) = (String::new(), String::new());
    let say_if_new = |last: &mut String, text: String| {
        if *last != text {
            say(&text);
            *last = text;
        }
    };
    let mut next_events = Instant::now();
    while !stop.is_stopped() {
        let status = status(cluster, namespace, group, stop).await?;
        let (ready, count) = (status.ready, status.count);
        let (reported, failed) = (status.reported, status.failed);
        let text =
            format!("{ready} of {count} runners ready, {reported} reported, {failed} failed");
        say_if_new(&mut progress, format!("{group}: {text}"));
        if status.state == State::Finished || reported == count {
            return Ok(status);
        }
        if 0 < ready && ready < count && status.at_work == 0 && is_too_late(store.start().await?) {
            return Ok(status);
        }
        if ready + failed < count {
            let pending = pods(cluster, namespace, group, "status.phase=Pending").await?;
            let mut found = pending.iter().find_map(trouble).map(|one| one.to_string());
            if pending.is_empty() && ready == 0 && Instant::now() >= next_events {
                next_events = Instant::now() + EVENTS;
                found = why_not_made(cluster, namespace, group).await;
            }
            if let Some(found) = found {
                say_if_new(&mut problem, format!("{group}: {found}"));
            }
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            let between = if problem.is_empty() { "" } else { "; " };
            return Err(LaunchError::TimedOut {
                what: format!("runner group {group}"),
                last: format!("{progress}{between}{problem}"),
            });
        }
        let next = Instant::now() + POLL.max(POLL_PER_RUNNER * count);
        tokio::select! {
            () = stop.stopped() => {}
            () = tokio::time::sleep_until(deadline.map_or(next, |deadline| deadline.min(next))) => {}
        }
    }
    Err(LaunchError::Stopped)
}

/// Fetches the status of a group, retrying while the API server is unreachable.
async fn status(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    stop: &Stop,
) -> Result<Status, LaunchError> {
    let found = patiently(stop, || async {
        match statuses(cluster, namespace, Some(group)).await {
            Err(LaunchError::Api { failure, .. }) => Err(failure),
            other => Ok(other),
        }
    });
    let failed = LaunchError::api("cannot get the status of the runner group");
    let found = found.await.map_err(failed)??;
    found.into_iter().next().ok_or_else(|| {
        let why = format!("not found in namespace {namespace}");
        StoreError::new(format!("runner group {group}"), why).into()
    })
}

fn is_too_late(start: Option<Start>) -> bool {
    let last_chance = |start: Start| Duration::from_micros(start.start_unix_us) + TOO_LATE;
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    start.is_some_and(|start| last_chance(start) < now.unwrap_or_default())
}

pub(super) async fn pods(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    field_selector: &str,
) -> Result<Vec<Value>, LaunchError> {
    let scope = Scope::namespace(namespace).labels(format!("{GROUP_LABEL}={group}"));
    let what = format!("cannot list the pods of runner group {group}");
    list(cluster, ("v1", "Pod"), &scope.fields(field_selector), &what).await
}

/// Returns the latest event about a pod that the Job could not create. Returns `None` if events cannot be read, because
/// they are only diagnostic.
async fn why_not_made(cluster: &Cluster, namespace: &str, group: &str) -> Option<String> {
    let of_job = format!("involvedObject.kind=Job,involvedObject.name={group},reason=FailedCreate");
    let scope = Scope::namespace(namespace).fields(of_job);
    let events = list(cluster, ("v1", "Event"), &scope, "cannot list events").await;
    newest_failure(&events.ok()?)
}

pub(super) fn newest_failure(events: &[Value]) -> Option<String> {
    let time = |event: &&Value| {
        let times = ["lastTimestamp", "eventTime"].map(|key| text_of(&event[key]));
        let time = times.into_iter().find(|time| !time.is_empty());
        time.unwrap_or_else(|| text_of(&event["metadata"]["creationTimestamp"]))
    };
    let is_failure = |event: &&Value| event["reason"] == "FailedCreate";
    let message = text_of(&events.iter().filter(is_failure).max_by_key(time)?["message"]);
    Some(format!("cannot create pods: FailedCreate: {message}"))
}
