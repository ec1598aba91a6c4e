//! Deletes runner groups and their objects, and the namespace with the last group: for `rg delete`, and in the cleanup
//! of a run. A [`Tombstone`] records that a failed group was deleted, so that a later `rg delete` of it succeeds.

use std::time::Duration;

use kperf_cluster::{api::Cluster, session::cleanup::CleanupReport};
use kperf_pods::runner_group::{self, GroupRef};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{
    cleanup::{CleanupOptions, CleanupOutcome, print_cleanup_report, with_progress},
    output::live_progress::LiveView,
    target::{ClusterConnection, RunTarget},
};
use tokio::task::JoinSet;

use super::{
    lookup::{find_groups, select_groups},
    tombstone::Tombstone,
};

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
                    && Tombstone::new(&connection.resolved, namespace, name)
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
            (runner_group, report)
        }
    });
    let mut reports = runtime.block_on(async { JoinSet::from_iter(deletions).join_all().await });
    reports.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    for (group, report) in &reports {
        print_cleanup_report(report, &group.run, live);
    }
    if !reports.iter().all(|(_, report)| report.is_complete()) {
        return Ok(Exit::Leftovers);
    }
    runtime.block_on(delete_empty_namespace(cluster, namespace, timeout, live))?;
    Ok(Exit::Success)
}

/// Prints the progress as lines, because several groups may be deleted concurrently.
async fn delete_group(cluster: &Cluster, group: &GroupRef, timeout: Duration) -> CleanupReport {
    let is_plain = true;
    with_progress(timeout, is_plain, |on_progress| {
        runner_group::delete(cluster, group, timeout, on_progress)
    })
    .await
}

/// Deletes a namespace that was created for runner groups, unless it still has one.
pub async fn delete_empty_namespace(
    cluster: &Cluster,
    namespace: &str,
    timeout: Duration,
    live: &LiveView,
) -> Result<(), ExitError> {
    let deletion = runner_group::delete_namespace(cluster, namespace, timeout);
    if deletion.await.or_exit(Exit::Leftovers)? {
        live.print_message(&format!("deleted namespace {namespace}"));
    }
    Ok(())
}

/// Deletes a group that belongs to a run, unless the user keeps it or it has the only copy of its reports.
pub async fn dispose(
    cluster: &Cluster,
    group: &GroupRef,
    options: CleanupOptions,
    has_unread_reports: bool,
    live: &LiveView,
) -> CleanupOutcome {
    if has_unread_reports && may_exist(cluster, group).await {
        return CleanupOutcome::leftovers(format!(
            "runner group {} was not deleted, because its reports could not be read; run {} to get them, and then {}",
            group.name,
            command("result", group),
            command("delete", group)
        ));
    }
    if options.keep {
        return keep(group);
    }
    let report = delete_group(cluster, group, options.timeout).await;
    print_cleanup_report(&report, &group.run, live);
    if report.is_complete() {
        return CleanupOutcome::default();
    }
    CleanupOutcome::leftovers(format!(
        "runner group {} has leftover objects; run {} to retry",
        group.name,
        command("delete", group)
    ))
}

/// Another user may have deleted the group.
async fn may_exist(cluster: &Cluster, group: &GroupRef) -> bool {
    let statuses = runner_group::list_statuses(cluster, &group.namespace, Some(&group.name)).await;
    !statuses.is_ok_and(|statuses| statuses.is_empty())
}

pub(super) fn keep(group: &GroupRef) -> CleanupOutcome {
    CleanupOutcome::kept(format!(
        "cleanup of runner group {} skipped; run {} to delete it",
        group.name,
        command("delete", group)
    ))
}

/// Deletes a group without results. Keeps a group with stored reports that this process could not merge.
pub(super) async fn delete_failed_group(
    target: &RunTarget,
    cluster: &Cluster,
    group: &GroupRef,
    timeout: Duration,
    live: &LiveView,
) -> CleanupOutcome {
    let statuses = runner_group::list_statuses(cluster, &group.namespace, Some(&group.name)).await;
    let options = match statuses {
        Ok(statuses) if statuses.iter().any(|status| status.may_have_reports()) => {
            return CleanupOutcome::default();
        }
        // If the statuses cannot be read, the group may have reports.
        statuses => CleanupOptions {
            keep: statuses.is_err(),
            timeout,
        },
    };
    let has_unread_reports = false;
    let outcome = dispose(cluster, group, options, has_unread_reports, live).await;
    if let Some(tombstone) =
        Tombstone::new(target, &group.namespace, &group.name).filter(|_| !options.keep)
    {
        tombstone.write();
    }
    outcome
}

/// Formats a subcommand of `rg`.
fn command(verb: &str, group: &GroupRef) -> String {
    let mut words = vec![
        verb.to_owned(),
        kperf_text::shell_quote(&group.name).to_string(),
    ];
    if group.namespace != runner_group::NAMESPACE {
        words.push(kperf_text::flag("--namespace", &group.namespace));
    }
    format!("`kperf-host rg {}`", words.join(" "))
}
