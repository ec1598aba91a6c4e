//! A runner group that has been started.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::anyhow;
use kperf_cluster::api::{
    ApiFailure, Cluster, DeleteOptions, Scope, backoff::retry_with, is_retryable,
};
use kperf_engine::StopSignal;
use kperf_pods::{
    ClusterStore, LaunchError, Store,
    runner_group::{
        self, GROUP_LABEL, GroupRef, Plan, RunnerOutcome, create, diagnose_missing_runners,
        wait_until_finished,
    },
};
use kperf_process::{
    exit_code::{Exit, ExitError},
    terminal::warnings::WarningPrinter,
};

use super::{Group, GroupResult, local_processes::LocalGroup, result::MissingRunner};

/// How long the deletion of the pods is retried, if the server is unavailable.
const STOP_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The termination grace period of pods, plus some time to collect reports.
const REPORT_TIMEOUT: Duration = Duration::from_secs(45);
const POD_DELETION_INTERVAL: Duration = Duration::from_secs(5);
/// Intervals for polling the agreed start time, in a cluster and locally. The runners agree on a time that is several
/// polls ahead.
const CLUSTER_POLL_INTERVAL: Duration = Duration::from_millis(250);
const LOCAL_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The first Kubernetes version that does not restart a failed runner (the Job field `backoffLimitPerIndex`).
const MIN_VERSION_WITHOUT_RESTARTS: (u32, u32) = (1, 29);

pub enum RunningGroup {
    /// Keeps running even if this process exits.
    Cluster { cluster: Cluster, group: GroupRef },
    /// Ends with this process.
    Local(Box<LocalGroup>),
}

impl RunningGroup {
    /// Waits until all runners have finished. `timeout` applies to a group in a cluster, which keeps running; the result
    /// is then false. `stop` stops local runners, but for a group in a cluster it only ends the wait. Failed runners are not
    /// an error, but a group whose pods can never start is.
    pub(super) async fn wait(
        &mut self,
        timeout: Option<Duration>,
        stop: &StopSignal,
        log: &(dyn Fn(&str) + Sync),
        warnings: &WarningPrinter,
    ) -> Result<bool, ExitError> {
        match self {
            // The caller only wants the reports that exist now.
            Self::Cluster { .. } if timeout == Some(Duration::ZERO) => Ok(false),
            Self::Cluster { cluster, group } => {
                let (namespace, name) = (&group.namespace, &group.name);
                let on_problem = |problem: &str| warnings.warn(problem);
                let waiting =
                    wait_until_finished(cluster, namespace, name, timeout, stop, log, &on_problem);
                match Box::pin(waiting).await {
                    Ok(_) => Ok(true),
                    Err(error @ LaunchError::TimedOut { .. }) => {
                        log(&format!(
                            "{error}; merging the reports received so far; the runners continue until `kperf-host rg delete`"
                        ));
                        Ok(false)
                    }
                    Err(error) => Err(error.into()),
                }
            }
            Self::Local(local) => local.wait(stop, log, warnings).await.map(|()| true),
        }
    }

    /// Merges the reports. Unless `is_finished` is set, missing reports may still arrive.
    pub(super) async fn merge_reports(
        &mut self,
        is_finished: bool,
        stop: &StopSignal,
    ) -> Result<GroupResult, ExitError> {
        match self {
            Self::Cluster { cluster, group } => {
                let plan = group.plan(cluster).await?;
                let (namespace, name) = (&group.namespace, &group.name);
                let store = cluster_store(cluster, group, stop);
                let reasons = || diagnose_missing_runners(cluster, namespace, name);
                collect_reports(&Store::Cluster(store), plan, is_finished, reasons).await
            }
            Self::Local(local) => {
                let (store, plan, reasons) =
                    (local.store(), local.plan().clone(), local.exit_reasons());
                collect_reports(&store, plan, is_finished, || async { Ok(reasons) }).await
            }
        }
    }

