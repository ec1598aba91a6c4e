//! The set-up stage of a run.

use anyhow::anyhow;
use kperf_cluster::access::cleanup_scope::CleanupScope;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::EndState;
use kperf_results::local_processes::EXITED_PROGRAM_KEY;

use super::SetupListener;
use crate::{
    Run,
    output::live_progress::LiveView,
    server_warnings,
    workload::{ActiveRun, CleanupGuard, Measurement, RunState},
};

/// Applies the set-up. From here on, the run may own objects, so it must reach its cleanup.
pub(crate) fn set_up(
    active: &mut ActiveRun<impl Measurement>,
    live: &LiveView,
) -> Result<(), ExitError> {
    let ActiveRun {
        run, measurement, ..
    } = active;
    let has_setup = run.job.setup.namespace().is_some();
    let deletes_load_objects = measurement.load_objects(run).is_deletion_requested;
    if has_setup || measurement.creates_objects() || deletes_load_objects {
        let outlives_process = !run.target.is_disposable();
        active.cleanup_guard = Some(CleanupGuard {
            _leftover_warning: outlives_process.then(|| run.report_leftovers_on_exit()),
        });
    }
    if has_setup || measurement.creates_objects() {
        run.warn_about_unavailable_apis(live);
    }
    if has_setup {
        measurement.apply_setup(run, live)?;
        run.warn_about_inaccessible_namespace(live);
        server_warnings::print_pending(&run.job.invocation, live);
        let containers = run.session()?.gate().load_objects().containers.clone();
        run.job.containers = containers;
    } else if deletes_load_objects && !measurement.creates_objects() && !run.target.is_disposable()
    {
        // After a SIGKILL, the log is the only source of the ID. A benchmark prints it anyway.
        live.print_message(&format!(
            "run {}: the load's objects are deleted at the end",
            run.id
        ));
    }
    active.is_set_up = true;
    Ok(())
}

/// Fails a run whose program has exited or has not become ready. `stages` is the result of the set-up and the measurement.
pub(crate) fn check_programs(
    active: &mut ActiveRun<impl Measurement>,
    stages: &mut Result<(), ExitError>,
    live: &LiveView,
) {
    let Some(failure) = active.run.programs.end_supervision() else {
        return;
    };
    if let Some(tail) = &failure.log_tail {
        live.print_message(tail);
    }
    // The program's exit has stopped the run, so any other error is only a consequence.
    let error = Exit::Failure.with_error(anyhow!("{}", failure.message));
    match (&mut active.state, stages) {
        (RunState::Measured(measured), _) => {
            measured.missing = Some(failure.message.clone());
            if let Some(name) = &failure.exited_program {
                let report = &mut measured.report;
                report.ended = EndState::Failed.to_string();
                report
                    .environment
                    .insert(EXITED_PROGRAM_KEY.to_owned(), name.clone());
            }
        }
        (_, Err(earlier)) => *earlier = error,
        (state, Ok(())) => *state = RunState::Failed(error),
    }
}

impl Run {
    /// Warns if Kubernetes will be unable to delete the run's namespaces. Later requests report an unusable target.
    fn warn_about_unavailable_apis(&self, live: &LiveView) {
        if self.job.setup.existing_namespace().is_some()
            || self.has_own_simulator()
            || self.target.is_disposable()
        {
            return;
        }
        let (Ok(session), Ok(runtime)) = (self.session(), self.runtime()) else {
            return;
        };
        for api in runtime.block_on(session.find_unavailable_apis()) {
            live.warn(format!(
                "the aggregated API {} is down, so Kubernetes cannot finish deleting any namespace; the run's namespaces \
                 will remain, empty, until that API is back; to use an existing namespace, pass --namespace",
                kperf_text::line(&api)
            ));
        }
    }

    /// Warns if the set-up has found that the user cannot use the namespace. The load may be a test of denials.
    fn warn_about_inaccessible_namespace(&self, live: &LiveView) {
        let setup = &self.job.setup;
        // The objects of a set-up may grant the access.
        if let Some(namespace) = setup.existing_namespace()
            && setup.templates().next().is_none()
            && CleanupScope::of_run(&self.ledger.snapshot())
                .denied
                .contains(namespace)
        {
            live.warn(format!(
                "{}: you lack the permission to list or create objects in this namespace; check its name and your roles",
                kperf_text::flag("--namespace", namespace)
            ));
        }
    }

    /// Creates the run's namespace and the objects of the key `setup`.
    pub fn apply_setup(
        &self,
        listener: impl SetupListener,
        live: &LiveView,
    ) -> Result<(), ExitError> {
        let setup = &self.job.setup;
        if let Some(namespace) = setup.namespace() {
            live.print_message(&format!("run {}: using namespace {namespace}", self.id));
        }
        let (session, runtime) = (self.session()?, self.runtime()?);
        self.job.invocation.signals.disable_early_exit();
        let apply = setup.apply(session, self.target.is_simulator, &self.programs, &listener);
        self.target
            .without_scripted_responses(|| runtime.block_on(apply))
    }
}
