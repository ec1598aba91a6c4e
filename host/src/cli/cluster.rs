//! Cluster access for commands that manage objects and generate no load.

use kperf_cluster::api::Cluster;
use kperf_load::Stop;

use crate::{
    cli::TargetArgs,
    load::target::{self, RunTarget},
    process::{
        exit::{Exit, Failed, OrExit as _},
        waiter::Waiter,
    },
    run::signals,
};

pub struct Connected {
    /// Calls on the cluster must run in `waiter`.
    pub cluster: Cluster,
    pub waiter: Waiter,
    /// Keeps the simulator alive if it is the target.
    pub resolved: RunTarget,
}

/// Resolves the target and creates a client. Sends no requests.
pub fn connect(args: &TargetArgs, waiter: Waiter) -> Result<Connected, Failed> {
    let choice = args.choice().or_exit(Exit::Usage)?;
    let resolved = target::resolve(&choice)?;
    let cluster = resolved.cluster(&waiter).or_exit(Exit::Target)?;
    Ok(Connected {
        cluster,
        waiter,
        resolved,
    })
}

/// Like [`connect`], but also returns a stop signal that Ctrl-C triggers.
pub fn open(args: &TargetArgs) -> Result<(Connected, Stop), Failed> {
    let connected = connect(args, Waiter::new().or_exit(Exit::Failure)?)?;
    for warning in &connected.resolved.warnings {
        tracing::warn!("{warning}");
    }
    let stop = signals::stop();
    Ok((connected, stop))
}
