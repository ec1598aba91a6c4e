//! `rg delete`: deletes runner groups and their objects, and the namespace with the last group. A failed `rg run`
//! does the same.

use std::time::Duration;

use kperf_pods::runner_group::{self, GroupRef};

use super::{
    delete_group,
    lookup::{find_groups, join_ordered, select_groups},
    tombstone::Tombstone,
};
use crate::{
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError, OrExit as _},
    run::{cleanup::print_cleanup_report, target::ClusterConnection},
};

/// The timeout for each deletion of a failed `rg run`.
pub(super) const DELETE_TIMEOUT: Duration = Duration::from_secs(60);

/// Deletes the named groups, or all groups if `names` is empty.
pub fn delete_groups(
    connection: &ClusterConnection,
    namespace: &str,
    names: &[String],
    timeout: Duration,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let mut groups = find_groups(connection, namespace, &[])?;
    if !names.is_empty() {
        let (deleted, names): (Vec<String>, Vec<String>) =
            names.iter().cloned().partition(|name| {
                groups.iter().all(|group| group.name != *name)
                    && Tombstone::new(connection, namespace, name)
                        .is_some_and(|tombstone| tombstone.exists())
            });
        groups = select_groups(&groups, namespace, &names)?;
        for name in deleted {
            live.print_message(&format!(
                "runner group {name} was already deleted after it failed"
            ));
        }
    } else if groups.is_empty() {
        live.print_message(&format!("no runner groups found in namespace {namespace}"));
    }
    let ClusterConnection {
        runtime, cluster, ..
    } = connection;
    let deletions = groups.into_iter().map(|runner_group| {
        let cluster = cluster.clone();
        async move {
            let report = delete_group(&cluster, &runner_group, timeout).await;
            (runner_group.run, report)
        }
    });
    let reports = runtime.block_on(join_ordered(deletions));
    for (run, report) in &reports {
        print_cleanup_report(report, run, live);
    }
    if !reports.iter().all(|(_, report)| report.is_complete()) {
        return Ok(Exit::Leftovers);
    }
    delete_empty_namespace(connection, namespace, timeout, live)?;
    Ok(Exit::Success)
}

/// Deletes a namespace that was created for runner groups, unless it still has one.
pub(super) fn delete_empty_namespace(
    connection: &ClusterConnection,
    namespace: &str,
    timeout: Duration,
    live: &LiveView,
) -> Result<(), ExitError> {
    let deletion = runner_group::delete_namespace(&connection.cluster, namespace, timeout);
    if connection
        .runtime
        .block_on(deletion)
        .or_exit(Exit::Leftovers)?
    {
        live.print_message(&format!("deleted namespace {namespace}"));
    }
    Ok(())
}

/// Deletes a group without results. Keeps a group with stored reports that this process could not read or merge.
pub(super) fn delete_failed_group(
    connection: &ClusterConnection,
    group: &GroupRef,
    live: &LiveView,
) -> Result<(), ExitError> {
    let (runtime, cluster) = (&connection.runtime, &connection.cluster);
    let namespace = &group.namespace;
    let listing = runner_group::list_statuses(cluster, namespace, Some(&group.name));
    let statuses = runtime.block_on(listing)?;
    if statuses.iter().any(|status| status.may_have_reports()) {
        return Ok(());
    }
    let report = runtime.block_on(delete_group(cluster, group, DELETE_TIMEOUT));
    print_cleanup_report(&report, &group.run, live);
    if let Some(tombstone) = Tombstone::new(connection, namespace, &group.name) {
        tombstone.write();
    }
    Ok(())
}

pub fn describe_kept_group(name: &str) -> String {
    format!(
        "cleanup of runner group {name} skipped; run `kperf-host rg delete {}` to delete it",
        kperf_text::shell_quote(name)
    )
}
