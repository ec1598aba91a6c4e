//! Executes the runs of an experiment.
//!
//! A run may leave work behind: its cleanup, its `after` commands and its export. The journal records such work as pending,
//! so that `--resume` can finish it. A *gate* is an experiment with a tolerance, and may repeat until it has decided.

use std::{
    collections::BTreeSet,
    fs,
    iter::zip,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::anyhow;
use kperf_cluster::access::cleanup_scope::CleanupScope;
use kperf_engine::request::redaction::redact_output;
use kperf_input::{
    plugins::shorthands,
    report_files::{compressed_path, stored_path},
};
use kperf_plan::RunRequest;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::print_message,
};
use kperf_results::compare::next_look;
use kperf_run::{
    Invocation,
    consent::{Consent, NoConsent},
    job::{Job, RunOutcome, Supervisor},
    output::{
        live_progress::LiveView,
        run_exporters::{ExportTarget, Exporters},
        selection::OutputSelection,
    },
    server_warnings, signals,
};
use parking_lot::Mutex;
use run_result::RunResult;

use super::{
    Experiment,
    commands::{Commands, Stage},
    inputs::Targets,
    journal::{PlannedRun, RunEnd, RunState},
    journal_compatibility::changed_variable_warnings,
    leftovers::{self, Verification, cleanup_failed},
    readiness,
    results_directory::ResultsDirectory,
    tabulation::{needs_more_runs, read_run},
    validation::Validated,
    variants::{REPETITION_LABEL, Variant},
};

/// Has a directory for the local programs of each run.
const LOGS_DIRECTORY: &str = "logs";

/// How long a run without `before` waits for a server that the previous run may have brought down.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

/// How a failure of the `after` commands is handled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AfterFailure {
    Fail,
    Warn,
}

pub(super) struct Execution<'a> {
    invocation: &'a Invocation,
    experiment: &'a Experiment<'a>,
    validated: Validated,
    directory: Arc<ResultsDirectory>,
    targets: Targets,
    /// The description of the targets after the latest command.
    expected_targets: Option<String>,
    /// The outputs that receive each run.
    run_outputs: Vec<ExportTarget>,
    /// The user's confirmation of the target. Once it is given, it applies to all later runs.
    consent: Arc<Mutex<Consent>>,
    live: &'a LiveView,
}

impl<'a> Execution<'a> {
    pub(super) fn open(
        experiment: &'a Experiment<'a>,
        validated: Validated,
        run_outputs: Vec<ExportTarget>,
        consent: Consent,
        live: &'a LiveView,
    ) -> Result<Self, ExitError> {
        let directory =
            ResultsDirectory::open(experiment, &validated.inputs).or_exit(Exit::Usage)?;
        let targets = Targets::new(experiment);
        let expected_targets = directory
            .recorded_targets
            .clone()
            .or_else(|| targets.describe());
        let execution = Self {
            invocation: &experiment.base.invocation,
            experiment,
            validated,
            directory: Arc::new(directory),
            targets,
            expected_targets,
            run_outputs,
            consent: Arc::new(Mutex::new(consent)),
            live,
        };
        execution.check_kubeconfig()?;
        Ok(execution)
    }

    pub(super) fn directory(&self) -> &ResultsDirectory {
        &self.directory
    }

    pub(super) fn has_exported_all_runs(&self) -> bool {
        let states = self.directory.states.lock();
        self.run_outputs.is_empty() || !states.iter().any(|state| state.pending_export)
    }

    pub(super) fn is_unfinished(&self) -> bool {
        let is_unfinished = |state: &RunState| {
            !state.has_report() || state.pending_after || state.pending_cleanup.is_some()
        };
        self.directory.states.lock().iter().any(is_unfinished)
    }

