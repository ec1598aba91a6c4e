//! The dry run of a load: all checks that precede the first connection, then the plan and the preview.

use kperf_engine::StopSignal;

use super::job::Job;
use crate::{
    input::common_keys::substitute_run_scope,
    output::run_exporters::ExportTarget,
    process::exit_code::{Exit, ExitError},
    run::target::{RunTarget, TargetChoice},
    terminal::warn,
    workload::load::{
        dry_run_preview::{self, Preview},
        kind_discovery::{self, UnknownKind},
        phases::{PreparedPhase, check_shards},
        required_grants,
    },
};

/// Validates a load without contacting a cluster or opening an output.
pub fn validate_load(job: &Job, phases: &[PreparedPhase]) -> Result<(), ExitError> {
    job.outputs.iter().try_for_each(ExportTarget::check)?;
    let is_simulator = job.access.targets_simulator;
    check_shards(job.load.shards, job.load.conns, phases, is_simulator)?;
    required_grants::sample_generators(phases)?;
    Ok(())
}

/// Prints the plan and the preview. None of the load's requests are sent.
pub fn preview_load(job: &Job, phases: &[PreparedPhase]) -> Result<(), ExitError> {
    let cluster = match dry_run_preview::dry_run_cluster(&job.target) {
        // Only warn, because scripts check a load offline with the command line of the real run.
        Err(error) if error.exit == Exit::Target => {
            warn(format_args!("the target is unreachable: {error}"));
            None
        }
        cluster => cluster?,
    };
    if let Some(cluster) = cluster.as_ref().filter(|_| kind_discovery::is_used(phases)) {
        check_kinds(job, phases, cluster)?;
    }
    job.setup.print_plan();
    let mut intents = dry_run_preview::print_plan("plan:", phases, cluster.is_some());
    job.setup.add_intents(&mut intents);
    let (mut components, run) = (job.observe.clone(), job.setup.run_id().unwrap_or_default());
    substitute_run_scope(&mut components, job.setup.namespace(), run)?;
    dry_run_preview::print_components(&components, &mut intents);
    let preview = cluster.map(|cluster| {
        Preview::query(
            &cluster,
            &intents,
            &job.setup,
            &components,
            &StopSignal::new(),
        )
    });
    dry_run_preview::print_dry_run(preview.transpose()?.as_ref(), &intents);
    Ok(())
}

/// Resolves the kinds of the load, and checks the grants that depend on them.
fn check_kinds(job: &Job, phases: &[PreparedPhase], cluster: &RunTarget) -> Result<(), ExitError> {
    let defined = job.setup.defined_kinds();
    let checked = kind_discovery::connect(phases, &cluster.server, defined, UnknownKind::Reject)
        .and_then(|()| required_grants::check_grants(phases, &job.access));
    match (checked, &job.target) {
        // The result of a dry run must not depend on a context that the user did not select explicitly.
        (Err(error), TargetChoice::Cluster(choice)) if choice.is_implicit => {
            warn(error);
            Ok(())
        }
        (checked, _) => checked,
    }
}
