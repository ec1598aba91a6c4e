//! A cluster for commands that work on it and drive no load.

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
    /// Its calls have to run in `waiter`.
    pub cluster: Cluster,
    pub waiter: Waiter,
    /// Keeps the simulator alive, if that is the target.
    pub resolved: RunTarget,
}

/// Sends nothing yet.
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

/// As [`connect`], for work that Ctrl-C stops.
pub fn open(args: &TargetArgs) -> Result<(Connected, Stop), Failed> {
    let connected = connect(args, Waiter::new().or_exit(Exit::Failure)?)?;
    for warning in &connected.resolved.warnings {
        tracing::warn!("{warning}");
    }
    let stop = signals::stop();
    Ok((connected, stop))
}