    /// Executes each run that has no complete report, and the repetitions that a gate needs. An error ends the experiment.
    pub(super) fn run_all(&mut self) -> Result<(), ExitError> {
        // Starts the signal listener. `check_interrupt` polls for a shutdown, so the returned signal is not needed.
        signals::new_stop(self.invocation);

        let directory = Arc::clone(&self.directory);
        let total = directory.planned_runs();
        self.live.print_message(&format!(
            "experiment: {}, seed {}; saving the reports in {}",
            self.experiment.describe(),
            directory.seed,
            directory.path.display()
        ));
        (0..total).try_for_each(|index| self.recover(index))?;
        self.check_reports();
        (0..total).try_for_each(|index| self.retry_export(index))?;
        self.run_pending()?;
        let Experiment {
            table, variants, ..
        } = self.experiment;
        let repetitions = || directory.planned_runs() / variants.len();
        while table.is_sequential
            && let Some(next) = next_look(repetitions())
            && needs_more_runs(&directory.path, table)
        {
            self.live.print_message(&format!(
                "the gate is undecided after {} repetitions; continuing to {next}",
                repetitions()
            ));
            directory.extend(self.experiment, next);
            self.run_pending()?;
        }
        self.check_interrupt()
    }

    fn run_pending(&mut self) -> Result<(), ExitError> {
        let directory = Arc::clone(&self.directory);
        let total = directory.planned_runs();
        let pending: Vec<usize> = (0..total)
            .filter(|&index| !directory.state(index).has_report())
            .collect();
        for (done, &index) in pending.iter().enumerate() {
            self.check_interrupt()?;
            directory.check_exists().or_exit(Exit::Output)?;
            if let Some(file) = self.validated.inputs.changed_input() {
                return Err(anyhow!(
                    "{file} has changed during the experiment; undo the change"
                ))
                .or_exit(Exit::Failure);
            }
            let (variant, run) = self.planned(index);
            let remaining = pending[done..].iter().map(|&index| directory.order[index]);
            let mut parts = vec![
                variant.name.clone(),
                format!("repetition {}", run.repetition),
            ];
            parts.extend(self.validated.estimate.remaining(remaining));
            parts.retain(|part| !part.is_empty());
            self.live.print_message(&format!(
                "run {} of {total}: {}",
                index + 1,
                parts.join(", ")
            ));
            let start = Instant::now();
            self.execute(index)?;
            if directory.state(index).has_report() {
                self.validated
                    .estimate
                    .record(directory.order[index], start.elapsed());
            }
        }
        self.check_interrupt()
    }

    /// Reschedules the runs whose reports are lost. A report with an error is kept: its variant may crash the server every time.
    /// Warns if the stored runs had other variables than the new runs will have.
    fn check_reports(&mut self) {
        let mut warnings = BTreeSet::new();
        let mut states = self.directory.states.lock();
        let runs = zip(
            zip(&self.directory.runs, &self.directory.order),
            states.iter_mut(),
        );
        for ((run, &variant), state) in runs.filter(|(_, state)| state.has_report()) {
            let path = stored_path(self.directory.path.join(&run.report));
            match read_run(&path) {
                Ok(Some(report)) if RunResult::of(&report) == RunResult::Error => {
                    self.live.warn(format!("the run of {} ended in an error; to repeat the run, remove the file and use --resume", path.display()));
                }
                Ok(Some(report)) => {
                    let facts = &self.validated.variable_facts[variant];
                    warnings.extend(changed_variable_warnings(&report, facts));
                }
                _ => state.end = None,
            }
        }
        for warning in warnings {
            self.live.warn(&warning);
            self.validated.warnings.push(warning);
        }
    }

    fn planned(&self, index: usize) -> (&'a Variant, &PlannedRun) {
        let variant = &self.experiment.variants[self.directory.order[index]];
        (variant, &self.directory.runs[index])
    }

    /// A failed run is recorded. Only a failure that would affect later runs is an error.
    fn execute(&mut self, index: usize) -> Result<(), ExitError> {
        self.check_target(index)?;
        let prepared = self.prepare_target(index);
        // `after` may be unable to undo a `before` that failed.
        let on_failure = match prepared {
            Ok(_) => AfterFailure::Fail,
            Err(_) => AfterFailure::Warn,
        };
        // The preparation may take long, so the target is checked again.
        let result = self.check_target(index).and_then(|()| match prepared {
            Ok(request) => self.measure(index, request),
            Err(error) => self.record_failure(index, &error),
        });
        let restored = self.restore_target(index, on_failure);
        result.and(restored)
    }

