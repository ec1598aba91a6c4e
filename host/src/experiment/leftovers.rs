//! Deletes the objects of a run that was killed, or whose cleanup failed.

use anyhow::anyhow;
use kperf_cluster::{
    access::{
        cleanup_scope::WHOLE_CLUSTER,
        rbac_preflight::{Permission, find_missing},
    },
    session::cleanup::RunObjects,
};

use super::{journal::RunState, readiness};
use crate::{
    output::live_progress::LiveView,
    plan::RunRequest,
    process::exit_code::{Exit, ExitError, OrExit as _},
    run::{cleanup::cleanup_command, leftovers},
};

/// Distinguishes the users of a whole cluster from the tenants of one namespace.
const CLUSTER_ACCESS: &[Permission] = &[Permission::new(&["list"], "", "namespaces", false)];

/// The outcome of a cleanup that has deleted all the objects that it found.
pub(super) enum Verification {
    Complete,
    /// The run may have objects where the user may not search.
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
    let needs_cluster = match &state.cleanup_scope {
        Some(scope) => includes_cluster(scope),
        None => request.namespace.is_none() || !is_tenant,
    };
    let scope = state.cleanup_scope.as_deref();
    let namespaces = named_namespaces(scope.unwrap_or(request.namespace.as_slice()));
    let denied = named_namespaces(&state.denied_namespaces);
    let delete = |namespaces: &[String]| {
        let scope = (!namespaces.is_empty()).then(|| RunObjects::in_namespaces(namespaces));
        let timeout = request.cleanup.timeout;
        runtime.block_on(leftovers::delete(cluster, &run, scope, timeout, live))
    };
    let (mut needs_retry, mut is_unverified) = (false, false);
    // A cluster-wide search also finds objects that a generator or a controller has labelled.
    if needs_cluster || !is_tenant || includes_cluster(&state.denied_namespaces) {
        let outcome = delete(&[]);
        needs_retry |= outcome.needs_retry;
        is_unverified |= outcome.has_leftovers && needs_cluster;
    }
    // A forbidden search is expected where the creation was forbidden too.
    needs_retry |= !denied.is_empty() && delete(&denied).needs_retry;
    if !namespaces.is_empty() {
        let outcome = delete(&namespaces);
        needs_retry |= outcome.needs_retry;
        is_unverified |= outcome.has_leftovers;
    }
    match (needs_retry, is_unverified) {
        (true, _) => Err(cleanup_failed(id)),
        (false, true) => Ok(Verification::Forbidden),
        (false, false) => Ok(Verification::Complete),
    }
}

/// Makes the next `--resume` repeat the searches, but continue if they are still forbidden.
pub(super) fn tolerate_forbidden_searches(state: &mut RunState, request: &RunRequest) {
    let scope = state.cleanup_scope.replace(Vec::new()).unwrap_or_else(|| {
        let mut scope = vec![WHOLE_CLUSTER.to_owned()];
        scope.extend(request.namespace.clone());
        scope
    });
    state.denied_namespaces.extend(scope);
}

fn includes_cluster(scope: &[String]) -> bool {
    scope.iter().any(|name| name == WHOLE_CLUSTER)
}

fn named_namespaces(scope: &[String]) -> Vec<String> {
    let named = scope.iter().filter(|name| *name != WHOLE_CLUSTER);
    named.cloned().collect()
}

pub(super) fn cleanup_unverified(run_id: &str, request: &RunRequest) -> ExitError {
    let command = cleanup_command(run_id, None, request.target.choice.as_ref().ok());
    Exit::Leftovers.with_error(anyhow!("run {run_id} may have objects where you may not search; ask an administrator to run {command}, and then continue with --resume"))
}

pub(super) fn cleanup_failed(run_id: &str) -> ExitError {
    Exit::Leftovers.with_error(anyhow!("the cleanup of run {run_id} failed, and its objects would affect later runs; --resume retries the cleanup"))
}
