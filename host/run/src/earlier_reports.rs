//! Writes the outputs of a command that ends without a report, so that they do not show an earlier run.
//!
//! A command tracks its outputs before it contacts the target, and replaces the reports once its input is known to be
//! valid. The list belongs to the process, because a signal may end the command in between.
//!
//! A signal that arrives while the input loads waits for that input, which determines file names and Pushgateway groups. If the
//! input does not arrive in time, only the outputs that the command line determines are written.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::LazyLock,
    time::SystemTime,
};

use kperf_engine::{phase_result::EndReason, request::redaction::redact_output};
use kperf_input::plugins::{PluginLoader, Plugins};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::{Answer, Outcome, Report};
use kperf_results::report_builder::{self, ExtraResults, RunMetadata};
use parking_lot::{Mutex, MutexGuard};

use super::{conclusion::to_provisional, run_id, signals};
use crate::output::{
    run_exporters::{ExportTarget, Exporters, FileVersion, write_if_missing},
    selection::{OutputSelection, protect_inputs},
    sink::is_replaceable,
};

const MAX_ERROR_BYTES: usize = 1000;

static OUTPUTS: LazyLock<Mutex<Outputs>> = LazyLock::new(Mutex::default);

/// One lock covers all writes, so the command and the thread that handles signals never write at the same time.
#[derive(Default)]
struct Outputs {
    loader: PluginLoader,
    /// Each run's outputs as written and its input files, until [`track`] is called.
    selected: Vec<(OutputSelection, Vec<PathBuf>)>,
    is_single_run: bool,
    tracked: Vec<ExportTarget>,
    /// The files after [`replace`], by destination. A file that still has this version has received no report.
    replaced: BTreeMap<String, (Option<FileVersion>, ExportTarget)>,
    /// The URLs and directories after [`replace`].
    awaiting_report: Vec<ExportTarget>,
    labels: Vec<(String, String)>,
    result_file: Option<PathBuf>,
}

/// Sets the source of the exporters.
pub fn set_loader(loader: &PluginLoader) {
    OUTPUTS.lock().loader = loader.clone();
}

/// Sets the labels of the empty reports, by which tables group them.
pub fn set_labels(labels: &[(String, String)]) {
    OUTPUTS.lock().labels = labels.to_vec();
}

/// Like [`track`], for the seconds in which a command loads its input and its plugins.
pub fn track_selection(selection: &OutputSelection, inputs: Vec<PathBuf>) {
    OUTPUTS.lock().selected.push((selection.clone(), inputs));
}

/// Confirms that the outputs of [`track_selection`] are final, so that a signal need not wait any longer.
pub fn confirm_single_run() {
    OUTPUTS.lock().is_single_run = true;
    signals::allow_exit();
}

/// Adds outputs for [`replace`]. Call that function or [`keep`] before a new report is written to them.
pub fn track<'a>(outputs: impl IntoIterator<Item = &'a ExportTarget>) {
    OUTPUTS.lock().track(outputs);
}

/// Sets a file that [`replace`] deletes, because its format cannot mark a result as provisional.
pub fn track_result_file(file: Option<&Path>) {
    OUTPUTS.lock().result_file = file.filter(|file| is_replaceable(file)).map(Path::to_owned);
}

/// Leaves the tracked files unchanged.
pub fn keep() {
    let mut outputs = OUTPUTS.lock();
    outputs.tracked.clear();
    outputs.result_file = None;
}

/// Writes an empty provisional report to the tracked files that exist.
pub fn replace() {
    OUTPUTS.lock().replace();
}

/// Writes the result of an interrupted command to the outputs that have received no report.
pub fn record_interruption() {
    OUTPUTS.lock().record_interruption();
}

/// Like [`record_interruption`], for a signal that ends the process while the command is still running.
///
/// The outputs stay locked, so that the command cannot replace this result with a provisional report.
pub fn record_final_interruption() {
    MutexGuard::leak(OUTPUTS.lock()).record_interruption();
}

/// Writes the error of a command to the outputs that have received no report.
pub fn record_error(error: &ExitError) {
    let outcome = match error.exit {
        Exit::Target => Outcome::Unreachable,
        Exit::NotPassed => Outcome::Inconclusive,
        _ => Outcome::Incomplete,
    };
    let message = kperf_text::one_line(&redact_output(&error.to_string()), MAX_ERROR_BYTES);
    let result = Answer::new(outcome, message);
    let mut outputs = OUTPUTS.lock();
    outputs.record_in_files(result.clone());
    outputs.record_in_urls_and_directories(result);
}

/// Writes a result to the URLs and directories of the runs that a command skipped, or that ended without a report.
pub fn record_missing_runs() {
    let message = "the run was skipped, or failed before it had any results".to_owned();
    let result = Answer::new(Outcome::Incomplete, message);
    OUTPUTS.lock().record_in_urls_and_directories(result);
}

impl Outputs {
    fn track<'a>(&mut self, outputs: impl IntoIterator<Item = &'a ExportTarget>) {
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

    fn replace(&mut self) {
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
        self.write_empty_report(existing.cloned().collect(), None);
        for output in files {
            let destination = output.destination.to_string();
            self.replaced
                .insert(destination, (output.version(), output));
        }
    }

    fn record_interruption(&mut self) {
        let message = "the run was interrupted before it had any results".to_owned();
        self.record_in_files(Answer::new(Outcome::Interrupted, message));
        // After a third signal, only files receive the measurements.
        let message = "the run was interrupted before its results were written".to_owned();
        self.record_in_urls_and_directories(Answer::new(Outcome::Interrupted, message));
    }

    fn record_in_urls_and_directories(&mut self, result: Answer) {
        let outputs = std::mem::take(&mut self.awaiting_report);
        if !outputs.is_empty() {
            write_if_missing(outputs, self.empty_report(Some(result)));
        }
    }

    fn record_in_files(&mut self, result: Answer) {
        for (selection, inputs) in std::mem::take(&mut self.selected) {
            let mut outputs = Plugins::new(&self.loader)
                .map(|mut plugins| selection.prepare_local(&mut plugins))
                .unwrap_or_default();
            if protect_inputs(&outputs, &inputs).is_ok() {
                // An experiment or a suite must not replace the Pushgateway group of a single run.
                outputs.retain(|output| self.is_single_run || !output.receives_each_run());
                self.track(&outputs);
            }
        }
        self.replace();
        let outputs = std::mem::take(&mut self.replaced)
            .into_values()
            .filter_map(|(version, output)| (version == output.version()).then_some(output))
            .collect();
        self.write_empty_report(outputs, Some(result));
    }

    fn write_empty_report(&self, outputs: Vec<ExportTarget>, result: Option<Answer>) {
        if outputs.is_empty() {
            return;
        }
        let report = self.empty_report(result);
        // The run reports the same errors when it opens and writes its outputs.
        if let Ok(exporters) = Exporters::start(outputs, &report.run_id) {
            drop(exporters.finish(report));
        }
    }

    /// The report is provisional unless it has a `result`.
    fn empty_report(&self, result: Option<Answer>) -> Report {
        let metadata = RunMetadata {
            labels: self.labels.clone(),
            ..RunMetadata::now(run_id::new(SystemTime::now(), run_id::random_seed()))
        };
        let results = ExtraResults {
            ended: Some(EndReason::Interrupted),
            ..ExtraResults::default()
        };
        let report = report_builder::build(&metadata, &[], results);
        let mut report = to_provisional(report, &[], "the measurement");
        report.answer = result.unwrap_or(report.answer);
        report
    }
}
