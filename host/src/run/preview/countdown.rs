//! Gives the user five seconds to abort a run that changes existing objects in the implicit current context.

use std::{collections::BTreeSet, time::Duration};

use anyhow::anyhow;
use kperf_cluster::run_preview::Intents;
use kperf_engine::StopSignal;

use super::{UNKNOWN_OBJECTS, inspect, print_caveats, print_objects};
use crate::{
    output::live_progress::LiveView,
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
    },
    run::{
        Preflight,
        job::Job,
        target::{RunTarget, TargetChoice},
    },
    terminal::{self, print_message, warn},
};

const COUNTDOWN_SECONDS: u32 = 5;

/// Returns whether standard error is a terminal, and the user has neither named the target nor passed `--yes`.
pub fn is_required(choice: &TargetChoice) -> bool {
    matches!(choice, TargetChoice::Cluster(cluster) if cluster.is_implicit && !cluster.assume_yes)
        && terminal::is_stderr_terminal()
}

/// Lists the existing objects that the run would modify or delete. Counts down if there are any, or if the preview failed.
/// Fails if the user aborts.
pub fn confirm<W: Preflight>(
    plans: &[(Job, W)],
    target: &RunTarget,
    stop: &StopSignal,
    live: &LiveView,
) -> Result<(), ExitError> {
    let intents = &mut Intents::default();
    for (job, workload) in plans {
        intents.merge(&workload.writes(job, target, live)?);
        job.setup.print_plan(&BTreeSet::new());
    }
    let mut objects = Vec::new();
    if intents.may_affect_existing() {
        objects = inspect(target, stop, async |inspector| {
            inspector.affected_objects(intents).await
        })?;
    }
    if !objects.is_empty() {
        print_objects(&objects);
    } else if intents.has_failed() {
        warn(UNKNOWN_OBJECTS);
    }
    print_caveats(intents);
    if !objects.is_empty() || intents.has_failed() {
        count_down(target, stop)?;
    }
    if stop.is_stopped() {
        return Err(aborted());
    }
    Ok(())
}

fn count_down(target: &RunTarget, stop: &StopSignal) -> Result<(), ExitError> {
    print_message(format_args!(
        "the target is {}; press Ctrl-C to abort (--yes skips this countdown)",
        target.description
    ));
    BlockingRuntime::new()
        .or_exit(Exit::Failure)?
        .block_on(async {
            for remaining in (1..=COUNTDOWN_SECONDS).rev() {
                print_message(format_args!("starting in {remaining} s"));
                tokio::select! {
                    () = stop.stopped() => return,
                    () = tokio::time::sleep(Duration::from_secs(1)) => {}
                }
            }
        });
    Ok(())
}

pub(super) fn aborted() -> ExitError {
    Exit::Interrupted.with_error(anyhow!("aborted before the run; nothing was changed"))
}
