//! `rg delete`: deletes runner groups and their objects, and the namespace with the last group.

use kperf_pods::runner_group;

use super::{
    DeleteArgs,
    lookup::{connect, find_groups, join_ordered},
};
use crate::{
    cli::cluster_connection::ClusterConnection,
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError, OrExit as _},
    run::cleanup::print_cleanup_report,
};

pub(super) fn run(args: &DeleteArgs, live: &LiveView) -> Result<Exit, ExitError> {
    let connection = connect(&args.place.target)?;
    let namespace = &args.place.namespace;
    let groups = find_groups(&connection, namespace, &args.groups)?;
    if groups.is_empty() {
        live.print_message(&format!("no runner groups found in namespace {namespace}"));
    }
    let ClusterConnection {
        runtime, cluster, ..
    } = &connection;
    let deletions = groups.into_iter().map(|runner_group| {
        let (cluster, timeout) = (cluster.clone(), args.timeout);
        async move {
            let report = runner_group::delete(&cluster, &runner_group, timeout).await;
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
    let deletion = runner_group::delete_namespace(cluster, namespace, args.timeout);
    if runtime.block_on(deletion).or_exit(Exit::Leftovers)? {
        live.print_message(&format!("deleted namespace {namespace}"));
    }
    Ok(Exit::Success)
}
