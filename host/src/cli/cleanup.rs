//! `kperf-host cleanup`: deletes the leftover objects of a run that was killed, used `--keep`, or failed to clean up.

use std::time::Duration;

use clap::Args;
use kperf_cluster::{
    RunId,
    api::{ApiFailure, Cluster, Code},
    session::cleanup,
    virtual_nodes::nodepool::{self, Claimed, PoolEvent, PoolOptions},
};
use kperf_load::Stop;
use kperf_pods::group::delete_namespace;

use crate::{
    benchmark::say_clean,
    cli::{
        TargetArgs,
        cluster::{Connected, connect},
        node_pool,
    },
    output::live::Live,
    process::{
        exit::{Exit, Failed, OrExit as _},
        waiter::Waiter,
    },
};

mod list;

pub fn run(args: &CleanupArgs, live: &Live) -> Result<Exit, Failed> {
    let id = args.run.as_deref().map(str::parse::<RunId>);
    let id = id.transpose().or_exit(Exit::Usage)?;
    let Connected {
        cluster, waiter, ..
    } = &connect(&args.target, Waiter::new().or_exit(Exit::Failure)?)?;
    let Some(id) = id else {
        return waiter.wait(list::run(cluster, args.timeout, live));
    };
    // Delete runner groups first, because they generate load, and node pools last, because pods run on them.
    let groups = waiter.wait(delete_groups(cluster, &id, args.timeout, live));
    let report = waiter.wait(cleanup::clean(cluster, &id, None, args.timeout, |_| {}));
    say_clean(&report, &id, live);
    let pools = waiter.wait(delete_pools(cluster, &id, args.timeout, live));
    if !report.is_complete() || groups.are_left || pools.are_left {
        return Ok(Exit::LeftBehind);
    }
    if report.deleted.is_empty() && !groups.were_there && !pools.were_there {
        live.say(&format!("run {id}: no leftover objects found"));
    }
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host cleanup --list
  kperf-host cleanup --run r6926ab12-3f00aa
")]
pub struct CleanupArgs {
    /// ID of the run to clean up, as shown in its report and in the `kperf-host.io/run` label of its objects. The run's
    /// runner groups and node pools are deleted too.
    #[arg(long, value_name = "ID", required_unless_present = "list")]
    pub run: Option<String>,
    /// List the runs that have leftover objects, without deleting anything. Each line shows the run ID, the age, and
    /// the leftovers: namespaces, other objects (`objects/RESOURCE=COUNT`), runner groups (`runnergroup/NAME`) and node
    /// pools (`nodepool/NAME`). Runs that are still in progress are listed too.
    #[arg(long, conflicts_with = "run")]
    pub list: bool,
    /// Maximum time for deleting or listing.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = super::seconds_or_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    pub target: TargetArgs,
}

/// Outcome of deleting a run's runner groups or node pools.
#[derive(Default)]
struct Became {
    were_there: bool,
    are_left: bool,
}

impl Became {
    /// Reports a failed list request. A user who is forbidden to list runner groups or pools cannot have created any.
    fn unknown(run: &RunId, what: &str, failure: &ApiFailure, live: &Live) -> Self {
        live.say(&format!("run {run}: cannot list {what}: {failure}"));
        Self {
            were_there: false,
            are_left: failure.code != Code::Forbidden,
        }
    }
}

/// Deletes the runner groups that a run started. Their namespace is deleted with the last group.
async fn delete_groups(cluster: &Cluster, run: &RunId, timeout: Duration, live: &Live) -> Became {
    let groups = match cleanup::started_groups(cluster, Some(run)).await {
        Ok(groups) => groups,
        Err(failure) => return Became::unknown(run, "runner groups", &failure, live),
    };
    let mut became = Became::default();
    for group in groups {
        became.were_there = true;
        let report = cleanup::clean(cluster, &group.run, None, timeout, |_| {}).await;
        say_clean(&report, &group.run, live);
        became.are_left |= !report.is_complete();
        if let Err(error) = delete_namespace(cluster, &group.namespace, timeout).await {
            live.say(&format!("run {run}: {error}"));
            became.are_left = true;
        }
    }
    became
}

/// Deletes the node pools that a run claimed. Call this after deleting the run's namespaces, whose pods run on the
/// pools.
async fn delete_pools(cluster: &Cluster, run: &RunId, timeout: Duration, live: &Live) -> Became {
    let stop = Stop::new();
    let claimed = match nodepool::claimed(cluster, Some(run), &stop).await {
        Ok(claimed) => claimed,
        Err(failure) => return Became::unknown(run, "node pools", &failure, live),
    };
    let mut became = Became::default();
    for Claimed { pool, .. } in claimed {
        became.were_there = true;
        let options = PoolOptions {
            timeout,
            ..PoolOptions::default()
        };
        let deleted = {
            let steps = live.steps();
            let news = |event: &PoolEvent| steps.now(node_pool::describe(&pool, event));
            nodepool::delete(cluster, &pool, &options, &stop, &news).await
        };
        match deleted {
            Ok(deleted) => live.say(&format!(
                "run {run}: deleted node pool {pool} with {}",
                kperf_text::count(deleted.nodes, "node")
            )),
            Err(error) => {
                live.say(&format!("run {run}: {error}"));
                became.are_left = true;
            }
        }
    }
    became
}
