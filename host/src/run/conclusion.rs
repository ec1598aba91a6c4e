//! Finishes a run: evaluates thresholds, determines the result, and writes the summary and the outputs.

use std::time::SystemTime;

use kperf_cluster::access::authorization_gate::MissingGrants;
use kperf_engine::StopSignal;
use kperf_report::{EndState, Metric, Report};
use kperf_results::overall_result::{self, ConclusionInputs};

use super::{Run, evaluate_thresholds, job::RunOutcome, server_warnings};
use crate::{
    monitoring::server_metrics::prometheus::QueryThresholds,
    output::{live_progress::LiveView, run_exporters::Exporters},
    process::{exit_code::Exit, shutdown},
    terminal::summary::Summary,
};

#[derive(Debug)]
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

impl Run {
    /// Saves the measured data to the output files before a wait that a SIGKILL may cut short. The result in these files is
    /// `incomplete` until the final report replaces them.
    pub fn checkpoint(&self, report: &Report, pending: &str) {
        self.exporters.checkpoint(|| {
            let mut report = report.clone();
            server_warnings::copy_to(&mut report);
            evaluate_thresholds(
                &mut report,
                &self.job.thresholds,
                QueryThresholds::default(),
            );
            let inputs = ConclusionInputs {
                missing: Some(format!(
                    "this is a provisional report, saved before {pending}; the run is still in progress or was killed"
                )),
                ..ConclusionInputs::default()
            };
            overall_result::conclude(&mut report, &inputs);
            report
        });
    }

    /// Evaluates thresholds and exports the report. Prometheus is queried for the time from `start` to `end`.
    #[must_use]
    pub fn finish(
        self,
        mut report: Report,
        (start, end): (SystemTime, SystemTime),
        inputs: &ConclusionInputs,
        stop: &StopSignal,
        live: &LiveView,
    ) -> FinishedRun {
        let prometheus = self.job.prometheus.as_ref();
        if prometheus.is_some_and(|source| !source.queries.queries.is_empty()) {
            self.checkpoint(&report, "the Prometheus queries");
        }
        let query_results = self.job.prometheus.map_or_else(Default::default, |source| {
            source.query_run(start, end, stop, |text| live.print_message(text))
        });
        let query_thresholds = query_results.add_to_report(&mut report);
        evaluate_thresholds(&mut report, &self.job.thresholds, query_thresholds);
        let (requests, metrics) = (report.overall.sent, report.metrics.clone());
        let on_stderr = self.job.summary_on_stderr;
        let (exit, report) = if self.job.returns_report {
            (conclude(&mut report, inputs), Some(report))
        } else if let Some(supervisor) = &self.job.supervisor {
            server_warnings::move_to(&mut report);
            let exit = conclude(&mut report, inputs);
            for warning in self
                .job
                .measured
                .iter()
                .filter_map(|column| column.empty_column_warning(&report))
            {
                live.warn(warning);
            }
            supervisor.on_finish(RunOutcome {
                run_id: self.id,
                message: report.answer.message.clone(),
                is_interrupted: shutdown::is_requested() && !report.is_completed(),
                has_leftovers: inputs.has_leftovers,
                is_saved: self.exporters.finish(report).print_failures(),
            });
            (exit, None)
        } else {
            let exit = conclude_and_export(report, inputs, self.exporters, on_stderr);
            (exit, None)
        };
        FinishedRun {
            exit,
            requests,
            metrics,
            missing_grants: MissingGrants::default(),
            report,
        }
    }
}

/// A signal interrupts the run even if it arrives after the measurement, for example during the cleanup. Leftover
/// objects then keep their exit code, on which scripts run `cleanup`.
fn conclude(report: &mut Report, inputs: &ConclusionInputs) -> Exit {
    if shutdown::is_requested() && report.is_completed() && !inputs.has_leftovers {
        report.ended = EndState::Interrupted.to_string();
    }
    overall_result::conclude(report, inputs).into()
}

/// Determines the result of a report whose thresholds have been evaluated, prints the summary, and passes the report to
/// the exporters.
#[must_use]
pub fn conclude_and_export(
    mut report: Report,
    inputs: &ConclusionInputs,
    exporters: Exporters,
    on_stderr: bool,
) -> Exit {
    server_warnings::move_to(&mut report);
    let exit = conclude(&mut report, inputs);
    print_and_export(report, exit, exporters, on_stderr)
}

/// Prints the summary and passes the report to the exporters. `exit` is the exit code of the report's result.
#[must_use]
pub fn print_and_export(report: Report, exit: Exit, exporters: Exporters, on_stderr: bool) -> Exit {
    let summary = Summary::from_report(&report, on_stderr);
    let export_result = exporters.finish(report);
    let is_printed = summary.print();
    let is_exported = export_result.print_failures();
    match exit {
        Exit::Success if !is_printed || !is_exported => Exit::Output,
        exit => exit,
    }
}
