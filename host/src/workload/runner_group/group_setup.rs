//! The launcher applies the set-up of each group once, and deletes it after the runners have finished.

use std::sync::Arc;

use kperf_cluster::access::{
    authorization_gate::{Access, Gate},
    load_objects::LoadObjects,
};
use kperf_engine::StopSignal;

use super::Group;
use crate::{
    output::live_progress::LiveView,
    process::exit_code::ExitError,
    run::{AppliedSetup, Run},
};

/// The plan of a group must fit into a ConfigMap.
const MAX_PLAN_NAMESPACES: usize = 1000;

pub(super) fn apply(
    group: &mut Group,
    run: &Run,
    stop: &StopSignal,
    live: &LiveView,
) -> Result<AppliedSetup, ExitError> {
    let gate = Arc::new(Gate::new(Access::default()));
    // Only the runners know the kinds, so every kind is searched. The group's own objects have the same label.
    *gate.load_objects() = LoadObjects {
        may_create: true,
        is_partial: true,
        runner_grants: group.grants.clone(),
        is_deletion_requested: group.cleanup,
        ..LoadObjects::default()
    };
    let applied = AppliedSetup::apply(
        &group.setup,
        &gate,
        &run.target,
        run.job.cleanup,
        stop,
        live,
    )?;
    let containers = &gate.load_objects().containers;
    if containers.namespaces.len() <= MAX_PLAN_NAMESPACES {
        group.bundle.plan.containers = containers.clone();
    }
    Ok(applied)
}
