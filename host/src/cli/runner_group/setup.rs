//! The launcher applies the set-up of each group once, and deletes it after the runners have finished.

use kperf_engine::StopSignal;

use crate::{
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError},
    run::{AppliedSetup, cleanup::CleanupOptions},
    runner_group::Group,
    target::RunTarget,
};

/// Runs `launch` between the set-up and the cleanup. `target` is only called if a group has a set-up.
pub(super) fn with_setup(
    groups: &[Group],
    target: impl FnOnce() -> Result<RunTarget, ExitError>,
    stop: &StopSignal,
    live: &LiveView,
    launch: impl FnOnce() -> Result<Exit, ExitError>,
) -> Result<Exit, ExitError> {
    if groups.iter().all(|group| group.setup.namespace().is_none()) {
        return launch();
    }
    let target = target()?;
    let mut applied = Vec::with_capacity(groups.len());
    for group in groups {
        let options = CleanupOptions::default();
        applied.push(AppliedSetup::apply(
            &group.setup,
            &target,
            options,
            stop,
            live,
        )?);
    }
    let result = launch();
    let mut has_leftovers = false;
    // A later group may use a CRD of an earlier group.
    for setup in applied.iter_mut().rev() {
        let outcome = setup.clean_up(live);
        outcome.print(live);
        has_leftovers |= outcome.has_leftovers;
    }
    result.map(|exit| Exit::for_measurement(exit, true, has_leftovers))
}
