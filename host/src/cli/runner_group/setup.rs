//! The launcher applies the set-up of each group once, and deletes it after the runners have finished.

use std::sync::Arc;

use kperf_cluster::access::{
    authorization_gate::{Access, Gate},
    load_objects::LoadObjects,
};
use kperf_engine::StopSignal;

use crate::{
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError},
    run::{AppliedSetup, cleanup::CleanupOptions},
    runner_group::Group,
    target::RunTarget,
};

/// The plan of a group must fit into a ConfigMap.
const MAX_PLAN_NAMESPACES: usize = 1000;

/// Runs `launch` between the set-up and the cleanup. `target` is only called if a group needs either.
pub(super) fn with_setup(
    groups: &[Group],
    target: impl FnOnce() -> Result<RunTarget, ExitError>,
    stop: &StopSignal,
    live: &LiveView,
    launch: impl FnOnce(&[Group]) -> Result<Exit, ExitError>,
) -> Result<Exit, ExitError> {
    if groups
        .iter()
        .all(|group| group.setup.namespace().is_none() && !group.cleanup)
    {
        return launch(groups);
    }
    let target = target()?;
    let mut applied = Vec::with_capacity(groups.len());
    let mut groups = groups.to_vec();
    for group in &mut groups {
        let gate = Arc::new(Gate::new(Access::default()));
        // Only the runners know the kinds, so every kind is searched. The group's own objects have the same label.
        *gate.load_objects() = LoadObjects {
            may_create: true,
            is_partial: true,
            runner_grants: group.grants.clone(),
            is_deletion_requested: group.cleanup,
            ..LoadObjects::default()
        };
        let options = CleanupOptions::default();
        applied.push(AppliedSetup::apply(
            &group.setup,
            &gate,
            &target,
            options,
            stop,
            live,
        )?);
        let containers = &gate.load_objects().containers;
        if containers.namespaces.len() <= MAX_PLAN_NAMESPACES {
            group.bundle.plan.containers = containers.clone();
        }
    }
    let result = launch(&groups);
    let mut has_leftovers = false;
    // A later group may use a CRD of an earlier group.
    for setup in applied.iter_mut().rev() {
        let outcome = setup.clean_up(live);
        outcome.print(live);
        has_leftovers |= outcome.has_leftovers;
    }
    result.map(|exit| Exit::for_measurement(exit, true, has_leftovers))
}
