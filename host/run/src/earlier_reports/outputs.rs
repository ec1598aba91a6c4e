//! The outputs of a command at each stage, and the empty reports that they receive.

use std::{collections::BTreeMap, path::PathBuf, time::SystemTime};

use kperf_engine::{phase_result::EndReason, request::redaction::redact_output};
use kperf_input::plugins::Plugins;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::{Answer, Outcome, Report};
use kperf_results::report_builder::{self, ExtraResults, RunMetadata};

use crate::{
    Invocation,
    conclusion::to_provisional,
    output::{
        run_exporters::{ExportTarget, Exporters, FileVersion, write_if_missing},
        selection::{OutputSelection, protect_inputs},
    },
    run_id,
};

const MAX_ERROR_BYTES: usize = 1000;

#[derive(Default)]
pub(super) struct Outputs {
    /// Each run's outputs as written and its input files, until [`Self::track`] is called.
    pub(super) selected: Vec<(OutputSelection, Vec<PathBuf>)>,
    pub(super) is_single_run: bool,
    tracked: Vec<ExportTarget>,
    /// The files after [`Self::replace`], by destination. A file that still has this version has received no report.
    replaced: BTreeMap<String, (Option<FileVersion>, ExportTarget)>,
    /// The URLs and directories after [`Self::replace`].
    awaiting_report: Vec<ExportTarget>,
    pub(super) labels: Vec<(String, String)>,
    pub(super) result_file: Option<PathBuf>,
}

impl Outputs {
    pub(super) fn track<'a>(&mut self, outputs: impl IntoIterator<Item = &'a ExportTarget>) {
        self.selected.clear();
        for output in outputs {
            let accepts_empty_report = output.supports_checkpoints()
                || output.plugin.is_trusted()
                    && (output.writes_job_summary() || output.is_url_or_directory());
            let is_tracked = self
                .tracked
                .iter()
                .any(|other| other.is_same_output(output));
            if accepts_empty_report && !is_tracked {
                self.tracked.push(output.clone());
            }
        }
    }

    pub(super) fn untrack(&mut self) {
        self.tracked.clear();
        self.result_file = None;
    }

    pub(super) fn replace(&mut self, invocation: &Invocation) {
        if let Some(file) = self.result_file.take() {
            std::fs::remove_file(file).ok();
        }
        let (urls_and_directories, files): (Vec<_>, Vec<_>) = self
            .tracked
            .drain(..)
            .partition(ExportTarget::is_url_or_directory);
        self.awaiting_report.extend(urls_and_directories);
        let existing = files
            .iter()
            .filter(|output| output.supports_checkpoints() && output.version().is_some());
        self.write_empty_report(existing.cloned().collect(), None, invocation);
        for output in files {
            let destination = output.destination.to_string();
            self.replaced
                .insert(destination, (output.version(), output));
        }
    }

    pub(super) fn record_interruption(mut self, invocation: &Invocation) {
        let message = "the run was interrupted before it had any results".to_owned();
        self.record_in_files(Answer::new(Outcome::Interrupted, message), invocation);
        // After a third signal, only files receive the measurements.
        let message = "the run was interrupted before its results were written".to_owned();
        self.record_in_urls_and_directories(Answer::new(Outcome::Interrupted, message), invocation);
    }

    pub(super) fn record_error(mut self, error: &ExitError, invocation: &Invocation) {
        let outcome = match error.exit {
            Exit::Target => Outcome::Unreachable,
            Exit::NotPassed => Outcome::Inconclusive,
            _ => Outcome::Incomplete,
        };
        let message = kperf_text::one_line(&redact_output(&error.to_string()), MAX_ERROR_BYTES);
        let result = Answer::new(outcome, message);
        self.record_in_files(result.clone(), invocation);
        self.record_in_urls_and_directories(result, invocation);
    }

    /// Writes a result to the URLs and directories of the runs that a command skipped, or that ended without a report.
    pub(super) fn record_missing_runs(mut self, invocation: &Invocation) {
        let message = "the run was skipped, or failed before it had any results".to_owned();
        self.record_in_urls_and_directories(Answer::new(Outcome::Incomplete, message), invocation);
    }

    fn record_in_urls_and_directories(&mut self, result: Answer, invocation: &Invocation) {
        let outputs = std::mem::take(&mut self.awaiting_report);
        if !outputs.is_empty() {
            write_if_missing(
                outputs,
                self.empty_report(Some(result), invocation),
                invocation,
            );
        }
    }

    fn record_in_files(&mut self, result: Answer, invocation: &Invocation) {
        for (selection, inputs) in std::mem::take(&mut self.selected) {
            let mut outputs = Plugins::new(&invocation.plugins)
                .map(|mut plugins| selection.prepare_local(&mut plugins))
                .unwrap_or_default();
            if protect_inputs(&outputs, &inputs).is_ok() {
                // An experiment or a suite must not replace the Pushgateway group of a single run.
                outputs.retain(|output| self.is_single_run || !output.receives_each_run());
                self.track(&outputs);
            }
        }
        self.replace(invocation);
        let outputs = std::mem::take(&mut self.replaced)
            .into_values()
            .filter_map(|(version, output)| (version == output.version()).then_some(output))
            .collect();
        self.write_empty_report(outputs, Some(result), invocation);
    }

    fn write_empty_report(
        &self,
        outputs: Vec<ExportTarget>,
        result: Option<Answer>,
        invocation: &Invocation,
    ) {
        if outputs.is_empty() {
            return;
        }
        let report = self.empty_report(result, invocation);
        // The run reports the same errors when it opens and writes its outputs.
        if let Ok(exporters) = Exporters::start(outputs, &report.run_id, invocation) {
            drop(exporters.finish(report));
        }
    }

    /// The report is provisional unless it has a `result`.
    fn empty_report(&self, result: Option<Answer>, invocation: &Invocation) -> Report {
        let metadata = RunMetadata {
            labels: self.labels.clone(),
            ..RunMetadata::now(run_id::new(SystemTime::now(), run_id::random_seed()))
        };
        let results = ExtraResults {
            ended: Some(EndReason::Interrupted),
            ..ExtraResults::default()
        };
        let report = report_builder::build(&metadata, &[], results);
        let mut report = to_provisional(report, &[], "the measurement", invocation);
        report.answer = result.unwrap_or(report.answer);
        report
    }
}
