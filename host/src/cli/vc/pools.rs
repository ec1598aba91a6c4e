//! Creates, deletes and lists pools of virtual nodes.

use kperf_cluster::virtual_nodes::nodepool::{self, PoolEvent, PoolOptions, PoolSpec};
use serde_json::json;

use super::{DeleteArgs, ListArgs, ShapeArgs};
use crate::{
    cli::{
        TargetArgs,
        cluster::{Connected, open},
        node_pool, table,
    },
    output::live::Live,
    process::exit::{Exit, Failed, OrExit as _},
};

pub(super) fn add(
    specs: &[PoolSpec],
    shape: &ShapeArgs,
    target: &TargetArgs,
    live: &Live,
) -> Result<Exit, Failed> {
    for spec in specs {
        spec.validate().or_exit(Exit::Usage)?;
    }
    let (connected, stop) = open(target)?;
    let Connected {
        cluster, waiter, ..
    } = &connected;
    if !connected.resolved.in_process_server() {
        let nodes = specs.iter().map(|spec| u64::from(spec.nodes)).sum();
        let warning = nodepool::side_effects_warning(nodes);
        live.warn(warning);
    }
    let options = PoolOptions {
        rate_per_sec: shape.qps,
        timeout: shape.timeout,
        ..PoolOptions::default()
    };
    for spec in specs {
        let steps = live.steps();
        let news = |event: &PoolEvent| steps.now(node_pool::describe(&spec.name, event));
        let added = waiter
            .wait(nodepool::add(cluster, spec, &options, &stop, &news))
            .map_err(node_pool::failed)?;
        let (name, nodes) = (&spec.name, spec.nodes);
        steps.say(&match (added.existed, added.created) {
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

pub(super) fn delete(args: &DeleteArgs, live: &Live) -> Result<Exit, Failed> {
    let (connected, stop) = open(&args.target)?;
    let Connected {
        cluster, waiter, ..
    } = &connected;
    let options = PoolOptions {
        timeout: args.timeout,
        ..PoolOptions::default()
    };
    for name in &args.names {
        let steps = live.steps();
        let news = |event: &PoolEvent| steps.now(node_pool::describe(name, event));
        let deleted = waiter
            .wait(nodepool::delete(cluster, name, &options, &stop, &news))
            .map_err(node_pool::failed)?;
        steps.say(&if deleted.existed {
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

pub(super) fn list(args: &ListArgs) -> Result<Exit, Failed> {
    let (connected, stop) = open(&args.target)?;
    let pools = connected
        .waiter
        .wait(nodepool::list(&connected.cluster, &stop))
        .map_err(node_pool::failed)?;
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
