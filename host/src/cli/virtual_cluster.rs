//! `kperf-host virtualcluster nodepool`: manages pools of virtual nodes, with kperf's flags.

use std::{path::PathBuf, time::Duration};

use anyhow::ensure;
use clap::{Args, Subcommand};
use kperf_cluster::provisioning::nodepool::{KWOK_IMAGE, NODES_PER_CONTROLLER, PoolSpec};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{Invocation, output::live_progress::LiveView};

use crate::cli::{TargetArgs, node_affinity_flags, table::ListFormat};

mod pools;

pub fn run(
    command: VirtualClusterCommand,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let VirtualClusterCommand::Nodepool(mut args) = command;
    let target = match &mut args.command {
        NodepoolCommand::Add(args) => &mut args.target,
        NodepoolCommand::BatchAdd(args) => &mut args.target,
        NodepoolCommand::Delete(args) => &mut args.target,
        NodepoolCommand::List(args) => &mut args.target,
    };
    target
        .set_default_kubeconfig(args.kubeconfig)
        .or_exit(Exit::Usage)?;
    match args.command {
        NodepoolCommand::Add(args) => {
            let pool = args.shape.to_spec(args.name);
            pools::add(&[pool], &args.shape, &args.target, invocation, live)
        }
        NodepoolCommand::BatchAdd(args) => {
            let pools = split_into_pools(&args.prefix, args.batch_size, &args.shape)
                .or_exit(Exit::Usage)?;
            pools::add(&pools, &args.shape, &args.target, invocation, live)
        }
        NodepoolCommand::Delete(args) => pools::delete(&args, invocation, live),
        NodepoolCommand::List(args) => pools::list(&args, invocation),
    }
}

/// Prevents a typo in `--nodes` from exhausting memory.
const MAX_POOLS: u32 = 10_000;

#[derive(Debug, Subcommand)]
pub enum VirtualClusterCommand {
    /// Manage pools of virtual nodes, simulated by KWOK.
    Nodepool(NodepoolArgs),
}

#[derive(Debug, Args)]
pub struct NodepoolArgs {
    /// Path to the kubeconfig file; accepted here for compatibility with kperf.
    #[arg(long, value_name = "FILE", hide = true)]
    pub kubeconfig: Option<PathBuf>,
    #[command(subcommand)]
    pub command: NodepoolCommand,
}

#[derive(Debug, Subcommand)]
pub enum NodepoolCommand {
    /// Create a pool, or add its missing nodes, and wait until all nodes are ready.
    Add(Box<AddArgs>),
    /// Create the nodes in batches, as pools named PREFIX-<i>.
    BatchAdd(Box<BatchAddArgs>),
    /// Delete a pool, including its nodes, their pods and their controllers.
    #[command(visible_alias = "del")]
    Delete(DeleteArgs),
    /// List all pools and their number of ready nodes.
    List(ListArgs),
}

/// Size and properties of a pool.
#[derive(Debug, Args)]
pub struct PoolArgs {
    /// Number of nodes.
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub nodes: u32,
    /// CPUs per node.
    #[arg(long, value_name = "N", default_value_t = 8)]
    pub cpu: u32,
    /// Memory per node, in GiB.
    #[arg(long, value_name = "GIB", default_value_t = 16)]
    pub memory: u32,
    /// Maximum number of pods per node.
    #[arg(long, value_name = "N", default_value_t = 110)]
    pub max_pods: u32,
    /// Node affinity of the KWOK controllers.
    ///
    /// The controllers run on nodes whose label KEY has one of the values. Repeatable.
    #[arg(long, value_name = "KEY=V[,V]", value_parser = super::node_affinity_flags::parse_key_values)]
    pub affinity: Vec<(String, Vec<String>)>,
    /// Additional label for the virtual nodes.
    ///
    /// Repeatable or comma-separated.
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',', value_parser = super::node_affinity_flags::parse_key_value)]
    pub node_labels: Vec<(String, String)>,
    /// providerID to set on every node, for cloud providers that delete unknown nodes.
    #[arg(long, value_name = "ID", default_value = "", hide = true)]
    pub shared_provider_id: String,
    /// Container image of the KWOK controllers.
    #[arg(long, value_name = "IMAGE", default_value = KWOK_IMAGE, hide_short_help = true)]
    pub kwok_image: String,
    /// Maximum number of nodes per KWOK controller.
    #[arg(long, value_name = "N", default_value_t = NODES_PER_CONTROLLER, hide_short_help = true)]
    pub nodes_per_controller: u32,
    /// Nodes to create per second, 0 = unlimited.
    #[arg(long, aliases = ["rate", "rps"], value_name = "PER_SECOND", default_value_t = 100.0, allow_negative_numbers = true, value_parser = super::parse_rate)]
    pub qps: f64,
    /// Maximum time until all nodes are ready.
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Duration,
}