    /// Finishes the pending cleanup and `after` commands of a run that was killed, or whose cleanup failed.
    fn recover(&mut self, index: usize) -> Result<(), ExitError> {
        let variant = self.planned(index).0;
        if let Some(id) = self.directory.state(index).pending_cleanup {
            self.live
                .print_message(&format!("cleaning up the unfinished run {id}"));
            let mut request = self.experiment.request(variant);
            // The server may exist only between `before` and `after`.
            if !request
                .as_ref()
                .is_ok_and(|request| readiness::probe(request, variant).is_ok())
            {
                self.restore_target(index, AfterFailure::Warn)?;
                request = self.prepare_target(index);
            }
            let deleted = request.and_then(|request| self.delete_leftovers(index, &request));
            return deleted.and(self.restore_target(index, AfterFailure::Warn));
        }
        self.restore_target(index, AfterFailure::Warn)
    }

    /// Runs `before`, and waits for the target.
    fn prepare_target(&mut self, index: usize) -> Result<RunRequest, ExitError> {
        let variant = self.planned(index).0;
        self.directory.update(index, |state| {
            state.pending_after = !variant.after.is_empty();
            state.targets.clone_from(&self.expected_targets);
        })?;
        if variant.before.is_empty() {
            let timeout = self.experiment.command_timeout.min(RESTART_TIMEOUT);
            readiness::wait(&self.experiment.request(variant)?, variant, timeout)?;
        } else {
            self.run_commands(index, Stage::Before)?;
        }
        self.check_interrupt()?;
        self.experiment.request(variant)
    }

    /// Runs `after`, if it is pending.
    fn restore_target(&mut self, index: usize, on_failure: AfterFailure) -> Result<(), ExitError> {
        if !self.directory.state(index).pending_after {
            return Ok(());
        }
        self.check_target(index).inspect_err(|_| {
            self.live
                .warn("skipping `after`, because the target has changed")
        })?;
        match self.run_commands(index, Stage::After) {
            Err(error)
                if on_failure == AfterFailure::Warn && !self.invocation.shutdown.is_requested() =>
            {
                self.live.warn(error)
            }
            result => result?,
        }
        self.directory
            .update(index, |state| state.pending_after = false)
    }

    fn run_commands(&mut self, index: usize, stage: Stage) -> Result<(), ExitError> {
        let (variant, run) = self.planned(index);
        let request = self.experiment.request(variant)?;
        let timeout = self.experiment.command_timeout;
        let facts = &self.validated.variable_facts[self.directory.order[index]];
        // A command may change the targets, so they are unknown if this process is killed meanwhile.
        // A full disk must not prevent `after`.
        let recorded = self.directory.update(index, |state| state.targets = None);
        let mut result = Commands::new(&request, variant, run, &self.directory.path, timeout)
            .and_then(|commands| {
                commands.run(stage, variant, facts, &self.experiment.redactor, self.live)
            })
            .or_exit(Exit::Failure);
        if stage == Stage::Before {
            // A server that the command started may still be writing its kubeconfig.
            result = result.and_then(|()| {
                readiness::wait(&self.experiment.request(variant)?, variant, timeout)
            });
        }
        self.expected_targets = self.targets.describe();
        recorded?;
        self.directory.update(index, |state| {
            state.targets.clone_from(&self.expected_targets)
        })?;
        result
    }

    fn check_target(&self, index: usize) -> Result<(), ExitError> {
        if self.experiment.base.has_disposable_target() {
            return Ok(());
        }
        self.check_kubeconfig()?;
        readiness::check_protection(&self.experiment.request(self.planned(index).0)?)
    }

