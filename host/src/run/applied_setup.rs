//! Applies the set-up of a run, and ensures its cleanup however the run ends.

use std::{sync::Arc, time::Instant};

use kperf_cluster::{
    RunId, Session,
    access::{authorization_gate::Gate, load_objects::LoadObjects},
    api::RetryPolicy,
};
use kperf_engine::StopSignal;
use kperf_report::Report;

use super::{
    Run,
    cleanup::{CleanupOptions, CleanupOutcome, delete_objects},
    signals::{self, CleanupGuard},
};
use crate::{
    output::live_progress::LiveView,
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
    },
    run::{
        setup::{Setup, SetupListener},
        target::RunTarget,
    },
};

/// Applies a set-up in a session. After an error, deletes the objects that were already created.
pub fn apply_setup(
    setup: &Setup,
    session: &Session,
    (target, runtime): (&RunTarget, &BlockingRuntime),
    options: CleanupOptions,
    listener: impl SetupListener,
    live: &LiveView,
) -> Result<(), ExitError> {
    if setup.namespace().is_none() {
        return Ok(());
    }
    signals::disable_early_exit();
    let _guard = CleanupGuard::for_run(session.run().as_str());
    let apply = setup.apply(session, target.is_simulator, &listener);
    let applied = target.without_scripted_responses(|| runtime.block_on(apply));
    drop(listener);
    if applied.is_err() && session.objects().may_exist() {
        delete_objects(session, LoadObjects::default(), options, runtime, live).print(live);
    }
    applied
}

/// The applied set-up of a load. Dropping it deletes the run's objects.
#[derive(Default)]
pub struct AppliedSetup(Option<PendingCleanup>);

struct PendingCleanup {
    session: Session,
    /// Has the record of the load.
    gate: Arc<Gate>,
    runtime: BlockingRuntime,
    options: CleanupOptions,
    /// An in-process simulator loses its objects when the process exits.
    _guard: Option<CleanupGuard>,
}

impl AppliedSetup {
    pub fn apply(
        setup: &Setup,
        gate: &Arc<Gate>,
        target: &RunTarget,
        options: CleanupOptions,
        stop: &StopSignal,
        live: &LiveView,
    ) -> Result<Self, ExitError> {
        let needs_cleanup =
            setup.namespace().is_some() || gate.load_objects().is_deletion_requested;
        let Some(run) = setup.run_id().filter(|_| needs_cleanup) else {
            return Ok(Self::default());
        };
        if let Some(namespace) = setup.namespace() {
            live.print_message(&format!("run {run}: using namespace {namespace}"));
        }
        let id: RunId = run.parse().or_exit(Exit::Failure)?;
        let runtime = BlockingRuntime::with_threads(2).or_exit(Exit::Failure)?;
        let cluster = target.cluster(&runtime).or_exit(Exit::Target)?;
        let session = Session::new(cluster, id, Vec::new(), Instant::now(), stop.clone())
            .with_retry_policy(RetryPolicy::for_benchmarks());
        apply_setup(
            setup,
            &session,
            (target, &runtime),
            options,
            live.step_progress(),
            live,
        )?;
        gate.load_objects().containers = session.gate().load_objects().containers.clone();
        Ok(Self(Some(PendingCleanup {
            session,
            gate: Arc::clone(gate),
            runtime,
            options,
            _guard: (!target.in_process_server()).then(|| CleanupGuard::for_run(run)),
        })))
    }

    pub fn clean_up(&mut self, live: &LiveView) -> CleanupOutcome {
        self.0.take().map_or_else(Default::default, |pending| {
            let loads = pending.gate.load_objects().clone();
            delete_objects(
                &pending.session,
                loads,
                pending.options,
                &pending.runtime,
                live,
            )
        })
    }

    /// Saves the report, because the cleanup may take minutes, then cleans up and adds the findings to the report.
    pub fn finish(mut self, run: &Run, report: &mut Report, live: &LiveView) -> CleanupOutcome {
        if self.0.is_some() && !run.target.in_process_server() {
            run.checkpoint(report, "the cleanup");
        }
        let mut outcome = self.clean_up(live);
        report.findings.append(&mut outcome.findings);
        outcome
    }
}

impl Drop for AppliedSetup {
    fn drop(&mut self) {
        if self.0.is_some() {
            let live = LiveView::new(true);
            self.clean_up(&live).print(&live);
        }
    }
}
