//! Launches a network benchmark, waits for its results, and cleans up.
//!
//! When the wait ends for any reason, the orchestrator's pod is deleted first, so that it stores its results within its
//! grace period. The benchmark continues while the API server is unavailable. If the cluster may hold results that
//! could not be read, nothing is deleted.

use std::{sync::Arc, time::Duration};

use kperf_cluster::{
    Session,
    api::{Cluster, Code, DeleteOptions, ListLimits, Scope, is_retryable, retry_idempotent},
    pod_problems::{
        IMAGE_PULL_GRACE_PERIOD, Persistence, PodProblem, ProblemHistory, diagnose_pods,
    },
    session::cleanup::{self, CleanupReport},
};
use kperf_engine::StopSignal;
use tokio::time::{Instant, sleep};

use super::{
    manifests::{ORCHESTRATOR, ORCHESTRATOR_INDEX, STORE_NAME, objects, worker_counts},
    permissions,
    spec::{LaunchSpec, SpecError},
};
use crate::{
    create_and_list::{create_all, create_one},
    error::LaunchError,
    manifest_fragments::{NamespaceError, TERMINATION_GRACE_SECONDS},
    report_store::{ClusterStore, Store, StoreError},
    status_messages::StatusMessage,
};

/// Interval between polls of the pods and the results.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between polls of a terminating orchestrator.
const TERMINATION_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout for deleting all objects, in addition to the timeout of the run.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);

