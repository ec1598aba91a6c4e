//! Finds runner groups in a cluster.

use kperf_pods::runner_group::{GroupRef, list_groups};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
};
use kperf_run::{
    Invocation,
    target::{ClusterConnection, TargetChoice},
};

pub(super) fn reject_simulator(target: &TargetChoice) -> Result<(), ExitError> {
    if matches!(target, TargetChoice::Sim(_)) {
        bail_usage!(
            "the simulator does not run pods; use --sim with `kperf-host rg run --local N`, or start `kperf-host sim` and pass its kubeconfig"
        );
    }
    Ok(())
}

pub fn connect(
    target: &TargetChoice,
    invocation: &Invocation,
) -> Result<ClusterConnection, ExitError> {
    reject_simulator(target)?;
    if target.control_plane().is_some() {
        bail_usage!(
            "the local control plane does not run pods; use --control-plane with `kperf-host rg run --local N`"
        );
    }
    ClusterConnection::open(
        target,
        BlockingRuntime::with_threads(2).or_exit(Exit::Failure)?,
        invocation,
    )
}

/// Returns the named groups, or all groups if `names` is empty.
pub fn find_groups(
    connection: &ClusterConnection,
    namespace: &str,
    names: &[String],
) -> Result<Vec<GroupRef>, ExitError> {
    let existing = connection
        .runtime
        .block_on(list_groups(&connection.cluster, namespace))?;
    if names.is_empty() {
        return Ok(existing);
    }
    select_groups(&existing, namespace, names)
}

/// Fails if a named group does not exist.
pub(super) fn select_groups(
    existing: &[GroupRef],
    namespace: &str,
    names: &[String],
) -> Result<Vec<GroupRef>, ExitError> {
    let mut groups = Vec::with_capacity(names.len());
    for name in names {
        let Some(group) = existing.iter().find(|group| group.name == *name) else {
            let available: Vec<&str> = existing.iter().map(|group| group.name.as_str()).collect();
            let available = match available.as_slice() {
                [] => "none".to_owned(),
                available => available.join(", "),
            };
            bail_usage!(
                "runner group {name} not found in namespace {namespace}; available groups: {available}"
            );
        };
        groups.push(group.clone());
    }
    Ok(groups)
}
