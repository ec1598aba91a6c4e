//! What a load would do, according to a sample of its requests.

pub(super) mod own_objects;
mod plan;
mod request_sampling;
mod workflow_intents;

use kperf_cluster::{
    access::grant::Grant,
    run_preview::{Intents, allows_foreign_changes},
};
use kperf_input::common_keys::substitute_run_scope;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_run::{
    job::Job,
    output::run_exporters::ExportTarget,
    preview::{self, Plan},
    target::{RunTarget, TargetChoice},
};

use self::request_sampling::Coverage;
use super::{
    kind_discovery::{self, UnknownKind},
    phases::{PreparedPhase, check_shards},
    required_grants,
};

/// Validates a load without contacting a cluster or opening an output.
pub fn validate(job: &Job, phases: &[PreparedPhase]) -> Result<(), ExitError> {
    job.outputs.iter().try_for_each(ExportTarget::check)?;
    let is_simulator = job.access.targets_simulator;
    check_shards(job.load.shards, job.load.conns, phases, is_simulator)?;
    required_grants::sample_generators(phases)?;
    Ok(())
}

/// Returns the plan of a run that sends these phases from each of its `runners`. None of their requests are sent.
pub fn plan(
    mut job: Job,
    phases: &[PreparedPhase],
    runners: u32,
    heading: &str,
) -> Result<Plan, ExitError> {
    let cluster = preview::dry_run_cluster(&job)?;
    if let Some(cluster) = cluster.as_ref().filter(|_| kind_discovery::is_used(phases)) {
        check_kinds(&job, phases, cluster)?;
    }
    let (description, mut intents) = describe(heading, phases, runners, cluster.is_some());
    if job.deletes_load_objects && !job.cleanup.keep {
        let created = job
            .setup
            .namespace()
            .filter(|_| job.setup.existing_namespace().is_none());
        intents.add_cleanup(|namespace| created == Some(namespace));
    }
    let run = job.setup.run_id().unwrap_or_default();
    substitute_run_scope(&mut job.observe, job.setup.namespace(), run)?;
    Ok(Plan {
        cluster,
        setup: job.setup,
        description: vec![description],
        intents,
        components: job.observe,
    })
}

/// Returns the description of a load below a heading, and the intents of the load.
pub fn describe(
    heading: &str,
    phases: &[PreparedPhase],
    runners: u32,
    has_cluster: bool,
) -> (String, Intents) {
    let coverage = if has_cluster {
        Coverage::All
    } else {
        Coverage::Plan
    };
    let samples = request_sampling::sample_all(phases, runners, coverage);
    let description = preview::format_list(heading, plan::format_phases(phases, &samples));
    (description, request_sampling::merge(&samples))
}

/// Returns the requests that may change existing objects. `grants` limit the requests of third-party generators.
pub fn writes(phases: &[PreparedPhase], runners: u32, grants: &[Grant]) -> Intents {
    let coverage = Coverage::Changes {
        includes_third_party: allows_foreign_changes(grants),
    };
    request_sampling::merge(&request_sampling::sample_all(phases, runners, coverage))
}

/// Resolves the kinds of the load, and checks the grants that depend on them.
fn check_kinds(job: &Job, phases: &[PreparedPhase], cluster: &RunTarget) -> Result<(), ExitError> {
    let defined = job.setup.defined_kinds();
    let checked = kind_discovery::connect(phases, &cluster.server, defined, UnknownKind::Reject)
        .and_then(|()| required_grants::check_grants(phases, &job.access));
    match (checked, &job.target) {
        // The load may be meant for another cluster than that of the current context.
        (Err(error), TargetChoice::Cluster(choice))
            if choice.is_implicit && error.exit != Exit::Target =>
        {
            job.invocation.warnings.warn(error);
            Ok(())
        }
        (checked, _) => checked,
    }
}