    /// Waits until all runners have finished, and calls `on_ready` at their agreed start. On `stop`, the runners end early
    /// and report their results so far. Returns false if reports may still arrive.
    pub(super) async fn wait_or_terminate(
        &mut self,
        stop: &StopSignal,
        start_timeout: Duration,
        on_ready: &mut (dyn FnMut() + Send),
        log: &(dyn Fn(&str) + Sync),
        warnings: &WarningPrinter,
    ) -> Result<bool, ExitError> {
        let (name, start_time) = (self.name().to_owned(), self.start_time());
        let terminate = StopSignal::new();
        let await_start = async {
            let Ok(start) = tokio::time::timeout(start_timeout, start_time).await else {
                return anyhow!(
                    "runner group {name} did not start within {} minutes",
                    start_timeout.as_secs() / 60
                );
            };
            tokio::time::sleep(start.duration_since(SystemTime::now()).unwrap_or_default()).await;
            on_ready();
            std::future::pending().await
        };
        // Only an interruption or an abort terminates the runners. `StopSignal::end` reaches them as a command instead.
        let forward_stop = async {
            stop.interrupted().await;
            terminate.stop();
            stop.aborted().await;
            terminate.abort();
            std::future::pending().await
        };
        let status = tokio::select! {
            finished = Box::pin(self.wait_for_reports(&terminate, log, warnings)) => finished,
            error = await_start => Err(Exit::Failure.with_error(error)),
            never = forward_stop => never,
        };
        // Runners that cannot be followed any more must not send load during the cleanup. The pods of a group that cannot
        // start remain for its diagnosis.
        if let (Err(error), Self::Cluster { cluster, group }) = (&status, self)
            && !cannot_start(error)
            && let Err(error) = Box::pin(delete_pods_with_retries(cluster, group, stop)).await
        {
            warnings.warn(format_args!(
                "the runners of group {} may still send load; delete the group with `kperf-host rg delete`: {error}",
                group.name
            ));
        }
        status
    }

    /// On `stop`, terminates the runners and waits briefly for their reports. Returns false if reports may still arrive.
    async fn wait_for_reports(
        &mut self,
        stop: &StopSignal,
        log: &(dyn Fn(&str) + Sync),
        warnings: &WarningPrinter,
    ) -> Result<bool, ExitError> {
        let Self::Cluster { cluster, group } = self else {
            return self.wait(None, stop, log, warnings).await;
        };
        let (cluster, group) = (cluster.clone(), group.clone());
        // `stop` ends the runners, but their reports must still be awaited.
        let never_stop = StopSignal::new();
        tokio::select! {
            finished = self.wait(None, &never_stop, log, warnings) => return finished,
            () = stop.stopped() => {}
        }
        delete_pods(&cluster, &group)
            .await
            .map_err(|failure| LaunchError::Api {
                context: format!("stopping the runners of group {}", group.name),
                failure,
            })?;
        // The Job of a group that is stopped early may still be creating its first pods.
        let delete_late_pods = async {
            loop {
                tokio::time::sleep(POD_DELETION_INTERVAL).await;
                delete_pods(&cluster, &group).await.ok();
            }
        };
        tokio::select! {
            // Runners that have not reported by then count as missing.
            _ = self.wait(Some(REPORT_TIMEOUT), &never_stop, log, warnings) => {}
            () = delete_late_pods => {}
            () = stop.aborted() => {}
        }
        Ok(false)
    }

    /// Waits for the start time that the runners agree on. It may be in the future or in the past.
    pub fn start_time(&self) -> impl Future<Output = SystemTime> + Send + use<> {
        let store = self.store();
        let poll_interval = match self {
            Self::Cluster { .. } => CLUSTER_POLL_INTERVAL,
            Self::Local(_) => LOCAL_POLL_INTERVAL,
        };
        async move {
            loop {
                // If the store cannot be read, the task that waits for completion reports the error.
                if let Ok(Some(start)) = Box::pin(store.read_start()).await {
                    return UNIX_EPOCH + Duration::from_micros(start.start_unix_us);
                }
                tokio::time::sleep(poll_interval).await;
            }
        }
    }

    pub(super) fn name(&self) -> &str {
        match self {
            Self::Cluster { group, .. } => &group.name,
            Self::Local(local) => local.name(),
        }
    }

    pub(super) fn store(&self) -> Store {
        match self {
            Self::Cluster { cluster, group } => {
                Store::Cluster(cluster_store(cluster, group, &StopSignal::new()))
            }
            Self::Local(local) => local.store(),
        }
    }
}

