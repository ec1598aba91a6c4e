//! `kperf-host cleanup`: deletes the leftover objects of a run that was killed, used `--keep`, or failed to clean up.

use std::time::Duration;

use clap::Args;
use kperf_cluster::{
    RunId,
    api::{ApiFailure, Cluster, Code},
    provisioning::nodepool::{self, ClaimedPool, PoolEvent, PoolOptions},
    session::cleanup::{self, RunObjects},
};
use kperf_engine::StopSignal;
use kperf_pods::runner_group::delete_namespace;

use crate::{
    cli::{
        TargetArgs,
        cluster_connection::{ClusterConnection, connect},
        node_pool_progress,
        plugin::Format,
    },
    output::live_progress::LiveView,
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
    },
    run::cleanup::{print_cleanup_report, with_progress},
};

mod list;

pub fn run(args: &CleanupArgs, live: &LiveView) -> Result<Exit, ExitError> {
    let id = args
        .run
        .as_deref()
        .map(str::parse::<RunId>)
        .transpose()
        .or_exit(Exit::Usage)?;
    let ClusterConnection {
        cluster, runtime, ..
    } = &connect(&args.target, BlockingRuntime::new().or_exit(Exit::Failure)?)?;
    let Some(id) = id else {
        return runtime.block_on(list::run(cluster, args.timeout, args.output, live));
    };
    let scope = args.namespace.as_deref().map(RunObjects::in_namespace);
    // Delete runner groups first, because they generate load, and node pools last, because pods run on them.
    let groups = match scope {
        Some(_) => DeletionOutcome::default(),
        None => runtime.block_on(delete_groups(cluster, &id, args.timeout, live)),
    };
    let deletion = with_progress(args.timeout, live.is_plain(), |on_progress| {
        cleanup::clean_up(cluster, &id, scope.as_ref(), args.timeout, on_progress)
    });
    let report = runtime.block_on(deletion);
    print_cleanup_report(&report, &id, live);
    let pools = match scope {
        Some(_) => DeletionOutcome::default(),
        None => runtime.block_on(delete_pools(cluster, &id, args.timeout, live)),
    };
    if !report.is_complete() || groups.has_leftovers || pools.has_leftovers {
        return Ok(Exit::Leftovers);
    }
    if report.deleted.is_empty() && !groups.found_any && !pools.found_any {
        live.print_message(&format!("run {id}: no leftover objects found with the run label; the run's report names any objects that are not tracked"));
    }
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host cleanup --list
  kperf-host cleanup --list --output json
  # Use a run ID from the list
  kperf-host cleanup --run r6926ab12-3f00aa")]
pub struct CleanupArgs {
    /// ID of the run to clean up.
    ///
    /// The ID is shown in the run's report and in the `kperf-host.io/run` label of its objects. The run's runner groups
    /// and node pools are deleted too.
    #[arg(long, value_name = "ID", required_unless_present = "list")]
    pub run: Option<String>,
    /// Delete only the run's objects in this namespace.
    ///
    /// This needs no permission outside the namespace.
    #[arg(long, value_name = "NAME", conflicts_with = "list", value_parser = super::namespace_flag::parse_namespace)]
    pub namespace: Option<String>,
    /// List the runs that have leftover objects, without deleting anything.
    ///
    /// Each line shows the run ID, the age, and the leftovers: namespaces, other objects (`objects/RESOURCE=COUNT`),
    /// runner groups (`runnergroup/NAME`) and node pools (`nodepool/NAME`). Runs that are still in progress are listed
    /// too.
    #[arg(long, conflicts_with = "run")]
    pub list: bool,
    /// Output format of --list.
    #[arg(
        short,
        long,
        value_name = "FORMAT",
        default_value = "text",
        conflicts_with = "run"
    )]
    pub output: Format,
    /// Maximum time for deleting or listing.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    pub target: TargetArgs,
}

/// Outcome of deleting a run's runner groups or node pools.
#[derive(Default)]
struct DeletionOutcome {
    found_any: bool,
    has_leftovers: bool,
}

impl DeletionOutcome {
    /// Reports a failed list request. A user who is forbidden to list runner groups or pools cannot have created any.
    fn list_failed(run: &RunId, kind: &str, failure: &ApiFailure, live: &LiveView) -> Self {
        live.print_message(&format!("run {run}: cannot list {kind}: {failure}"));
        Self {
            found_any: false,
            has_leftovers: failure.code != Code::Forbidden,
        }
    }
}

/// Deletes the runner groups that a run started. Their namespace is deleted with the last group.
async fn delete_groups(
    cluster: &Cluster,
    run: &RunId,
    timeout: Duration,
    live: &LiveView,
) -> DeletionOutcome {
    let groups = match cleanup::started_groups(cluster, Some(run)).await {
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
        print_cleanup_report(&report, &group.run, live);
        outcome.has_leftovers |= !report.is_complete();
        if let Err(error) = delete_namespace(cluster, &group.namespace, timeout).await {
            live.print_message(&format!("run {run}: {error}"));
            outcome.has_leftovers = true;
        }
    }
    outcome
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
    let claimed = match nodepool::list_claimed(cluster, Some(run), &stop).await {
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