    /// An experiment takes hours, in which the user may switch to another cluster in another terminal.
    fn check_kubeconfig(&self) -> Result<(), ExitError> {
        match self.expected_targets.as_ref().zip(self.targets.describe()) {
            Some((expected, current)) if *expected != current => Err(anyhow!("the target has changed from ({expected}) to ({current}); switch back to continue the experiment")).or_exit(Exit::Usage),
            _ => Ok(()),
        }
    }

    /// Executes the ordinary run, and makes sure that its objects are deleted.
    fn measure(&self, index: usize, mut request: RunRequest) -> Result<(), ExitError> {
        let run = self.planned(index).1;
        let path = self.directory.path.join(&run.report);
        // The new report replaces a partial report, even if that was compressed.
        fs::remove_file(compressed_path(&path)).ok();
        let log_directory = self.directory.path.join(LOGS_DIRECTORY).join(&run.report);
        request.log_directory = Some(log_directory.with_extension(""));
        // A resumed journal may spell a level differently.
        for (factor, level) in zip(&self.experiment.factors, &run.levels) {
            request.labels.retain(|(name, _)| *name != factor.name);
            request.labels.push((factor.name.clone(), level.clone()));
        }
        request
            .labels
            .push((REPETITION_LABEL.to_owned(), run.repetition.to_string()));
        request.outputs = OutputSelection {
            outputs: vec![format!("{}={}", shorthands::REPORT, path.display())],
            ..OutputSelection::default()
        };
        if let Ok(choice) = &mut request.target.choice {
            choice.set_consent(*self.consent.lock());
        }
        let recorder = Arc::new(RunRecorder {
            directory: Arc::clone(&self.directory),
            index,
            needs_cleanup: !request.has_disposable_target() && !request.cleanup.keep,
            consent: Arc::clone(&self.consent),
            result: Mutex::default(),
        });
        // The warnings of an earlier run or cleanup do not belong in this run's report.
        server_warnings::print_unreported(self.invocation);
        let exit = kperf_plan::resolve(&request, &mut |warning| self.live.warn(warning)).and_then(
            |mut plan| {
                if self.only_reports_errors(&plan.job) {
                    plan.job.failure_limit = plan.job.failure_limit.without_errors();
                }
                plan.job.supervisor = Some(Arc::clone(&recorder) as Arc<dyn Supervisor>);
                plan.job.outputs.extend(self.outputs_of(run));
                plan.job.input_warnings.extend(&self.validated.warnings);
                plan.job.measure(&self.experiment.columns);
                Ok(plan.run(self.live.detached())?.exit)
            },
        );
        let Some(result) = recorder.result.lock().take() else {
            let error = exit
                .err()
                .unwrap_or_else(|| Exit::Failure.with_error(anyhow!("the run has no report")));
            if error.error.is::<NoConsent>() {
                self.directory
                    .update(index, |state| state.pending_cleanup = None)?;
                return Err(error);
            }
            self.record_failure(index, &error)?;
            return self.delete_leftovers(index, &request);
        };
        self.directory.update(index, |state| {
            state.end = (result.is_saved && !result.is_interrupted).then(RunEnd::default);
            state.pending_export = !result.is_exported;
            state.pending_cleanup.take_if(|_| !result.has_leftovers);
        })?;
        if !matches!(exit, Ok(Exit::Success)) {
            self.live.print_message(&format!(
                "run {}: {}; see `kperf-host report {}`",
                index + 1,
                result.message,
                kperf_text::shell_quote(path.display())
            ));
        }
        match (result.has_leftovers, result.is_saved) {
            (true, _) if result.is_interrupted => Err(ExitError {
                exit: Exit::Interrupted,
                ..cleanup_failed(&result.run_id)
            }),
            (true, _) => Err(cleanup_failed(&result.run_id)),
            (_, false) => {
                Err(anyhow!("cannot save the report {}", path.display())).or_exit(Exit::Output)
            }
            _ => Ok(()),
        }
    }

    /// True if failed requests are only a column of the table, and do not fail the run: variants are compared, and there
    /// is neither a tolerance nor a threshold.
    fn only_reports_errors(&self, job: &Job) -> bool {
        let Experiment { factors, table, .. } = self.experiment;
        !factors.is_empty() && table.tolerances.is_empty() && job.thresholds.is_empty()
    }

