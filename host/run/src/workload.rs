//! What differs between kinds of run: a load, a benchmark plugin or a runner group.

use kperf_cluster::{
    access::{authorization_gate::MissingGrants, load_objects::LoadObjects},
    run_preview::Intents,
};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::Report;

use super::{
    Run,
    cleanup::CleanupOutcome,
    exit_hooks::ExitHook,
    job::{Job, Mode},
    preview::DryRun,
    target::RunTarget,
};
use crate::output::live_progress::LiveView;

/// The workload's part of the preview stage. No method changes the cluster.
pub trait Preflight {
    /// Determines what the run would do.
    fn dry_run(self, job: Job, live: &LiveView) -> Result<DryRun, ExitError>;

    /// Checks the workload against its target, and assigns the ID of a run that may create objects.
    fn check(&mut self, job: &mut Job, target: &RunTarget) -> Result<(), ExitError>;

    /// Returns the writes of the workload, which need consent if they affect existing objects.
    fn writes(&self, job: &Job, target: &RunTarget, live: &LiveView) -> Result<Intents, ExitError>;
}

/// A workload before its run starts.
pub trait Workload {
    type Measurement: Measurement;

    fn open(self, run: &Run, live: &LiveView) -> Result<Self::Measurement, ExitError>;
}

/// The workload of a run that has started. The driver calls the methods in the order of their declaration. After an
/// error, it skips to the cleanup.
pub trait Measurement {
    /// Distinguishes the run from the other runs of its command.
    fn title(&self) -> String {
        String::new()
    }

    /// Whether the workload creates objects of its own, apart from those of its loads.
    fn creates_objects(&self) -> bool {
        false
    }

    /// A workload overrides this to record or to postpone the set-up.
    fn apply_setup(&mut self, run: &Run, live: &LiveView) -> Result<(), ExitError> {
        run.apply_setup(live.step_progress(), live)
    }

    /// Does the work that precedes the first scrape of the API servers, such as opening connections.
    fn prepare(&mut self, run: &Run, live: &LiveView) -> Result<(), ExitError>;

    /// Starts work in the background, so that several runs can measure concurrently.
    fn start(&mut self, _run: &Run) -> Result<(), ExitError> {
        Ok(())
    }

    /// Opens the run's [`Period`](super::Period), and returns when the work has ended. Returns an error only if nothing
    /// was measured.
    fn measure(&mut self, run: &mut Run, live: &mut LiveView) -> Result<(), ExitError>;

    /// Builds the report, without the metrics of servers and components. Returns `None` if the work continues without
    /// this process.
    fn report(&mut self, run: &mut Run, live: &LiveView) -> Result<Option<Measured>, ExitError>;

    /// Receives the report with all metrics, before its thresholds are evaluated. An error is only a warning.
    fn store(&mut self, _measured: &Measured, _run: &Run) -> anyhow::Result<()> {
        Ok(())
    }

    /// Returns the record of the objects that the loads have created so far.
    fn load_objects(&self, run: &Run) -> LoadObjects;

    /// Waits for other processes whose updates could remove the labels that the cleanup is about to add.
    fn wait_for_other_updates(&self, _run: &Run) {}

    /// Removes whatever could still use the run's objects.
    fn delete_runners(&mut self, _run: &Run, _live: &LiveView) -> CleanupOutcome {
        CleanupOutcome::default()
    }

    /// Removes whatever the run's objects need until they are gone, such as the virtual nodes of pods, and what the runners have needed.
    fn delete_infrastructure(&mut self, _run: &Run, _live: &LiveView) -> CleanupOutcome {
        CleanupOutcome::default()
    }
}

pub struct Measured {
    pub report: Report,
    /// Describes the parts of the workload that have no results.
    pub missing: Option<String>,
    /// Whether the report has all requests of the period, so that they can be compared with the servers' metrics.
    pub has_all_requests: bool,
    /// The exit code for a problem that the report does not show.
    pub exit: Exit,
    /// The requests that were allowed only because the target is a simulator.
    pub missing_grants: MissingGrants,
    /// Only a benchmark has a report in a dry run or a validation.
    pub mode: Mode,
}

impl From<Report> for Measured {
    fn from(report: Report) -> Self {
        Self {
            report,
            missing: None,
            has_all_requests: false,
            exit: Exit::Success,
            missing_grants: MissingGrants::default(),
            mode: Mode::Execute,
        }
    }
}

/// What the measurement of a run has produced.
pub(super) enum RunState {
    /// The run has neither failed nor built its report yet.
    InProgress,
    /// The work continues without this process, so there is no report.
    Detached,
    /// Nothing was measured.
    Failed(ExitError),
    Measured(Box<Measured>),
}

impl RunState {
    pub(super) fn measured_mut(&mut self) -> Option<&mut Measured> {
        match self {
            Self::Measured(measured) => Some(measured),
            _ => None,
        }
    }
}

/// Marks a run that may own objects.
pub(super) struct CleanupGuard {
    /// `None` for objects that end with this process.
    pub(super) _leftover_warning: Option<ExitHook>,
}

/// A run on its way through the stages.
pub(super) struct ActiveRun<M> {
    // Dropped first, because it may have tasks on the run's runtime.
    pub(super) measurement: M,
    pub(super) run: Run,
    /// Held from the set-up to the end of the cleanup, if the run may create objects.
    pub(super) cleanup_guard: Option<CleanupGuard>,
    /// Whether the set-up has succeeded.
    pub(super) is_set_up: bool,
    pub(super) state: RunState,
    pub(super) has_leftovers: bool,
}

impl<M> ActiveRun<M> {
    pub(super) fn new(run: Run, measurement: M) -> Self {
        Self {
            measurement,
            run,
            cleanup_guard: None,
            is_set_up: false,
            state: RunState::InProgress,
            has_leftovers: false,
        }
    }
}
