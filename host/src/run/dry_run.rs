//! The dry run of a load: all checks that precede the first connection, then the plan and the preview.

use kperf_load::Stop;

use super::job::Job;
use crate::{
    load::{
        access,
        phases::{PhaseSpec, check_instances, shards},
        preview::{self, Preview},
    },
    output::export::ExportTarget,
    process::exit::{Exit, Failed},
    terminal::warn,
};

/// Validates a load without contacting a cluster or opening an output.
pub fn validate_load(job: &Job, specs: &[PhaseSpec]) -> Result<(), Failed> {
    job.outputs.iter().try_for_each(ExportTarget::check)?;
    let is_simulator = job.access.is_harmless;
    let (shards, _) = shards(job.load.shards, job.load.conns, specs, is_simulator);
    check_instances(specs, shards)?;
    access::try_out(specs)?;
    if !is_simulator {
        access::check(specs, &job.access)?;
    }
    Ok(())
}

/// Prints the plan and the preview. None of the load's requests are sent.
pub fn preview_load(job: &Job, specs: &[PhaseSpec]) -> Result<(), Failed> {
    let cluster = match preview::dry_run_cluster(&job.target) {
        // Only warn, because scripts check a load offline with the command line of the real run.
        Err(failed) if failed.exit == Exit::Target => {
            warn(format_args!("the target is unreachable: {failed}"));
            None
        }
        cluster => cluster?,
    };
    let intents = preview::print_plan("plan:", specs, cluster.is_some());
    let preview = cluster.map(|cluster| Preview::query(&cluster, &intents, &Stop::new()));
    preview::print_dry_run(preview.transpose()?.as_ref(), &intents);
    Ok(())
}
