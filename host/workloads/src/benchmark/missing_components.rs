//! Rejects a benchmark whose objects a local control plane could never make ready.
//!
//! A started program may replace any component, so a run with one is not checked.

use kperf_cluster::run_preview::Intents;
use kperf_launcher::Component;
use kperf_process::exit_code::{ExitError, bail_usage};
use kperf_run::{
    job::{Job, Mode},
    local_control_plane::ControlPlaneChoice,
};

use super::{Benchmark, dry_run::declarations_on_simulator};

/// The components that act on objects.
const CONTROLLERS: [Component; 3] = [
    Component::ControllerManager,
    Component::Scheduler,
    Component::Kwok,
];

pub(super) fn check(job: &Job, benchmark: &Benchmark) -> Result<(), ExitError> {
    let Some(plane) = job
        .target
        .control_plane()
        .filter(|_| !job.setup.starts_programs())
    else {
        return Ok(());
    };
    if benchmark.mode == Mode::Validate || CONTROLLERS.iter().all(|component| plane.has(*component))
    {
        return Ok(());
    }
    let declared = declarations_on_simulator(job, benchmark)?;
    match find(plane, &declared.intents, declared.has_node_pool) {
        Some(message) => bail_usage!("{message}"),
        None => Ok(()),
    }
}

/// Returns the error of a benchmark with these declarations, if it has one.
fn find(plane: &ControlPlaneChoice, intents: &Intents, has_node_pool: bool) -> Option<String> {
    let needs = |component: &Component| {
        let (_, kind) = intents
            .counted_kinds()
            .find(|&object| match (component, object) {
                (Component::ControllerManager, ("apps/v1" | "batch/v1", kind)) => {
                    kind != "ControllerRevision"
                }
                (Component::ControllerManager, object) => object == ("v1", "ReplicationController"),
                (Component::Kwok, _) if has_node_pool || intents.creates_nodes() => false,
                (_, object) => object == ("v1", "Pod"),
            })?;
        Some(match component {
            Component::Kwok => format!(
                "the benchmark's {kind}s need nodes, and the local control plane has none; add `controlPlane: {{nodes: 10}}` to the file"
            ),
            _ => format!(
                "the benchmark's {kind}s need {component}, which the local control plane lacks; put that program next to kube-apiserver, and do not turn it off in `controlPlane`"
            ),
        })
    };
    CONTROLLERS
        .iter()
        .filter(|component| !plane.has(**component))
        .find_map(needs)
}
