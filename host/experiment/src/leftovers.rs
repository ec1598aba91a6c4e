//! Deletes the objects of a run that was killed, or whose cleanup failed.

use anyhow::anyhow;
use kperf_cluster::{
    access::{
        cleanup_scope::CleanupScope,
        ledger::WHOLE_CLUSTER,
        rbac_preflight::{Permission, find_missing},
    },
    session::cleanup::RunObjects,
};
use kperf_plan::RunRequest;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{cleanup_command::cleanup_command, leftovers, output::live_progress::LiveView};

use super::{journal::RunState, readiness};

/// Distinguishes the users of a whole cluster from the tenants of one namespace.
const CLUSTER_ACCESS: &[Permission] = &[Permission::new(&["list"], "", "namespaces", false)];

/// The outcome of a cleanup that has deleted all the objects that it found.
pub(super) enum Verification {
    /// No objects remain, or an earlier `--resume` has reported that they may.
    Complete,
    /// The run may have objects where the user lacks the permission to search.
    Forbidden,
}

pub(super) fn delete(
    id: &str,
    state: &RunState,
    request: &RunRequest,
    live: &LiveView,
) -> Result<Verification, ExitError> {
    let run = id.parse().or_exit(Exit::Failure)?;
    let connection = readiness::connect(request)?;
    let (cluster, runtime) = (&connection.cluster, &connection.runtime);
    let missing = runtime.block_on(find_missing(cluster, CLUSTER_ACCESS, ""));
    let is_tenant = missing.is_ok_and(|missing| !missing.is_empty());
    let included = state.cleanup_scope.as_deref();
    let mut scope = CleanupScope::from_lists(
        included.unwrap_or(request.namespace.as_slice()),
        &state.denied_namespaces,
        &state.cleanup_collections,
    );
    let needs_cluster = match included {
        Some(_) => scope.included.remove(WHOLE_CLUSTER),
        None => request.namespace.is_none() || !is_tenant,
    };
    let delete = |objects| {
        let timeout = request.cleanup.timeout;
        runtime.block_on(leftovers::delete(cluster, &run, objects, timeout, live))
    };
    let (mut needs_retry, mut is_unverified) = (false, false);
    // A cluster-wide search also finds objects that a generator or a controller has labelled.
    if needs_cluster || !is_tenant || scope.denied.contains(WHOLE_CLUSTER) {
        let outcome = delete(None);
        needs_retry |= outcome.needs_retry;
        is_unverified |= outcome.has_leftovers && needs_cluster;
    }
    if !scope.is_empty() {
        let outcome = delete(Some(RunObjects::in_scope(&scope)));
        needs_retry |= outcome.needs_retry;
        is_unverified |= outcome.has_leftovers;
    }
    if needs_retry {
        Err(cleanup_failed(id))
    } else if is_unverified && !state.has_reported_forbidden_search {
        Ok(Verification::Forbidden)
    } else {
        Ok(Verification::Complete)
    }
}

pub(super) fn cleanup_unverified(run_id: &str, request: &RunRequest) -> ExitError {
    let command = cleanup_command(run_id, request.target.choice.as_ref().ok());
    Exit::Leftovers.with_error(anyhow!("run {run_id} may have objects where you lack the permission to search; ask an administrator to run {command}, and then continue with --resume"))
}

pub(super) fn cleanup_failed(run_id: &str) -> ExitError {
    Exit::Leftovers.with_error(anyhow!("the cleanup of run {run_id} failed, and its objects would affect later runs; --resume retries the cleanup"))
}
