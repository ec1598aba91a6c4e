//! Finishes a run: evaluates thresholds, determines the result, and writes the summary and the outputs.

use std::time::SystemTime;

use kperf_load::Stop;
use kperf_report::{Metric, Report};
use kperf_results::answer::{self, Circumstances};

use super::{Run, evaluate_thresholds};
use crate::{
    output::{export::Exports, live::Live},
    process::exit::Exit,
    servers::prometheus::QueryThresholds,
    terminal,
};

#[derive(Debug)]
pub struct Finished {
    pub exit: Exit,
    /// Number of requests that the run's loads sent.
    pub requests: u64,
    pub metrics: Vec<Metric>,
}

impl Run {
    /// Saves the measured data to the output files before a wait that a SIGKILL may cut short. The result in these files is
    /// `incomplete` until the final report replaces them.
    pub fn checkpoint(&self, report: &Report, pending: &str) {
        self.exports.checkpoint(|| {
            let mut report = report.clone();
            evaluate_thresholds(
                &mut report,
                &self.job.thresholds,
                QueryThresholds::default(),
            );
            let circumstances = Circumstances {
                missing: Some(format!(
                    "this report was saved before {pending}, and the run has not replaced it"
                )),
                ..Circumstances::default()
            };
            answer::give(&mut report, &circumstances);
            report
        });
    }

    /// Evaluates thresholds and exports the report. Prometheus is queried for the time from `start` to `end`.
    #[must_use]
    pub fn finish(
        self,
        mut report: Report,
        (begin, end): (SystemTime, SystemTime),
        circumstances: &Circumstances,
        stop: &Stop,
        live: &Live,
    ) -> Finished {
        let prometheus = self.job.prometheus.as_ref();
        if prometheus.is_some_and(|source| !source.queries.queries.is_empty()) {
            self.checkpoint(&report, "the Prometheus queries");
        }
        let answers = self.job.prometheus.map_or_else(Default::default, |source| {
            source.about_run(begin, end, stop, |text| live.say(text))
        });
        let query_thresholds = answers.add_to_report(&mut report);
        evaluate_thresholds(&mut report, &self.job.thresholds, query_thresholds);
        let (requests, metrics) = (report.overall.sent, report.metrics.clone());
        let on_stderr = self.job.summary_on_stderr;
        Finished {
            exit: deliver(report, circumstances, self.exports, on_stderr),
            requests,
            metrics,
        }
    }
}

/// Determines the result of a report whose thresholds have been evaluated, prints the summary, and passes the report to
/// the exporters.
#[must_use]
pub fn deliver(
    mut report: Report,
    circumstances: &Circumstances,
    exports: Exports,
    on_stderr: bool,
) -> Exit {
    let exit = Exit::from(answer::give(&mut report, circumstances));
    let text = kperf_results::terminal::render(&report);
    let delivered = exports.finish(report);
    let is_printed = terminal::summary(&text, on_stderr);
    let is_delivered = delivered.say_failures();
    match exit {
        Exit::Success if !is_printed || !is_delivered => Exit::Output,
        exit => exit,
    }
}