/// Progress to show to the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LaunchEvent<'a> {
    Created {
        objects: usize,
    },
    /// A problem that keeps a pod from running; reported once for each reason.
    PodProblem(&'a PodProblem),
    /// A message from the orchestrator.
    Orchestrator(&'a str),
    /// The API server is unavailable, and requests are retried; reported once per outage.
    ApiUnavailable(&'a str),
    /// The orchestrator is being terminated, so that it stores its results.
    StoppingOrchestrator,
    CleaningUp,
    /// The object or the error for which the cleanup waits.
    CleanupWaiting(String),
}

#[derive(Debug)]
pub struct LaunchOutcome {
    /// The orchestrator's final status.
    pub outcome: Result<StatusMessage, LaunchError>,
    /// The results file. It may exist even if the outcome is an error, and then covers only some tasks.
    pub results: Option<Vec<u8>>,
    /// The error from reading results that are, or may be, in the cluster. If set, nothing is deleted.
    pub read_error: Option<StoreError>,
    pub cleanup: CleanupReport,
}

/// Launches a benchmark, waits for its results, and cleans up.
///
/// `stop` ends the wait: the orchestrator stores its partial results, and the cleanup starts. An abort also cancels
/// these steps; the leftover objects can be found by the run's label. Takes at most the run's deadline, plus four times
/// its timeout, plus two minutes.
pub async fn launch(
    cluster: &Cluster,
    spec: &LaunchSpec,
    stop: &StopSignal,
    progress: &(dyn Fn(LaunchEvent<'_>) + Sync),
) -> LaunchOutcome {
    let mut launched = LaunchOutcome {
        outcome: Err(LaunchError::Stopped),
        results: None,
        read_error: None,
        cleanup: CleanupReport::default(),
    };
    let session = match create_session(cluster, spec, stop) {
        Ok(session) => session,
        Err(error) => {
            launched.outcome = Err(error);
            return launched;
        }
    };
    let new_store = |stop| {
        let store = ClusterStore::new(cluster.clone(), &spec.namespace, STORE_NAME, stop);
        Store::Cluster(store)
    };
    // The second store ignores `stop`, because the results are still read after a stop.
    let (store, uninterruptible_store) = (new_store(stop.clone()), new_store(StopSignal::new()));
    launched.outcome = tokio::select! {
        biased;
        () = stop.stopped() => Err(LaunchError::Stopped),
        outcome = run(&session, &store, spec, progress) => outcome,
    };
    let status = match &launched.outcome {
        Ok(status) => Some(status.clone()),
        // The benchmark continues without this command.
        Err(_) if spec.keep => None,
        Err(_) => tokio::select! {
            biased;
            () = stop.aborted() => None,
            status = stop_orchestrator(&session, &uninterruptible_store, spec, progress) => status.unwrap_or_else(|error| {
                launched.read_error = Some(error);
                None
            }),
        },
    };
    if let Some(status) = status.filter(|status| status.parts > 0) {
        tokio::select! {
            biased;
            () = stop.aborted() => {}
            result = uninterruptible_store.read_report(ORCHESTRATOR_INDEX, &status, None) => match result {
                Ok(bytes) => launched.results = Some(bytes),
                // If the results were deleted in the meantime, there is nothing to keep for a later attempt.
                Err(error) if spec.keep || error.is_not_found => {
                    // Keep the first error, which is more informative.
                    if launched.outcome.is_ok() {
                        launched.outcome = Err(error.into());
                    }
                }
                Err(error) => launched.read_error = Some(error),
            },
        }
    }
    if spec.keep || launched.read_error.is_some() {
        return launched;
    }
    launched.cleanup = clean_up(cluster, &session, spec, stop, progress).await;
    launched
}

/// Deletes the objects that the session has created, unless an abort cancels the cleanup.
async fn clean_up(
    cluster: &Cluster,
    session: &Session,
    spec: &LaunchSpec,
    stop: &StopSignal,
    progress: &(dyn Fn(LaunchEvent<'_>) + Sync),
) -> CleanupReport {
    progress(LaunchEvent::CleaningUp);
    let recorded = session.objects();
    let mut last_blocker = None;
    let on_progress = |current: &cleanup::CleanupProgress| {
        if current.blocker != last_blocker
            && let Some(blocker) = &current.blocker
        {
            progress(LaunchEvent::CleanupWaiting(blocker.clone()));
            last_blocker = Some(blocker.clone());
        }
    };
    tokio::select! {
        biased;
        () = stop.aborted() => CleanupReport {
            errors: vec!["cleanup aborted".to_owned()],
            ..CleanupReport::default()
        },
        report = cleanup::clean_up(cluster, &spec.run, Some(&recorded), spec.timeout + CLEANUP_TIMEOUT, on_progress) => report,
    }
}

fn create_session(
    cluster: &Cluster,
    spec: &LaunchSpec,
    stop: &StopSignal,
) -> Result<Arc<Session>, LaunchError> {
    spec.validate()?;
    // The only possible error here is an invalid namespace name.
    let grants = permissions::session_grants(&spec.namespace)
        .map_err(|_| SpecError::Namespace(NamespaceError(spec.namespace.clone())))?;
    Ok(Arc::new(Session::new(
        cluster.clone(),
        spec.run.clone(),
        grants,
        std::time::Instant::now(),
        stop.clone(),
    )))
}

/// Terminates the orchestrator and waits for its final status. Returns `None` if there is no orchestrator, or if it
/// posted no final status.
async fn stop_orchestrator(
    session: &Session,
    store: &Store,
    spec: &LaunchSpec,
    progress: &(dyn Fn(LaunchEvent<'_>) + Sync),
) -> Result<Option<StatusMessage>, StoreError> {
    let objects = session.objects();
    let created_pods = objects
        .kinds()
        .into_iter()
        .find(|(resource, _)| resource.group.is_empty() && resource.plural == "pods");
    let Some((pods, _)) = created_pods else {
        return Ok(None);
    };
    progress(LaunchEvent::StoppingOrchestrator);
    let api_error = || StoreError::api("cannot collect the orchestrator's partial results");
    // After a stop, the session rejects requests, so use the cluster directly.
    let (cluster, never_stop) = (session.cluster(), StopSignal::new());
    let options = DeleteOptions::default();
    let deleted = retry_idempotent(&never_stop, || {
        cluster.delete(pods, &spec.namespace, ORCHESTRATOR, &options)
    })
    .await;
    match deleted {
        // If the orchestrator is already gone, it may still have posted its final status.
        Err(failure) if failure.code != Code::NotFound => return Err(api_error()(failure)),
        _ => {}
    }
    let final_status = async || match store.read_status(ORCHESTRATOR_INDEX).await {
        Ok(status) => Ok(status.filter(|status| status.state.is_final())),
        Err(error) if error.is_entry_error => Ok(None),
        Err(error) => Err(error),
    };
    let scope = Scope::namespace(&spec.namespace).fields(format!("metadata.name={ORCHESTRATOR}"));
    let until = Instant::now() + Duration::from_secs(TERMINATION_GRACE_SECONDS);
    loop {
        if let Some(status) = final_status().await? {
            return Ok(Some(status));
        }
        let remaining = retry_idempotent(&never_stop, || {
            cluster.list(pods, &scope, ListLimits::default())
        })
        .await
        .map_err(api_error())?;
        if remaining.is_empty() {
            // The final status may have arrived between the two requests, so read it again.
            return final_status().await;
        }
        if Instant::now() > until {
            return Ok(None);
        }
        sleep(TERMINATION_POLL_INTERVAL).await;
    }
}

async fn run(
    session: &Arc<Session>,
    store: &Store,
    spec: &LaunchSpec,
    progress: &(dyn Fn(LaunchEvent<'_>) + Sync),
) -> Result<StatusMessage, LaunchError> {
    let mut objects = objects(spec);
    let count = objects.len();
    // Create the namespace first, because all other objects are in it.
    create_one(session, &objects.remove(0)).await?;
    create_all(session, objects).await?;
    progress(LaunchEvent::Created { objects: count });
    wait(session, store, spec, progress).await
}

async fn wait(
    session: &Session,
    store: &Store,
    spec: &LaunchSpec,
    progress: &(dyn Fn(LaunchEvent<'_>) + Sync),
) -> Result<StatusMessage, LaunchError> {
    let started = Instant::now();
    // Covers pod startup, worker registration, all tasks, and the final status.
    let max_duration = spec.deadline + spec.timeout * 3;
    let mut monitor = Monitor::default();
    let mut outage: Option<String> = None;
    loop {
        match classify_poll(monitor.poll(session, store, spec, progress).await)? {
            PollOutcome::Finished(status) => return Ok(status),
            PollOutcome::Running => outage = None,
            // The orchestrator does not need the API server to continue, and keeps its results until the server is
            // back.
            PollOutcome::Unavailable(reason) => {
                if outage.is_none() {
                    progress(LaunchEvent::ApiUnavailable(&reason));
                }
                outage = Some(reason);
            }
        }
        if started.elapsed() > max_duration {
            return Err(LaunchError::TimedOut {
                subject: "the network benchmark".to_owned(),
                last_status: match outage {
                    Some(reason) => format!("the API server is unavailable: {reason}"),
                    None if monitor.message.is_empty() => {
                        "the orchestrator has not reported any progress".to_owned()
                    }
                    None => format!("the orchestrator's last message was: {}", monitor.message),
                },
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}

#[derive(Debug, PartialEq, Eq)]
enum PollOutcome {
    /// The orchestrator posted its final status.
    Finished(StatusMessage),
    /// The benchmark is still running.
    Running,
    /// The request failed for a reason that may be transient.
    Unavailable(String),
}

fn classify_poll(
    result: Result<Option<StatusMessage>, LaunchError>,
) -> Result<PollOutcome, LaunchError> {
    match result {
        Ok(Some(status)) => Ok(PollOutcome::Finished(status)),
        Ok(None) => Ok(PollOutcome::Running),
        Err(LaunchError::Api { failure, .. }) if is_retryable(&failure) => {
            Ok(PollOutcome::Unavailable(failure.message))
        }
        Err(LaunchError::Store(error)) if error.is_transient => {
            Ok(PollOutcome::Unavailable(error.reason))
        }
        Err(error) => Err(error),
    }
}

#[derive(Debug, Default)]
struct Monitor {
    /// The latest message of the orchestrator.
    message: String,
    problems: ProblemHistory,
    /// Whether the previous poll found the orchestrator's pod missing or succeeded.
    orchestrator_gone: bool,
}

impl Monitor {
    /// Polls the benchmark once. Returns the orchestrator's final status if it has been posted.
    async fn poll(
        &mut self,
        session: &Session,
        store: &Store,
        spec: &LaunchSpec,
        progress: &(dyn Fn(LaunchEvent<'_>) + Sync),
    ) -> Result<Option<StatusMessage>, LaunchError> {
        if let Some(status) = store.read_status(ORCHESTRATOR_INDEX).await? {
            if status.message != self.message && !status.message.is_empty() {
                progress(LaunchEvent::Orchestrator(&status.message));
                self.message.clone_from(&status.message);
            }
            if status.state.is_final() {
                return Ok(Some(status));
            }
        }
        let scope = Scope::namespace(&spec.namespace);
        let pods = session
            .list("v1", "Pod", &scope)
            .await
            .map_err(LaunchError::api("cannot list the benchmark's pods"))?;
        // The final status may have arrived after it was read above and before the pods were listed, so the
        // orchestrator must be missing in two consecutive polls.
        if self.orchestrator_gone {
            return Err(LaunchError::Pods(format!(
                "pod {ORCHESTRATOR} no longer exists and did not deliver any results"
            )));
        }
        self.orchestrator_gone = !pods.iter().any(|pod| {
            pod["metadata"]["name"] == ORCHESTRATOR && pod["status"]["phase"] != "Succeeded"
        });
        let now = std::time::Instant::now();
        for problem in self.problems.update(diagnose_pods(&pods), now) {
            progress(LaunchEvent::PodProblem(&problem));
        }
        match fatal_problem(&self.problems, &worker_counts(spec), now, spec.timeout) {
            Some(problem) => Err(LaunchError::Pods(describe_problem(problem))),
            None => Ok(None),
        }
    }
}

/// Returns a cause if the benchmark can no longer succeed, because the orchestrator will not run, or no network will have
/// two running workers. A problem that may resolve itself counts after `timeout`. `workers` holds the name prefix and the
/// number of workers for each network.
fn fatal_problem<'a>(
    problems: &'a ProblemHistory,
    workers: &[(&str, usize)],
    now: std::time::Instant,
    timeout: Duration,
) -> Option<&'a PodProblem> {
    let grace_period = |problem: &PodProblem| match problem.persistence {
        Persistence::Permanent => Duration::ZERO,
        Persistence::ImagePull => IMAGE_PULL_GRACE_PERIOD.min(timeout),
        Persistence::Transient => timeout,
    };
    let persistent: Vec<&PodProblem> = problems
        .current()
        .filter(|(problem, since)| now.duration_since(*since) >= grace_period(problem))
        .map(|(problem, _)| problem)
        .collect();
    let has_enough_workers = |(prefix, count): &(&str, usize)| {
        let problems = persistent.iter();
        let unavailable = problems.filter(|problem| problem.object.starts_with(prefix));
        count.saturating_sub(unavailable.count()) >= 2
    };
    let can_measure = workers.iter().any(has_enough_workers);
    let mut problems = persistent.iter().copied();
    problems.find(|problem| !can_measure || problem.object == ORCHESTRATOR)
}

fn describe_problem(problem: &PodProblem) -> String {
    let next_step = match problem.persistence {
        Persistence::Transient => "inspect the pods with --keep, or wait longer with --timeout",
        Persistence::ImagePull | Persistence::Permanent => {
            "check --worker-image, --orch-image and --image-pull-policy, and that the nodes can pull the images"
        }
    };
    format!("{problem}; {next_step}")
}

#[cfg(test)]
mod tests;
