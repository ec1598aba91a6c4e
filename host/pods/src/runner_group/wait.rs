//! Waits for a group's runners to finish, and reports problems that keep its pods from running.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kperf_cluster::{
    api::{Cluster, retry_idempotent},
    pod_problems::ProblemHistory,
};
use kperf_engine::StopSignal;
use tokio::time::Instant;

use super::{
    diagnosis::diagnose_start,
    status::{GroupState, GroupStatus, list_statuses},
};
use crate::{
    error::LaunchError,
    report_store::{ClusterStore, StoreError},
    status_messages::AgreedStart,
};

/// Minimum interval between polls of a group.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Each poll lists one object per runner on the server under test, so large groups are polled less often.
const POLL_INTERVAL_PER_RUNNER: Duration = Duration::from_millis(5);
/// Minimum interval between reads of pods and events while runners are not ready.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(2);
/// This long after the agreed start, runners that are not ready have missed it, even if the clocks are skewed.
const JOIN_CUTOFF: Duration = Duration::from_secs(5);

/// Waits until all runners of a group have exited or reported. Runners that missed the start are ignored: they will not
/// run, and may never have had a pod. Fails with [`LaunchError::CannotStart`] if no runner will ever start.
///
/// A `timeout` of `None` waits indefinitely. `on_progress` is called with each change, and `on_problem` with each new
/// reason that keeps pods from running.
pub async fn wait_until_finished(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    timeout: Option<Duration>,
    stop: &StopSignal,
    on_progress: &(dyn Fn(&str) + Sync),
    on_problem: &(dyn Fn(&str) + Sync),
) -> Result<GroupStatus, LaunchError> {
    let deadline = timeout.map(|timeout| Instant::now() + timeout);
    let store = ClusterStore::new(cluster.clone(), namespace, group, stop.clone());
    let mut progress = String::new();
    let mut history = ProblemHistory::default();
    let mut next_diagnosis = Instant::now();
    while !stop.is_stopped() {
        let status = fetch_status(cluster, namespace, group, stop).await?;
        let (ready, count) = (status.ready, status.count);
        let (reported, failed) = (status.reported, status.failed);
        let text = format!(
            "{group}: {ready} of {count} runners ready, {reported} reported, {failed} failed"
        );
        if text != progress {
            on_progress(&text);
            progress = text;
        }
        if status.state == GroupState::Finished || reported == count {
            return Ok(status);
        }
        let has_only_late_runners_left = 0 < ready && ready < count && status.active == 0;
        if has_only_late_runners_left && is_past_join_cutoff(store.read_start().await?) {
            return Ok(status);
        }
        if Instant::now() >= next_diagnosis {
            next_diagnosis = Instant::now() + DIAGNOSIS_INTERVAL;
            match diagnose_start(cluster, namespace, &status).await {
                Ok(diagnosis) => {
                    let now = std::time::Instant::now();
                    let new_problems = history.update(diagnosis.problems, now);
                    if diagnosis.blocks_all_runners
                        && let Some(problem) = history.permanent(now)
                    {
                        return Err(LaunchError::CannotStart {
                            group: group.to_owned(),
                            problem: problem.to_string(),
                        });
                    }
                    for problem in new_problems {
                        on_problem(&format!("runner group {group}: {problem}"));
                    }
                }
                // The server under test may be overloaded by the runners that have started.
                Err(error) => tracing::debug!("{error}"),
            }
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(LaunchError::TimedOut {
                subject: format!("runner group {group}"),
                last_status: progress,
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
    // The outer result has the API failures, which may be retried. The inner result has all other errors.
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
