//! Deletes the objects of a run that was killed, or whose cleanup failed.

use anyhow::anyhow;
use kperf_cluster::access::{
    cleanup_scope::WHOLE_CLUSTER,
    rbac_preflight::{Permission, find_missing},
};

use super::readiness;
use crate::{
    output::live_progress::LiveView,
    plan::RunRequest,
    process::exit_code::{Exit, ExitError, OrExit as _},
    run::{leftovers, target::ClusterConnection},
};

/// Distinguishes the users of a whole cluster from the tenants of one namespace.
const CLUSTER_ACCESS: &[Permission] = &[Permission::new(&["list"], "", "namespaces", false)];

/// `scope` is the run's [`cleanup_scope`](super::journal::RunState::cleanup_scope).
pub(super) fn delete(
    id: &str,
    scope: Option<Vec<String>>,
    request: &RunRequest,
    live: &LiveView,
) -> Result<(), ExitError> {
    let run = id.parse().or_exit(Exit::Failure)?;
    let connection = readiness::connect(request)?;
    let mut namespaces = scope.unwrap_or_else(|| infer_scope(request, &connection));
    let includes_cluster = namespaces.iter().any(|name| name == WHOLE_CLUSTER);
    namespaces.retain(|name| name != WHOLE_CLUSTER);
    let has_leftovers = |namespaces: &[String]| {
        let timeout = request.cleanup.timeout;
        let deletion = leftovers::delete(&connection.cluster, &run, namespaces, timeout, live);
        connection.runtime.block_on(deletion).has_leftovers
    };
    if (includes_cluster && has_leftovers(&[]))
        || (!namespaces.is_empty() && has_leftovers(&namespaces))
    {
        return Err(cleanup_failed(id));
    }
    Ok(())
}

/// The journals of earlier releases have no scope.
fn infer_scope(request: &RunRequest, connection: &ClusterConnection) -> Vec<String> {
    let is_tenant = || {
        let missing = find_missing(&connection.cluster, CLUSTER_ACCESS, "");
        let missing = connection.runtime.block_on(missing);
        missing.is_ok_and(|missing| !missing.is_empty())
    };
    let mut scope = request.namespace.as_slice().to_vec();
    // `--namespace` does not confine cluster-scoped objects and runner groups.
    if scope.is_empty() || !is_tenant() {
        scope.push(WHOLE_CLUSTER.to_owned());
    }
    scope
}

pub(super) fn cleanup_failed(run_id: &str) -> ExitError {
    Exit::Leftovers.with_error(anyhow!("the cleanup of run {run_id} failed, and its objects would affect later runs; --resume retries the cleanup"))
}
