//! The cleanup stage: deletes what a run created, and reports leftovers.

use std::time::Duration;

use kperf_cluster::{
    RunId,
    access::{field_managers, load_objects::LoadObjects},
    session::cleanup::{self, CleanupProgress, CleanupReport},
};
use kperf_formats::report_names::FindingCode;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::Finding;
use kperf_results::names::code;
use tokio::{sync::watch, time::Instant};

use super::{
    Run,
    workload::{ActiveRun, Measurement, RunState},
};
use crate::output::live_progress::{LiveView, StepProgress};

/// Most cleanups end before their progress is first shown.
const PROGRESS_DELAY: Duration = Duration::from_secs(2);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// Each kind of object may have the same error.
const MAX_PRINTED_ERRORS: usize = 5;
const MAX_REASON_BYTES: usize = 600;

#[derive(Clone, Copy, Debug)]
pub struct CleanupOptions {
    /// Whether to skip the cleanup and keep the objects that the run created.
    pub keep: bool,
    pub timeout: Duration,
}

impl Default for CleanupOptions {
    fn default() -> Self {
        Self {
            keep: false,
            timeout: Duration::from_secs(300),
        }
    }
}

#[derive(Debug, Default)]
pub struct CleanupOutcome {
    pub findings: Vec<Finding>,
    /// Whether objects remain that the user did not choose to keep.
    pub has_leftovers: bool,
    /// Number of the loads' objects that the cleanup found, if it is known.
    pub load_object_count: Option<u64>,
}

impl CleanupOutcome {
    /// The outcome of a step that could not remove its objects. The message must name the next step.
    pub fn leftovers(message: impl Into<String>) -> Self {
        Self {
            findings: vec![Finding::error(code::CLEANUP_LEFT, message)],
            has_leftovers: true,
            ..Self::default()
        }
    }

    /// The outcome of a step that has kept its objects on purpose. The message must say how to delete them.
    pub fn kept(message: impl Into<String>) -> Self {
        Self {
            findings: vec![Finding::info(code::CLEANUP_KEPT, message)],
            ..Self::default()
        }
    }

    pub fn add(&mut self, other: Self) {
        self.findings.extend(other.findings);
        self.has_leftovers |= other.has_leftovers;
        self.load_object_count = self.load_object_count.or(other.load_object_count);
    }

    /// Prints the next steps, for a run without a report.
    fn print(&self, live: &LiveView) {
        for finding in &self.findings {
            if matches!(
                &FindingCode(&finding.code),
                code::CLEANUP_KEPT | code::CLEANUP_LEFT
            ) {
                live.print_message(&finding.message);
            }
        }
    }
}

/// Deletes the runners, then the objects, then the nodes. Adds the outcome to the report, or else prints it.
pub(super) fn clean_up(active: &mut ActiveRun<impl Measurement>, live: &LiveView) {
    let ActiveRun {
        run, measurement, ..
    } = active;
    let guard = active.cleanup_guard.take();
    let is_interrupted =
        matches!(&active.state, RunState::Failed(error) if error.exit == Exit::Interrupted);
    let report = active
        .state
        .measured_mut()
        .map(|measured| &mut measured.report);
    if let (Some(_), Some(report)) = (&guard, &report) {
        // The cleanup may take minutes.
        run.checkpoint(report, "the cleanup");
        if run.job.supervisor.is_none() && !run.job.returns_report {
            run.interim_summary.schedule(report);
        }
    }
    let mut outcome = measurement.delete_runners(run, live);
    measurement.wait_for_other_updates(run);
    if let Some(plane) = run.target.control_plane() {
        let mut unfinished = None;
        if run.programs.are_running() && plane.ensure_running().is_ok() {
            let finalized = label_upserts(run).and_then(|_| run.complete_finalizers(live));
            unfinished = finalized.unwrap_or_else(|error| {
                Some(Finding::error(code::CLEANUP_ERROR, error.to_string()))
            });
            unfinished
                .iter()
                .for_each(|finding| live.print_message(&finding.message));
        }
        // The objects and nodes are discarded with the control plane, which the runners do not know.
        if let Some(report) = report {
            report.findings.extend(unfinished);
            report.findings.retain(|finding| {
                !matches!(
                    &FindingCode(&finding.code),
                    code::CLEANUP_REMAINING | code::CLEANUP_UNTRACKED
                )
            });
        }
        return;
    }
    outcome.add(label_upserts(run).unwrap_or_else(|error| run.failed_cleanup(&error)));
    let loads = LoadObjects {
        // Runners use it too, unless it is the default.
        field_manager: Some(field_managers::from_user_agent(
            run.job.load.user_agent.as_bytes(),
        )),
        ..measurement.load_objects(run)
    };
    // The findings of the runners name the objects.
    outcome.has_leftovers |=
        loads.is_deletion_requested && run.ledger.upserts().has_runner_leftovers;
    if run.ledger.snapshot().has_missing_reports()
        && let (Ok(session), Ok(runtime)) = (run.session(), run.runtime())
    {
        runtime.block_on(session.review_denied_runner_grants());
    }
    // Nothing would remove the finalizers of a failed program, and the simulator's objects end with the run.
    let is_futile = run.programs.has_failed() && run.has_own_simulator();
    if guard.is_some() && !is_futile {
        // The loads of a run whose set-up has failed have created nothing.
        let loads = active.is_set_up.then(|| loads.clone());
        outcome.add(
            delete_objects(run, loads, live).unwrap_or_else(|error| run.failed_cleanup(&error)),
        );
    }
    outcome.add(measurement.delete_infrastructure(run, live));
    drop(guard);
    active.has_leftovers = outcome.has_leftovers;
    let Some(report) = report else {
        outcome.print(live);
        if is_interrupted {
            run.print_load_objects(&loads, &outcome, live);
        }
        return;
    };
    if loads.is_deletion_requested {
        // Runners report the objects that they have left to this cleanup.
        report
            .findings
            .retain(|finding| finding.code != code::CLEANUP_REMAINING);
    }
    report.findings.append(&mut outcome.findings);
    run.report_load_objects(&loads, &outcome, report);
}

