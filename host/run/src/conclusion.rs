//! The last stages of a run: evaluates thresholds, determines the result, and writes the summary and the outputs.

use kperf_cluster::access::authorization_gate::MissingGrants;
use kperf_formats::report_names::FindingCode;
use kperf_monitoring::server_metrics::prometheus::QueryThresholds;
use kperf_process::{
    exit_code::{Exit, ExitError},
    shutdown::Shutdown,
    terminal::summary::Summary,
};
use kperf_report::{Answer, ConditionKind, Metric, Outcome, Report};
use kperf_results::{
    names::code,
    overall_result::{self, ConclusionInputs},
    threshold::{self, ThresholdSpec},
};

use super::{
    Invocation, Measured, Run, evaluate_thresholds,
    job::{Mode, RunOutcome},
    local_control_plane, server_warnings,
    workload::{ActiveRun, Measurement, RunState},
};
use crate::output::{live_progress::LiveView, run_exporters::Exporters};

/// The result of a command's runs. Except for `exit`, the fields describe the last run.
#[derive(Debug, Default)]
pub struct FinishedRun {
    pub exit: Exit,
    /// Number of requests that the run's loads sent.
    pub requests: u64,
    pub metrics: Vec<Metric>,
    /// The requests that were allowed only because the target is a simulator.
    pub missing_grants: MissingGrants,
    /// Set if the job has [`returns_report`](super::job::Job::returns_report).
    pub report: Option<Report>,
}

/// Concludes and exports each run. Returns the most severe error of the runs without a report, if there are any.
pub(super) fn conclude_runs(
    runs: Vec<ActiveRun<impl Measurement>>,
    live: &LiveView,
) -> Result<FinishedRun, ExitError> {
    let has_several = runs.len() > 1;
    let (mut finished, mut exit, mut errors) = (FinishedRun::default(), Exit::Success, Vec::new());
    for active in runs {
        let title = active.measurement.title();
        if active.has_leftovers {
            exit = exit.combine(Exit::Leftovers);
        }
        match active.state {
            RunState::Measured(measured) => {
                if has_several {
                    live.print_message(&format!("--- {title}"));
                }
                drop(active.measurement);
                finished = active.run.finish(*measured, active.has_leftovers, live);
                exit = exit.combine(finished.exit);
            }
            RunState::InProgress | RunState::Detached => {}
            RunState::Failed(error) => {
                exit = exit.combine(error.exit);
                errors.push((title, error));
            }
        }
    }
    // The caller prints one error.
    let reported = errors.iter().position(|(_, error)| error.exit == exit);
    let reported = reported.map(|index| errors.remove(index).1);
    for (title, error) in errors {
        live.print_message(&format!("{title}: {error}"));
    }
    reported.map_or(Ok(FinishedRun { exit, ..finished }), Err)
}

/// Evaluates a report that the final report will replace. Its result is `incomplete`.
pub(super) fn to_provisional(
    mut report: Report,
    thresholds: &[ThresholdSpec],
    pending: &str,
    invocation: &Invocation,
) -> Report {
    server_warnings::copy_to(&mut report, invocation);
    evaluate_thresholds(&mut report, thresholds, QueryThresholds::default());
    let inputs = ConclusionInputs {
        missing: Some(format!(
            "this is a provisional report, saved before {pending}; the run is still in progress, has failed or was killed"
        )),
        ..ConclusionInputs::default()
    };
    overall_result::conclude(&mut report, &inputs);
    report
}

impl Run {
    /// Saves the measured data before a wait that a SIGKILL or the third signal may cut short.
    pub(super) fn checkpoint(&self, report: &Report, pending: &'static str) {
        let writer = self.exporters.checkpoint_writer();
        let (saved, thresholds) = (report.clone(), self.job.thresholds.clone());
        let (last_writer, on_stderr) = (writer.clone(), self.job.summary_on_stderr);
        let invocation = self.job.invocation.clone();
        let conclude_now = move || {
            let mut report = to_provisional(saved, &thresholds, pending, &invocation);
            let message = format!("a third signal ended the run without waiting for {pending}");
            report.answer = Answer::new(Outcome::Interrupted, message);
            let summary = Summary::from_report(&report, on_stderr, &invocation.warnings);
            if let Some(writer) = last_writer {
                writer.write(report);
            }
            // The exit code is that of the signal, even if the summary cannot be written.
            let _ = invocation.summaries.print(summary);
        };
        self.forced_conclusion.replace(conclude_now);
        if let Some(writer) = writer {
            writer.write(to_provisional(
                report.clone(),
                &self.job.thresholds,
                pending,
                &self.job.invocation,
            ));
        }
    }