    fn outputs_of(&self, run: &PlannedRun) -> Vec<ExportTarget> {
        self.experiment.outputs_of(run, &self.run_outputs)
    }

    fn retry_export(&self, index: usize) -> Result<(), ExitError> {
        let (state, run) = (self.directory.state(index), self.planned(index).1);
        if state.pending_export
            && state.has_report()
            && !self.run_outputs.is_empty()
            && let Ok(Some(report)) = read_run(&stored_path(self.directory.path.join(&run.report)))
        {
            self.check_interrupt()?;
            self.live
                .print_message(&format!("run {}: retrying the export", index + 1));
            let exporters =
                Exporters::start(self.outputs_of(run), &report.run_id, self.invocation)?;
            if exporters
                .finish(*report)
                .print_failures(&self.invocation.warnings)
            {
                self.directory
                    .update(index, |state| state.pending_export = false)?;
            }
        }
        Ok(())
    }

    fn check_interrupt(&self) -> Result<(), ExitError> {
        match self.invocation.shutdown.is_requested() {
            true => Err(anyhow!("the experiment was interrupted")).or_exit(Exit::Interrupted),
            false => Ok(()),
        }
    }

    fn record_failure(&self, index: usize, error: &ExitError) -> Result<(), ExitError> {
        if self.invocation.shutdown.is_requested() {
            return Ok(());
        }
        self.live
            .print_message(&format!("run {} failed: {error}", index + 1));
        self.directory.update(index, |state| {
            state.end = Some(RunEnd {
                error: Some(summarise(error)),
                outcome: Some(error.exit.to_error_outcome().to_string()),
                is_invalid_input: error.exit == Exit::Usage,
            })
        })
    }

    fn delete_leftovers(&self, index: usize, request: &RunRequest) -> Result<(), ExitError> {
        let state = self.directory.state(index);
        let Some(id) = &state.pending_cleanup else {
            return Ok(());
        };
        let verification = leftovers::delete(id, &state, request, self.live)?;
        match verification {
            Verification::Complete => self
                .directory
                .update(index, |state| state.pending_cleanup = None),
            Verification::Forbidden => {
                self.directory.update(index, |state| {
                    state.has_reported_forbidden_search = true;
                })?;
                Err(leftovers::cleanup_unverified(id, request))
            }
        }
    }
}

/// Formats an error for the journal and the table.
pub(super) fn summarise(error: &ExitError) -> String {
    kperf_text::one_line(&redact_output(&error.to_line()), 500)
}

struct RunRecorder {
    directory: Arc<ResultsDirectory>,
    index: usize,
    needs_cleanup: bool,
    consent: Arc<Mutex<Consent>>,
    result: Mutex<Option<RunOutcome>>,
}

impl Supervisor for RunRecorder {
    fn on_run_id(&self, id: &str) -> Result<(), ExitError> {
        self.directory.update(self.index, |state| {
            state.pending_cleanup = self.needs_cleanup.then(|| id.to_owned());
            state.cleanup_scope = self.needs_cleanup.then(Vec::new);
            state.denied_namespaces.clear();
            state.cleanup_collections.clear();
            state.has_reported_forbidden_search = false;
        })
    }

    fn on_cleanup_scope(&self, scope: &CleanupScope) {
        let record = |state: &mut RunState| {
            state.cleanup_scope = Some(scope.included.iter().cloned().collect());
            state.denied_namespaces = scope.denied.iter().cloned().collect();
            state.cleanup_collections = scope.collections.iter().cloned().collect();
        };
        if self.needs_cleanup
            && let Err(error) = self.directory.update_without_sync(self.index, record)
        {
            print_message(format_args!(
                "warning: {error}; if this run is killed, --resume may miss some of its objects"
            ));
        }
    }

    fn on_consent(&self) {
        *self.consent.lock() = Consent::Given;
    }

    fn on_finish(&self, outcome: RunOutcome) {
        *self.result.lock() = Some(outcome);
    }
}
