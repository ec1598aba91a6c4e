//! The launcher applies the set-up of each group once, and deletes it after the runners have finished.

use std::collections::BTreeSet;

use kperf_cluster::session::cleanup::clean_up_except;
use kperf_engine::StopSignal;

use crate::{
    output::live_progress::LiveView,
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
    },
    run::{
        AppliedSetup,
        cleanup::{CleanupOptions, print_cleanup_report},
    },
    runner_group::Group,
    target::RunTarget,
};

/// Runs `launch` between the set-up and the cleanup. `target` is only called if a group needs either.
pub(super) fn with_setup(
    groups: &[Group],
    target: impl FnOnce() -> Result<RunTarget, ExitError>,
    stop: &StopSignal,
    live: &LiveView,
    launch: impl FnOnce() -> Result<Exit, ExitError>,
) -> Result<Exit, ExitError> {
    if groups
        .iter()
        .all(|group| group.setup.namespace().is_none() && !group.cleanup)
    {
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
    let (mut has_leftovers, mut foreign_uids) = (false, BTreeSet::new());
    // A later group may use a CRD of an earlier group.
    for setup in applied.iter_mut().rev() {
        let outcome = setup.clean_up(live);
        outcome.print(live);
        has_leftovers |= outcome.has_leftovers;
        foreign_uids.extend(outcome.foreign_uids);
    }
    for group in groups.iter().filter(|group| group.cleanup) {
        // Only the runners know the kinds, so every kind is searched. The group's own objects have the same label.
        let runtime = BlockingRuntime::with_threads(1).or_exit(Exit::Leftovers)?;
        let cluster = target.cluster(&runtime).or_exit(Exit::Leftovers)?;
        let timeout = CleanupOptions::default().timeout;
        let report = runtime.block_on(clean_up_except(
            &cluster,
            group.run(),
            &foreign_uids,
            timeout,
        ));
        print_cleanup_report(&report, group.run(), live);
        has_leftovers |= !report.is_complete();
    }
    result.map(|exit| Exit::for_measurement(exit, true, has_leftovers))
}
