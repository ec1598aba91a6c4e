//! Cluster access for commands that manage objects and generate no load.

use kperf_engine::StopSignal;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
};
pub use kperf_run::target::ClusterConnection;
use kperf_run::{Invocation, signals};

use crate::cli::TargetArgs;

/// Resolves the target and creates a client. Sends no requests.
pub fn connect(
    args: &TargetArgs,
    runtime: BlockingRuntime,
    invocation: &Invocation,
) -> Result<ClusterConnection, ExitError> {
    let choice = args.choice(&invocation.warnings).or_exit(Exit::Usage)?;
    ClusterConnection::open(&choice, runtime, invocation)
}

/// Like [`connect`], but also returns a stop signal that Ctrl-C triggers.
pub fn connect_interruptible(
    args: &TargetArgs,
    invocation: &Invocation,
) -> Result<(ClusterConnection, StopSignal), ExitError> {
    let connection = connect(
        args,
        BlockingRuntime::new().or_exit(Exit::Failure)?,
        invocation,
    )?;
    for warning in &connection.resolved.warnings {
        tracing::warn!("{warning}");
    }
    let stop = signals::new_stop(invocation);
    Ok((connection, stop))
}