    /// Queries Prometheus, evaluates the thresholds and exports the report. This follows the cleanup, which gives Prometheus
    /// time to scrape the end of the run.
    fn finish(self, measured: Measured, has_leftovers: bool, live: &LiveView) -> FinishedRun {
        let invocation = &self.job.invocation;
        let mut report = measured.report;
        let inputs = &ConclusionInputs {
            missing: measured.missing,
            unreachable: (self.target.control_plane())
                .and_then(|plane| local_control_plane::describe_crash(plane)),
            has_leftovers,
            ..ConclusionInputs::default()
        };
        let (start, end) = self.period.bounds();
        let prometheus = self.job.prometheus.as_ref();
        if prometheus.is_some_and(|source| !source.queries.queries.is_empty()) {
            self.checkpoint(&report, "the Prometheus queries");
        }
        let query_results = self.job.prometheus.map_or_else(Default::default, |source| {
            source.query_run(start, end, &invocation.shutdown, |text| {
                live.print_message(text)
            })
        });
        drop(self.forced_conclusion);
        let query_thresholds = query_results.add_to_report(&mut report);
        evaluate_thresholds(&mut report, &self.job.thresholds, query_thresholds);
        threshold::add_implicit_results(&mut report, self.job.failure_limit);
        threshold::record_undelivered_work(&mut report, self.job.failure_limit);
        let (requests, metrics) = (report.overall.sent, report.metrics.clone());
        let on_stderr = self.job.summary_on_stderr;
        let (exit, report) = if self.job.returns_report {
            (
                conclude(&mut report, inputs, &invocation.shutdown),
                Some(report),
            )
        } else if let Some(supervisor) = &self.job.supervisor {
            server_warnings::move_to(&mut report, invocation);
            let exit = conclude(&mut report, inputs, &invocation.shutdown);
            for warning in self
                .job
                .measured
                .iter()
                .filter_map(|column| column.empty_column_warning(&report))
            {
                live.warn(warning);
            }
            // No summary is printed that would name the remaining objects.
            for finding in &report.findings {
                if matches!(
                    &FindingCode(&finding.code),
                    code::CLEANUP_KEPT | code::CLEANUP_REMAINING | code::CLEANUP_UNTRACKED
                ) {
                    live.print_message(&finding.message);
                }
            }
            let message = report.answer.message.clone();
            let is_interrupted = invocation.shutdown.is_requested()
                && (exit == Exit::Interrupted || !report.is_completed());
            let export_result = self.exporters.finish(report);
            let is_exported = export_result.print_failures(&invocation.warnings);
            supervisor.on_finish(RunOutcome {
                run_id: self.id,
                message,
                is_interrupted,
                has_leftovers: inputs.has_leftovers,
                is_saved: export_result.is_stored(),
                is_exported,
            });
            (exit, None)
        } else if measured.mode != Mode::Execute {
            let exit = conclude_dry_run(&mut report, inputs, invocation);
            let summary = if measured.mode == Mode::Validate && exit == Exit::Success {
                Summary::from_findings(&report, on_stderr, &invocation.warnings)
            } else {
                // A dry run has no result line.
                Summary {
                    result: None,
                    ..Summary::from_report(&report, on_stderr, &invocation.warnings)
                }
            };
            (
                exit.with_outputs(export(report, summary, self.exporters, invocation)),
                None,
            )
        } else {
            let exit = conclude_and_export(report, inputs, self.exporters, on_stderr, invocation);
            (exit, None)
        };
        FinishedRun {
            exit: exit.combine(measured.exit),
            requests,
            metrics,
            missing_grants: measured.missing_grants,
            report,
        }
    }
}

/// Determines the result of a report whose thresholds have been evaluated, and returns its exit code.
///
/// A signal interrupts the run even if it arrives after the measurement, for example during the cleanup. Leftover
/// objects then keep their exit code, on which scripts run `cleanup`.
pub fn conclude(report: &mut Report, inputs: &ConclusionInputs, shutdown: &Shutdown) -> Exit {
    overall_result::conclude(report, inputs);
    let exit = Exit::from_report(report);
    let has_timed_out = report.facts.has(ConditionKind::TimedOut);
    let is_late_signal = shutdown.is_requested() && (report.is_completed() || has_timed_out);
    if is_late_signal && matches!(exit, Exit::Success | Exit::NotPassed) {
        let message = match has_timed_out {
            true => "the run was interrupted after its timeout",
            false => "the run was interrupted after its measurement, which is complete",
        };
        report.answer = Answer::new(Outcome::Interrupted, message.to_owned());
        return Exit::Interrupted;
    }
    exit
}

/// A successful dry run exits with 0, but no reader of its report may take it for a run that has passed.
fn conclude_dry_run(
    report: &mut Report,
    inputs: &ConclusionInputs,
    invocation: &Invocation,
) -> Exit {
    server_warnings::move_to(report, invocation);
    let exit = conclude(report, inputs, &invocation.shutdown);
    if exit == Exit::Success {
        let message = "this is a dry run, so nothing was measured";
        report.answer = Answer::new(Outcome::Incomplete, message.to_owned());
    }
    exit
}

/// Determines the result of a report whose thresholds have been evaluated, prints the summary, and passes the report to
/// the exporters.
#[must_use]
pub fn conclude_and_export(
    mut report: Report,
    inputs: &ConclusionInputs,
    exporters: Exporters,
    on_stderr: bool,
    invocation: &Invocation,
) -> Exit {
    server_warnings::move_to(&mut report, invocation);
    let exit = conclude(&mut report, inputs, &invocation.shutdown);
    print_and_export(report, exit, exporters, on_stderr, invocation)
}

/// Prints the summary and passes the report to the exporters. `exit` is the exit code of the report's result.
#[must_use]
pub fn print_and_export(
    report: Report,
    exit: Exit,
    exporters: Exporters,
    on_stderr: bool,
    invocation: &Invocation,
) -> Exit {
    let summary = Summary::from_report(&report, on_stderr, &invocation.warnings);
    exit.with_outputs(export(report, summary, exporters, invocation))
}

/// Passes the report to the exporters, and prints the summary and the written files. Returns whether both succeeded.
#[must_use]
pub fn export(
    report: Report,
    summary: Summary,
    exporters: Exporters,
    invocation: &Invocation,
) -> bool {
    let export_result = exporters.finish(report);
    let is_printed = invocation.summaries.print(summary);
    export_result.print_written_paths();
    export_result.print_failures(&invocation.warnings) && is_printed
}