#[derive(Debug, Args)]
#[command(after_long_help = "\
To run on the pool, pods must tolerate the taint kperf.io/nodepool, ideally with node affinity for \
type=kperf-virtualnodes.

If the pool exists with the same settings, its missing nodes are added. Different settings are an error.

Examples:
  kperf-host vc nodepool add example --nodes=200
  # Larger nodes, with the controllers on certain instance types
  kperf-host vc nodepool add large --nodes=2000 --cpu=32 --memory=96 \\
    --node-labels=team=blue \\
    --affinity=node.kubernetes.io/instance-type=m4.2xlarge,n1-standard-8")]
pub struct AddArgs {
    /// Name of the pool; its nodes are named NAME-<i>.
    pub name: String,
    #[command(flatten)]
    pub shape: PoolArgs,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host vc nodepool batch-add batch --nodes=1000 --batch-size=250")]
pub struct BatchAddArgs {
    /// Prefix of the pool names.
    pub prefix: String,
    /// Maximum number of nodes per pool.
    #[arg(long, value_name = "N", default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..))]
    pub batch_size: u32,
    #[command(flatten)]
    pub shape: PoolArgs,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host vc nodepool add example --nodes=200
  kperf-host vc nodepool delete example")]
pub struct DeleteArgs {
    /// Names of the pools to delete.
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
    /// Maximum time to wait for each pool to be deleted.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host vc nodepool list
  kperf-host vc nodepool list --output json")]
pub struct ListArgs {
    /// Output format.
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    pub output: ListFormat,
    #[command(flatten)]
    pub target: TargetArgs,
}

impl PoolArgs {
    fn to_spec(&self, name: String) -> PoolSpec {
        PoolSpec {
            nodes: self.nodes,
            cpu: self.cpu,
            memory_gib: self.memory,
            max_pods: self.max_pods,
            node_labels: self.node_labels.iter().cloned().collect(),
            shared_provider_id: self.shared_provider_id.clone(),
            affinity: node_affinity_flags::to_map(&self.affinity),
            kwok_image: self.kwok_image.clone(),
            nodes_per_controller: self.nodes_per_controller,
            ..PoolSpec::new(name)
        }
    }
}

/// Splits the requested nodes into pools of at most `size` nodes.
fn split_into_pools(
    prefix: &str,
    size: u32,
    pool_args: &PoolArgs,
) -> anyhow::Result<Vec<PoolSpec>> {
    let pools = pool_args.nodes.div_ceil(size).max(1);
    ensure!(
        pools <= MAX_POOLS,
        "--nodes {} --batch-size {size} would create {pools} pools, which exceeds the limit of {MAX_POOLS}",
        pool_args.nodes
    );
    let pool = |index: u32| PoolSpec {
        nodes: size.min(pool_args.nodes.saturating_sub(index.saturating_mul(size))),
        ..pool_args.to_spec(format!("{prefix}-{index}"))
    };
    Ok((0..pools).map(pool).collect())
}

#[cfg(test)]
mod tests;