impl Run {
    /// Waits for a step of the cleanup.
    pub fn clean_up_with(&self, step: impl Future<Output = CleanupOutcome>) -> CleanupOutcome {
        self.wait_for_cleanup(step)
            .unwrap_or_else(|error| self.failed_cleanup(&error))
    }

    fn wait_for_cleanup<T>(&self, step: impl Future<Output = T>) -> Result<T, ExitError> {
        Ok(self.runtime()?.block_on(async {
            tokio::select! {
                result = step => result,
                never = self.interim_summary.print_when_due(&self.job.thresholds) => match never {},
            }
        }))
    }

    fn failed_cleanup(&self, error: &ExitError) -> CleanupOutcome {
        let command = self.cleanup_command();
        CleanupOutcome::leftovers(format!("cannot clean up: {error}; run {command} to retry"))
    }
}

/// Labels the objects that the loads have created with an apply or an update, whether or not the run deletes them. A runner
/// does this too, because its launcher does not know the names.
fn label_upserts(run: &Run) -> Result<CleanupOutcome, ExitError> {
    let mut outcome = CleanupOutcome::default();
    if run.has_own_simulator() || run.ledger.upserts().is_empty() {
        return Ok(outcome);
    }
    let (cluster, options) = (run.session()?.cluster(), run.job.cleanup);
    let labelling = cleanup::label_upserts(cluster, &run.ledger, options.timeout);
    for message in run.wait_for_cleanup(labelling)? {
        outcome.add(if run.job.deletes_load_objects && !options.keep {
            CleanupOutcome::leftovers(message)
        } else {
            CleanupOutcome::kept(message)
        });
    }
    Ok(outcome)
}

/// Deletes the objects of the run's session and, if requested, those of the loads.
fn delete_objects(
    run: &Run,
    loads: Option<LoadObjects>,
    live: &LiveView,
) -> Result<CleanupOutcome, ExitError> {
    let (session, options) = (run.session()?, run.job.cleanup);
    // The server has rejected the whole set-up, and would probably reject the cleanup too.
    let is_rejected = loads.is_none() && !session.objects().may_exist();
    let objects = session.objects().with_loads(loads.unwrap_or_default());
    if objects.is_empty() || is_rejected {
        return Ok(CleanupOutcome::default());
    }
    let cleanup_command = run.cleanup_command();
    if options.keep {
        let message = format!("cleanup skipped; run {cleanup_command} to delete the run's objects");
        return Ok(CleanupOutcome::kept(message));
    }
    let deletion = with_progress(options.timeout, live.is_plain(), |on_progress| {
        cleanup::clean_up(
            session.cluster(),
            session.run(),
            Some(&objects),
            options.timeout,
            on_progress,
        )
    });
    let report = run.wait_for_cleanup(deletion)?;
    Ok(conclude_cleanup(
        &report,
        session.run(),
        &cleanup_command,
        options.timeout,
        live,
    ))
}

type ProgressCallback = Box<dyn FnMut(&CleanupProgress) + Send>;

