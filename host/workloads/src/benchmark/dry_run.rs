//! The dry run of a benchmark: the plugin runs with all its writes denied, and its declarations become the plan.
//!
//! | module | job |
//! | --- | --- |
//! | [`targets`] | chooses where the plugin runs, and which cluster the plan describes |
//! | [`planner`] | turns the plugin's declarations into the plan |
//! | [`silent`] | runs the plugin without output, for a validation and for the consent to change existing objects |

mod planner;
mod silent;
mod targets;

use std::sync::atomic::Ordering::Relaxed;

use kperf_engine::config::Target;
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_process::exit_code::ExitError;
use kperf_run::{
    driver,
    job::{Job, Mode},
    output::{live_progress::LiveView, sink::Destination},
    preview::DryRun,
    run_id,
    setup::Setup,
    signals::{self, EarlyExit},
};

pub(super) use self::silent::declarations_on_simulator;
pub use self::silent::{validate_silently, writes};
use self::{planner::Planner, targets::Targets};
use super::{
    Benchmark,
    change_guard::Declarations,
    measurement::{BenchmarkMeasurement, BenchmarkWorkload},
    shared::Shared,
};
use crate::load::{
    kind_discovery::{self, UnknownKind},
    phases::PreparedPhase,
};

/// What the host has learnt about a plugin in a dry run.
pub(super) struct PluginRecord {
    declared: Declarations,
    /// Whether the plugin has passed a threshold with `abort`.
    can_abort: bool,
    /// Whether the plugin's file turns the cleanup off.
    keeps_objects: bool,
}

impl PluginRecord {
    pub(super) fn take(shared: &Shared) -> Self {
        Self {
            declared: shared.guard.take_declarations(),
            can_abort: shared.thresholds.can_abort.load(Relaxed),
            keeps_objects: shared.keeps_objects(),
        }
    }
}

/// Runs the plugin with all its writes denied. The result has a plan if the plugin passes a preview.
pub(super) fn run(
    mut job: Job,
    mut workload: BenchmarkWorkload,
    live: &LiveView,
) -> Result<DryRun, ExitError> {
    signals::new_stop(&job.invocation);
    let _early_exit = EarlyExit::allow(&job.invocation);
    let targets = Targets::choose(&job, &workload.benchmark, live)?;
    protect_results(&mut job, &mut workload.benchmark, live);
    let id = job
        .setup
        .run_id()
        .map_or_else(run_id::generate, str::to_owned);
    let planner = Planner::new(&job, &workload.benchmark, &id)?;
    let is_preview = workload.benchmark.mode == Mode::Preview;

    let job = Job {
        id: Some(id),
        previews_control_plane: job.target.control_plane().is_some(),
        target: targets.choice,
        server: ServerMetrics::Off,
        ..job
    };
    let (exit, record) = driver::execute_dry_run(
        job,
        workload,
        &targets.plugin,
        live.detached(),
        BenchmarkMeasurement::take_record,
    )?;
    let Some(record) = record.filter(|_| is_preview) else {
        return Ok(DryRun {
            exit,
            plan: None,
            keeps_objects: false,
        });
    };

    let keeps_objects = record.keeps_objects;
    let record = match targets.record_in_cluster {
        Some(in_cluster) => PluginRecord {
            keeps_objects,
            ..in_cluster
        },
        None => record,
    };
    Ok(DryRun {
        exit,
        plan: Some(planner.into_plan(record, targets.cluster)?),
        keeps_objects,
    })
}

/// Removes the outputs where the empty report of a dry run would replace the results of a real run, in a file or on a server.
fn protect_results(job: &mut Job, benchmark: &mut Benchmark, live: &LiveView) {
    job.outputs
        .retain(|output| accepts_dry_run(&output.destination, live));
    benchmark
        .kperf
        .take_if(|result| !accepts_dry_run(&result.destination, live));
}

fn accepts_dry_run(destination: &Destination, live: &LiveView) -> bool {
    if destination.has_content() {
        live.print_message(&format!(
            "dry run: {destination} exists, and is left unchanged"
        ));
        return false;
    }
    !destination.is_remote()
}

/// Resolves the kinds of a load for its preview. A failure recurs when the load is sampled, and is reported then.
pub(super) fn discover_kinds(specs: &[PreparedPhase], server: &Target, setup: &Setup) {
    kind_discovery::connect(specs, server, setup.defined_kinds(), UnknownKind::Guess).ok();
}
