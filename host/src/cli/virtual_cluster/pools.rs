//! Creates, deletes and lists pools of virtual nodes.

use kperf_cluster::provisioning::nodepool::{self, PoolEvent, PoolOptions, PoolSpec};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{
    Invocation,
    output::{live_progress::LiveView, node_pool_progress},
};
use serde_json::json;

use super::{DeleteArgs, ListArgs, PoolArgs};
use crate::cli::{
    TargetArgs,
    cluster_connection::{ClusterConnection, connect_interruptible},
    table,
};

pub(super) fn add(
    specs: &[PoolSpec],
    pool_args: &PoolArgs,
    target: &TargetArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    for spec in specs {
        spec.validate().or_exit(Exit::Usage)?;
    }
    let (connection, stop) = connect_interruptible(target, invocation)?;
    let ClusterConnection {
        cluster, runtime, ..
    } = &connection;
    if !connection.resolved.in_process_server() {
        let nodes = specs.iter().map(|spec| u64::from(spec.nodes)).sum();
        let warning = nodepool::side_effects_warning(nodes);
        live.warn(warning);
    }
    let options = PoolOptions {
        rate_per_sec: pool_args.qps,
        timeout: pool_args.timeout,
        ..PoolOptions::default()
    };
    for spec in specs {
        let steps = live.step_progress();
        let on_event = |event: &PoolEvent| {
            steps.set_status(node_pool_progress::format_event(&spec.name, event))
        };
        let added = runtime
            .block_on(nodepool::add(cluster, spec, &options, &stop, &on_event))
            .map_err(node_pool_progress::with_exit_code)?;
        let (name, nodes) = (&spec.name, spec.nodes);
        steps.print_message(&match (added.existed, added.created) {
            (true, 0) => format!(
                "nodepool {name}: already exists, {} ready",
                kperf_text::count(nodes, "node")
            ),
            (_, created) => {
                format!(
                    "nodepool {name}: {} created, {nodes} ready",
                    kperf_text::count(created, "node")
                )
            }
        });
    }
    Ok(Exit::Success)
}

pub(super) fn delete(
    args: &DeleteArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let (connection, stop) = connect_interruptible(&args.target, invocation)?;
    let ClusterConnection {
        cluster, runtime, ..
    } = &connection;
    let options = PoolOptions {
        timeout: args.timeout,
        ..PoolOptions::default()
    };
    for name in &args.names {
        let steps = live.step_progress();
        let on_event =
            |event: &PoolEvent| steps.set_status(node_pool_progress::format_event(name, event));
        let deleted = runtime
            .block_on(nodepool::delete(cluster, name, &options, &stop, &on_event))
            .map_err(node_pool_progress::with_exit_code)?;
        steps.print_message(&if deleted.existed {
            format!(
                "nodepool {name}: deleted {} and {}",
                kperf_text::count(deleted.nodes, "node"),
                kperf_text::count(deleted.pods, "pod")
            )
        } else {
            format!("nodepool {name}: not found")
        });
    }
    Ok(Exit::Success)
}

pub(super) fn list(args: &ListArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let (connection, stop) = connect_interruptible(&args.target, invocation)?;
    let pools = connection
        .runtime
        .block_on(nodepool::list(&connection.cluster, &stop))
        .map_err(node_pool_progress::with_exit_code)?;
    let rows: Vec<Vec<String>> = pools
        .iter()
        .map(|pool| {
            vec![
                pool.name.clone(),
                format!("{} / {}", pool.ready, pool.nodes),
                pool.cpu.to_string(),
                pool.memory_gib.to_string(),
                pool.max_pods.to_string(),
                pool.status.as_str().to_owned(),
            ]
        })
        .collect();
    let columns = ["NAME", "NODES", "CPU", "MEMORY (GiB)", "MAX PODS", "STATUS"];
    table::print(args.output, &json!(pools), &table::table(&columns, &rows))?;
    Ok(Exit::Success)
}
