//! `kperf-host cleanup`: deletes the leftover objects of a run that was killed, used `--keep`, or failed to clean up.

use std::{slice, time::Duration};

use anyhow::anyhow;
use clap::{ArgGroup, Args};
use kperf_cluster::{
    RunId,
    access::{cleanup_scope::CleanupScope, ledger::WHOLE_CLUSTER},
    session::cleanup::RunObjects,
};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
};
use kperf_run::{
    Invocation, cleanup_command::CLUSTER_SCOPE_VALUE, leftovers, output::live_progress::LiveView,
};

use crate::cli::{
    TargetArgs,
    cluster_connection::{ClusterConnection, connect},
    namespace_flag::parse_namespace,
    plugin::Format,
};

mod list;

pub fn run(
    args: &CleanupArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let id = args
        .run
        .as_deref()
        .map(str::parse::<RunId>)
        .transpose()
        .or_exit(Exit::Usage)?;
    if args.list && args.namespace.len() > 1 {
        return Err(Exit::Usage.with_error(anyhow!("--list accepts only one --namespace")));
    }
    let ClusterConnection {
        cluster,
        runtime,
        resolved,
    } = &connect(
        &args.target,
        BlockingRuntime::new().or_exit(Exit::Failure)?,
        invocation,
    )?;
    let context_namespace = &resolved.config.default_namespace;
    let Some(id) = id else {
        return runtime.block_on(list::run(cluster, args, context_namespace, live));
    };
    let delete =
        |scope| runtime.block_on(leftovers::delete(cluster, &id, scope, args.timeout, live));
    let outcome = delete(args.scope());
    if outcome.is_forbidden {
        if !outcome.found_any {
            delete(Some(RunObjects::in_namespaces(slice::from_ref(
                context_namespace,
            ))));
            live.print_message(&format!(
                "run {id}: searched only namespace {context_namespace}"
            ));
        }
        // The API has no way to list the namespaces that a user may use.
        live.print_message(&format!("run {id}: not permitted to search the whole cluster, so objects may remain; name each namespace of the run with --namespace, or ask an administrator to run this command"));
        return Ok(Exit::Leftovers);
    }
    if outcome.has_leftovers {
        live.print_message(&format!("run {id}: the cleanup is incomplete; fix the cause or raise --timeout, then repeat this command"));
        return Ok(Exit::Leftovers);
    }
    if !outcome.found_any {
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
#[command(group(ArgGroup::new("action").args(["list", "run"]).required(true)))]
pub struct CleanupArgs {
    /// ID of the run to clean up.
    ///
    /// The ID is shown in the run's report and in the `kperf-host.io/run` label of its objects. The run's runner groups
    /// and node pools are deleted too.
    #[arg(long, value_name = "ID")]
    pub run: Option<String>,
    /// Delete or list only the objects in this namespace.
    ///
    /// This needs no permission outside the namespace. With --run, repeat the flag for each namespace of the run. If the
    /// cluster-wide search is forbidden, the namespace of the context is used, and --run exits with 7.
    #[arg(long, short, value_name = "NAME", value_parser = parse_namespace)]
    pub namespace: Vec<String>,
    /// Like --namespace, but skip a namespace to which you have no access.
    ///
    /// `_cluster` stands for the cluster-scoped objects. The command that a run prints has this flag for each namespace
    /// that has only denied the run's creations.
    #[arg(long, value_name = "NAME", conflicts_with = "list", value_parser = parse_scope)]
    pub if_permitted: Vec<String>,
    /// Exit with 7 if listing this collection of the run is forbidden.
    ///
    /// Write it as `NAMESPACE/RESOURCE` or `NAMESPACE/RESOURCE.GROUP`, with the plural name. The flag implies
    /// --if-permitted for the namespace. The command that a run prints has it for each collection that the run has used.
    #[arg(long, value_name = "NAME", conflicts_with = "list", value_parser = parse_collection)]
    pub collection: Vec<String>,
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
    ///
    /// It applies separately to runner groups, other objects and node pools.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    pub target: TargetArgs,
}

impl CleanupArgs {
    /// Returns `None` for the whole cluster.
    fn scope(&self) -> Option<RunObjects> {
        let scope = CleanupScope::from_lists(&self.namespace, &self.if_permitted, &self.collection);
        (!scope.is_empty()).then(|| RunObjects::in_scope(&scope))
    }
}

fn parse_collection(text: &str) -> Result<String, &'static str> {
    match text.split_once('/') {
        Some((namespace, resource)) if !resource.is_empty() => {
            parse_namespace(namespace).map(|_| text.to_owned())
        }
        _ => Err("expected NAMESPACE/RESOURCE, such as team-a/deployments.apps"),
    }
}

fn parse_scope(text: &str) -> Result<String, &'static str> {
    match text {
        CLUSTER_SCOPE_VALUE => Ok(WHOLE_CLUSTER.to_owned()),
        name => parse_namespace(name),
    }
}
