//! Cluster access for commands that manage objects and generate no load.

use kperf_cluster::api::Cluster;
use kperf_engine::StopSignal;

use crate::{
    cli::TargetArgs,
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
    },
    run::signals,
    target::{self, RunTarget},
};

pub struct ClusterConnection {
    /// Calls on the cluster must run in `runtime`.
    pub cluster: Cluster,
    pub runtime: BlockingRuntime,
    /// Keeps the simulator alive if it is the target.
    pub resolved: RunTarget,
}

/// Resolves the target and creates a client. Sends no requests.
pub fn connect(
    args: &TargetArgs,
    runtime: BlockingRuntime,
) -> Result<ClusterConnection, ExitError> {
    let choice = args.choice().or_exit(Exit::Usage)?;
    let resolved = target::resolve(&choice)?;
    let cluster = resolved.cluster(&runtime).or_exit(Exit::Target)?;
    Ok(ClusterConnection {
        cluster,
        runtime,
        resolved,
    })
}

/// Like [`connect`], but also returns a stop signal that Ctrl-C triggers.
pub fn connect_interruptible(
    args: &TargetArgs,
) -> Result<(ClusterConnection, StopSignal), ExitError> {
    let connection = connect(args, BlockingRuntime::new().or_exit(Exit::Failure)?)?;
    for warning in &connection.resolved.warnings {
        tracing::warn!("{warning}");
    }
    let stop = signals::new_stop();
    Ok((connection, stop))
}
