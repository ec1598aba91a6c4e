//! Deletes the leftover objects of an earlier run, of which only the ID is known.

use std::time::Duration;

use kperf_cluster::{
    RunId,
    api::{ApiFailure, Cluster, Code},
    provisioning::nodepool::{self, ClaimedPool, PoolEvent, PoolOptions},
    session::cleanup::{self, CleanupReport, RunObjects},
};
use kperf_engine::StopSignal;
use kperf_pods::runner_group::delete_namespace;

use super::cleanup::{describe_leftovers, print_cleanup_report, with_progress};
use crate::output::{live_progress::LiveView, node_pool_progress};

/// Without a `scope`, the whole cluster is searched.
pub async fn delete(
    cluster: &Cluster,
    run: &RunId,
    scope: Option<RunObjects>,
    timeout: Duration,
    live: &LiveView,
) -> DeletionOutcome {
    // Delete runner groups first, because they generate load, and node pools last, because pods run on them.
    let groups = match scope {
        Some(_) => DeletionOutcome::default(),
        None => delete_groups(cluster, run, timeout, live).await,
    };
    // The run may have just been killed, and the last requests of its runners may still be in flight.
    cleanup::wait_for_pending_creations(timeout).await;
    let mut report = with_progress(timeout, live.is_plain(), |on_progress| {
        cleanup::clean_up(cluster, run, scope.as_ref(), timeout, on_progress)
    })
    .await;
    let has_errors = !report.errors.is_empty();
    let is_forbidden = groups.is_forbidden && has_errors;
    let has_only_denials = report.errors.len() == report.forbidden_search_count;
    if is_forbidden && has_only_denials {
        // A tenant needs only the next step, which the caller prints.
        report.errors.clear();
        report.notes.clear();
    }
    print_report(&report, run, timeout, live);
    // The run may be a runner group itself.
    let mut are_namespaces_deleted = true;
    for namespace in &report.runner_namespaces {
        are_namespaces_deleted &=
            delete_group_namespace(cluster, run, namespace, timeout, live).await;
    }
    let pools = match scope {
        Some(_) => DeletionOutcome::default(),
        None => delete_pools(cluster, run, timeout, live).await,
    };
    let has_failed_deletions = report.leftover_count > 0
        || !are_namespaces_deleted
        || groups.has_leftovers
        || pools.has_leftovers;
    DeletionOutcome {
        found_any: !report.deleted.is_empty() || groups.found_any || pools.found_any,
        has_leftovers: has_failed_deletions || has_errors,
        needs_retry: has_failed_deletions || !has_only_denials,
        is_forbidden,
    }
}

/// The caller of [`delete`] prints the next step.
fn print_report(report: &CleanupReport, run: &RunId, timeout: Duration, live: &LiveView) {
    print_cleanup_report(report, run, live);
    if let Some(leftovers) = describe_leftovers(report, timeout) {
        live.print_message(&format!("run {run}: {leftovers}"));
    }
}

#[derive(Default)]
pub struct DeletionOutcome {
    pub found_any: bool,
    /// Objects remain, or the search for them has failed.
    pub has_leftovers: bool,
    /// Like `has_leftovers`, but false if the only failures are forbidden searches.
    pub needs_retry: bool,
    /// The user lacks the permission to search the whole cluster.
    pub is_forbidden: bool,
}

impl DeletionOutcome {
    /// Reports a failed list request. A user who is forbidden to list runner groups or pools cannot have created any.
    fn list_failed(run: &RunId, kind: &str, failure: &ApiFailure, live: &LiveView) -> Self {
        let is_forbidden = failure.code == Code::Forbidden;
        if !is_forbidden {
            live.print_message(&format!("run {run}: cannot list {kind}: {failure}"));
        }
        Self {
            has_leftovers: !is_forbidden,
            is_forbidden,
            ..Self::default()
        }
    }
}

/// Without a timeout, the retries of an unreachable server take more than half a minute.
async fn list_within<T>(
    timeout: Duration,
    list: impl Future<Output = Result<T, ApiFailure>>,
) -> Result<T, ApiFailure> {
    let message = "timed out; check that the API server is reachable, or raise the timeout";
    let result = tokio::time::timeout(timeout, list).await;
    result.unwrap_or_else(|_| Err(ApiFailure::new(Code::Timeout, message)))
}

/// Deletes the runner groups that a run started. Their namespace is deleted with the last group.
async fn delete_groups(
    cluster: &Cluster,
    run: &RunId,
    timeout: Duration,
    live: &LiveView,
) -> DeletionOutcome {
    let groups = match list_within(timeout, cleanup::started_groups(cluster, Some(run))).await {
        Ok(groups) => groups,
        Err(failure) => return DeletionOutcome::list_failed(run, "runner groups", &failure, live),
    };
    let mut outcome = DeletionOutcome::default();
    for group in groups {
        outcome.found_any = true;
        let report = with_progress(timeout, live.is_plain(), |on_progress| {
            cleanup::clean_up(cluster, &group.run, None, timeout, on_progress)
        })
        .await;
        print_report(&report, &group.run, timeout, live);
        outcome.has_leftovers |= !report.is_complete();
        outcome.has_leftovers |=
            !delete_group_namespace(cluster, run, &group.namespace, timeout, live).await;
    }
    outcome
}

/// Deletes a namespace if it was created for runner groups and has none left. Returns false after an error.
async fn delete_group_namespace(
    cluster: &Cluster,
    run: &RunId,
    namespace: &str,
    timeout: Duration,
    live: &LiveView,
) -> bool {
    let result = delete_namespace(cluster, namespace, timeout).await;
    match &result {
        Ok(true) => live.print_message(&format!("run {run}: deleted namespace {namespace}")),
        Ok(false) => {}
        Err(error) => live.print_message(&format!("run {run}: {error}")),
    }
    result.is_ok()
}

/// Deletes the node pools that a run claimed. Call this after deleting the run's namespaces, whose pods run on the
/// pools.
async fn delete_pools(
    cluster: &Cluster,
    run: &RunId,
    timeout: Duration,
    live: &LiveView,
) -> DeletionOutcome {
    let stop = StopSignal::new();
    let claimed =
        match list_within(timeout, nodepool::list_claimed(cluster, Some(run), &stop)).await {
            Ok(claimed) => claimed,
            Err(failure) => return DeletionOutcome::list_failed(run, "node pools", &failure, live),
        };
    let mut outcome = DeletionOutcome::default();
    for ClaimedPool { pool, .. } in claimed {
        outcome.found_any = true;
        let options = PoolOptions {
            timeout,
            ..PoolOptions::default()
        };
        let deleted = {
            let steps = live.step_progress();
            let on_event = |event: &PoolEvent| {
                steps.set_status(node_pool_progress::format_event(&pool, event))
            };
            nodepool::delete(cluster, &pool, &options, &stop, &on_event).await
        };
        match deleted {
            Ok(deleted) => live.print_message(&format!(
                "run {run}: deleted node pool {pool} with {}",
                kperf_text::count(deleted.nodes, "node")
            )),
            Err(error) => {
                let next_step = error.next_step().map(|step| format!("; {step}"));
                live.print_message(&format!(
                    "run {run}: {error}{}",
                    next_step.unwrap_or_default()
                ));
                outcome.has_leftovers = true;
            }
        }
    }
    outcome
}