/// `stop` cancels the retries of the store.
pub(super) fn cluster_store(
    cluster: &Cluster,
    group: &GroupRef,
    stop: &StopSignal,
) -> ClusterStore {
    ClusterStore::new(cluster.clone(), &group.namespace, &group.name, stop.clone())
}

pub(super) fn cannot_start(error: &ExitError) -> bool {
    let cause = error.error.downcast_ref::<LaunchError>();
    matches!(cause, Some(LaunchError::CannotStart { .. }))
}

/// Stops the runners of a group. A deleted pod reports its results so far, and the Job does not replace it.
async fn delete_pods(cluster: &Cluster, group: &GroupRef) -> Result<(), ApiFailure> {
    let pods = Box::pin(cluster.resolve_kind("v1", "Pod")).await?;
    let scope = Scope::namespace(&group.namespace).labels(format!("{GROUP_LABEL}={}", group.name));
    Box::pin(cluster.delete_collection(&pods, &scope, &DeleteOptions::default())).await
}

/// Retries transient errors until [`STOP_TIMEOUT`], or until `stop` is aborted.
async fn delete_pods_with_retries(
    cluster: &Cluster,
    group: &GroupRef,
    stop: &StopSignal,
) -> Result<(), ApiFailure> {
    let started = Instant::now();
    let delay_after = |result: &Result<(), ApiFailure>, _| {
        let is_transient = result.as_ref().is_err_and(is_retryable);
        (is_transient && !stop.is_aborted() && started.elapsed() < STOP_TIMEOUT)
            .then_some(POD_DELETION_INTERVAL)
    };
    retry_with(|| delete_pods(cluster, group), delay_after).await
}

/// Creates a group in a cluster. On failure, its objects are deleted, and the error names any leftover objects.
pub async fn start_in_cluster(
    group: &Group,
    cluster: &Cluster,
    namespace: &str,
    stop: &StopSignal,
) -> Result<RunningGroup, ExitError> {
    let spec = group.in_namespace(namespace)?;
    if let Ok(Some((major, minor))) = cluster.version().await
        && (major, minor) < MIN_VERSION_WITHOUT_RESTARTS
    {
        group.printer.warn(format_args!(
            "runner group {}: this cluster runs Kubernetes {major}.{minor}; before 1.29, a failed runner is restarted but \
             cannot rejoin, and after six failures Kubernetes terminates the other runners too",
            spec.name
        ));
    }
    match create(cluster, &spec, stop).await {
        Ok(()) => Ok(RunningGroup::Cluster {
            cluster: cluster.clone(),
            group: GroupRef {
                name: spec.name,
                namespace: spec.namespace,
                run: spec.run,
            },
        }),
        Err((error, cleanup)) if cleanup.is_complete() => Err(error.into()),
        Err((error, cleanup)) => Err(Exit::Leftovers.with_error(anyhow!(
            "{error}; run {} has {}: {}",
            spec.run,
            kperf_text::count(cleanup.leftover_count, "leftover object"),
            cleanup
                .leftovers
                .iter()
                .map(ToString::to_string)
                .chain(cleanup.errors.iter().cloned())
                .collect::<Vec<_>>()
                .join("; ")
        ))),
    }
}

/// Merges the available reports. `missing_reasons` is only called if reports are missing. Unless `is_finished` is set,
/// missing reports may still arrive.
async fn collect_reports<F>(
    store: &Store,
    plan: Plan,
    is_finished: bool,
    missing_reasons: impl FnOnce() -> F,
) -> Result<GroupResult, ExitError>
where
    F: Future<Output = Result<BTreeMap<u32, MissingRunner>, LaunchError>>,
{
    let start = store.read_start().await.map_err(LaunchError::from)?;
    let mut collector = super::result::ReportCollector::new(&plan);
    let mut silent = Vec::new();
    runner_group::collect(store, &plan, &mut |runner| {
        if let RunnerOutcome::NoReport { .. } = runner.outcome {
            silent.push(runner);
        } else {
            collector.add(runner);
        }
    })
    .await?;
    if !silent.is_empty() {
        let reasons = missing_reasons().await?;
        for runner in silent {
            let details = reasons.get(&runner.index);
            collector.add_missing(runner, details, is_finished);
        }
    }
    Ok(collector.finish(plan, start))
}
