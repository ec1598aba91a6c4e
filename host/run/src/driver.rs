//! The order of the stages, for every kind of run.
//!
//! A command usually has one run. `rg run` has one for each group, and they pass through each stage together.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use anyhow::anyhow;
use kperf_engine::StopSignal;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};

use super::{
    FinishedRun, Invocation, Preflight, Run, Workload, cleanup, conclusion,
    consent::{Consent, ForeignChanges},
    earlier_reports,
    job::{Job, Mode},
    local_components, measurement, preview, setup,
    signals::{self, EarlyExit},
    target::{self, RunTarget, TargetChoice},
    workload::ActiveRun,
};
use crate::output::live_progress::LiveView;

/// Takes resolved runs as far as `mode` says. Returns an error only if a run has no report.
pub fn run<W: Preflight + Workload>(
    mut plans: Vec<(Job, W)>,
    mode: Mode,
    live: LiveView,
) -> Result<FinishedRun, ExitError> {
    let Some((first, _)) = plans.first() else {
        return Ok(FinishedRun::default());
    };
    let (choice, invocation) = (first.target.clone(), &first.invocation.clone());
    if mode == Mode::Preview {
        let problems = plans
            .iter()
            .map(|(job, _)| setup::program_checks::check_startable(job));
        problems
            .filter_map(Result::err)
            .for_each(|problem| live.warn(problem));
    }
    if mode != Mode::Execute {
        return preview::dry_run(plans, &live);
    }
    // An experiment stores no report for a run without results.
    let tracked = earlier_reports::track(
        invocation,
        None,
        plans.iter().flat_map(|(job, _)| {
            let outputs = job.outputs.iter();
            outputs.filter(move |output| job.supervisor.is_none() || output.version().is_some())
        }),
    );
    let stop = signals::new_stop(invocation);
    // An experiment has work to do after an interrupted run.
    let _early_exit = first
        .supervisor
        .is_none()
        .then(|| EarlyExit::allow(invocation));
    let mut stops = Vec::from_iter(plans.iter().flat_map(|(job, _)| job.stops()));
    stops.push(stop.clone());
    let stages = || {
        let target = check(&mut plans, &choice, &stop, invocation, &live);
        // Invalid input and a lack of consent leave the files of an earlier run unchanged.
        if matches!(&target, Err(error) if matches!(error.exit, Exit::Usage | Exit::Interrupted)) {
            tracked.keep();
        } else {
            tracked.replace();
        }
        execute(plans, &target?, live)
    };
    match choice.control_plane() {
        Some(control_plane) => control_plane.supervise(&stops, stages),
        None => stages(),
    }
}

/// The preview of runs that will be executed.
fn check<W: Preflight>(
    plans: &mut [(Job, W)],
    choice: &TargetChoice,
    stop: &StopSignal,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<RunTarget, ExitError> {
    for (job, _) in plans.iter() {
        setup::program_checks::check_startable(job).or_exit(Exit::Usage)?;
    }
    let target = target::resolve(choice, invocation)?;
    for (job, workload) in plans.iter_mut() {
        workload.check(job, &target)?;
        preview::control_plane::locate(&mut job.observe, &target, stop, &invocation.warnings)?;
    }
    if choice.consent() == Consent::Pending {
        let mut changes = ForeignChanges::default();
        for (job, workload) in plans.iter() {
            let writes = workload.writes(job, &target, live)?;
            changes.add(&writes, &job.setup, &target, stop)?;
        }
        let consent = changes.confirm(stop, &invocation.warnings)?;
        for (job, _) in plans {
            job.set_consent(consent);
        }
    }
    Ok(target)
}

/// The stages after the preview.
pub fn execute<W: Workload>(
    plans: Vec<(Job, W)>,
    target: &RunTarget,
    mut live: LiveView,
) -> Result<FinishedRun, ExitError> {
    let runs = measure_and_clean_up(plans, target, &mut live)?;
    let programs = Vec::from_iter(runs.iter().map(|active| Arc::clone(&active.run.programs)));
    let result = conclusion::conclude_runs(runs, &live);
    let exit = result
        .as_ref()
        .map_or_else(|error| error.exit, |finished| finished.exit);
    programs
        .iter()
        .for_each(|programs| programs.keep_logs(exit));
    result
}

/// Like [`execute`], for a workload that has to run to determine its plan. `inspect` reads that plan from the measurement.
pub fn execute_dry_run<W: Workload, T>(
    job: Job,
    workload: W,
    target: &RunTarget,
    mut live: LiveView,
    inspect: impl FnOnce(&W::Measurement) -> Option<T>,
) -> Result<(Exit, Option<T>), ExitError> {
    let runs = measure_and_clean_up(vec![(job, workload)], target, &mut live)?;
    let plan = runs.first().and_then(|active| inspect(&active.measurement));
    Ok((conclusion::conclude_runs(runs, &live)?.exit, plan))
}

fn measure_and_clean_up<W: Workload>(
    mut plans: Vec<(Job, W)>,
    target: &RunTarget,
    live: &mut LiveView,
) -> Result<Vec<ActiveRun<W::Measurement>>, ExitError> {
    if let Some(plane) = target.control_plane() {
        let specs = plans.iter_mut().flat_map(|(job, _)| &mut job.observe);
        local_components::bind_control_plane(&mut Vec::from_iter(specs), plane);
    }
    let mut runs = Vec::with_capacity(plans.len());
    for (job, workload) in plans {
        let run = Run::start(job, target.clone(), live)?;
        let measurement = workload.open(&run, live)?;
        runs.push(ActiveRun::new(run, measurement));
    }
    // Nothing returns between the set-up and the cleanup.
    let mut measured = without_unwinding(|| {
        for active in &mut runs {
            setup::set_up(active, live)?;
        }
        measurement::measure(&mut runs, live)
    });
    for active in &mut runs {
        setup::check_programs(active, &mut measured, live);
    }
    // A later run may use a CRD of an earlier run.
    for active in runs.iter_mut().rev() {
        cleanup::clean_up(active, live);
        active.run.programs.stop();
    }
    measured.inspect_err(|error| {
        for active in &runs {
            active.run.programs.keep_logs(error.exit);
        }
    })?;
    Ok(runs)
}

fn without_unwinding(stages: impl FnOnce() -> Result<(), ExitError>) -> Result<(), ExitError> {
    catch_unwind(AssertUnwindSafe(stages)).unwrap_or_else(|_| {
        Err(Exit::Failure.with_error(anyhow!("internal error; please report the panic above")))
    })
}