/// Runs a cleanup and shows its progress, also while the server does not respond.
pub async fn with_progress<F: Future>(
    timeout: Duration,
    is_plain: bool,
    start: impl FnOnce(ProgressCallback) -> F,
) -> F::Output {
    let started = Instant::now();
    let (sender, status) = watch::channel("listing the run's objects".to_owned());
    let cleanup = start(Box::new(move |progress| {
        sender.send_replace(format_progress(progress));
    }));
    let show_status = async {
        tokio::time::sleep(PROGRESS_DELAY).await;
        let view = StepProgress::new(is_plain);
        let (mut shown, mut seconds_left) = (String::new(), 0);
        loop {
            let current = status.borrow().clone();
            // Without a terminal, each change of the remaining time would repeat the line.
            if !is_plain || current != shown {
                seconds_left = timeout.saturating_sub(started.elapsed()).as_secs() + 1;
                shown = current;
            }
            view.set_status(format!("cleanup (up to {seconds_left} s left): {shown}"));
            tokio::time::sleep(PROGRESS_INTERVAL).await;
        }
    };
    tokio::select! {
        report = cleanup => report,
        never = show_status => never,
    }
}

fn format_progress(progress: &CleanupProgress) -> String {
    // A cleanup that cannot list the objects does not know how many remain.
    let counts = match progress.remaining {
        0 if progress.blocker.is_some() => format!("{} deleted", progress.deleted),
        remaining => format!("{} deleted, {remaining} remaining", progress.deleted),
    };
    match &progress.blocker {
        Some(blocker) => format!(
            "{counts}; {}",
            kperf_text::one_line(blocker, MAX_REASON_BYTES)
        ),
        None => counts,
    }
}

/// Prints the result of a cleanup, and converts it to findings.
fn conclude_cleanup(
    report: &CleanupReport,
    run: &RunId,
    cleanup_command: &str,
    timeout: Duration,
    live: &LiveView,
) -> CleanupOutcome {
    print_cleanup_report(report, run, live);
    let mut findings = Vec::new();
    for error in &report.errors {
        findings.push(Finding::error(code::CLEANUP_ERROR, error));
    }
    for note in &report.notes {
        findings.push(Finding::info(code::CLEANUP_NOTE, note));
    }
    if let Some(leftovers) = describe_leftovers(report, timeout) {
        let message = format!("{leftovers}; run {cleanup_command} to retry");
        findings.push(Finding::error(code::CLEANUP_LEFT, message));
    } else if !report.is_complete() {
        let message = format!(
            "the cleanup failed, so objects of the run may remain; run {cleanup_command} to delete them"
        );
        // A summary shows only the first warnings, and each kind of object may have an error.
        findings.insert(0, Finding::error(code::CLEANUP_LEFT, message));
    }
    CleanupOutcome {
        findings,
        has_leftovers: !report.is_complete(),
        load_object_count: report.errors.is_empty().then_some(report.load_object_count),
    }
}

/// Returns the number of leftover objects with the main blocker, or `None` if no object is known to remain.
pub(super) fn describe_leftovers(report: &CleanupReport, timeout: Duration) -> Option<String> {
    if report.leftover_count == 0 {
        return None;
    }
    // Other objects may only be waiting for their turn.
    let example = report
        .leftovers
        .iter()
        .min_by_key(|leftover| !leftover.is_blocker);
    let example = example.map_or_else(String::new, |leftover| {
        format!(
            " ({})",
            kperf_text::one_line(&leftover.to_string(), MAX_REASON_BYTES)
        )
    });
    // After an error, the cleanup may end before its timeout.
    let limit = if report.errors.is_empty() {
        format!(" within {:.0} s", timeout.as_secs_f64())
    } else {
        String::new()
    };
    let objects = kperf_text::count(report.leftover_count, "object");
    Some(format!(
        "cannot delete {objects} of the run{limit}{example}"
    ))
}

pub fn print_cleanup_report(report: &CleanupReport, run: &RunId, live: &LiveView) {
    let print = |text: String| live.print_message(&format!("run {run}: {text}"));
    let deleted: Vec<String> = report
        .deleted
        .iter()
        .map(|(resource, count)| kperf_cluster::api::count_objects(*count, resource))
        .collect();
    if !deleted.is_empty() {
        print(format!("deleted {}", deleted.join(", ")));
    }
    report
        .leftovers
        .iter()
        .for_each(|leftover| print(format!("leftover: {leftover}")));
    let named = report.leftovers.len() as u64;
    if let more @ 1.. = report.leftover_count.saturating_sub(named) {
        print(format!(
            "and {}",
            kperf_text::count(more, "more leftover object")
        ));
    }
    report
        .errors
        .iter()
        .take(MAX_PRINTED_ERRORS)
        .for_each(|error| print(error.clone()));
    if let more @ 1.. = report.errors.len().saturating_sub(MAX_PRINTED_ERRORS) {
        print(format!("and {}", kperf_text::count(more, "more error")));
    }
    report
        .notes
        .iter()
        .for_each(|note| print(format!("note: {note}")));
}
