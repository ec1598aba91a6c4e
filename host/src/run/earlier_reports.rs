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
    sync::atomic::{AtomicBool, Ordering},
    time::SystemTime,
};

use kperf_engine::{phase_result::EndReason, request::redaction::redact_output};
use kperf_report::{Answer, Outcome, Report};
use kperf_results::report_builder::{self, ExtraResults, RunMetadata};
use parking_lot::Mutex;

use super::{conclusion::to_provisional, run_id, signals};
use crate::{
    output::{
        run_exporters::{ExportTarget, Exporters, FileVersion, write_if_missing},
        selection::{OutputSelection, protect_inputs},
        sink::is_replaceable,
    },
    plugins::Plugins,
    process::exit_code::{Exit, ExitError},
};

const MAX_ERROR_BYTES: usize = 1000;

/// Each run's outputs as written and its input files, until [`track`] is called.
static SELECTED: Mutex<Vec<(OutputSelection, Vec<PathBuf>)>> = Mutex::new(Vec::new());
static IS_SINGLE_RUN: AtomicBool = AtomicBool::new(false);
static TRACKED: Mutex<Vec<ExportTarget>> = Mutex::new(Vec::new());
/// The files after [`replace`], by destination. A file that still has this version has received no report.
static REPLACED: Mutex<BTreeMap<String, (Option<FileVersion>, ExportTarget)>> =
    Mutex::new(BTreeMap::new());
/// The URLs and directories after [`replace`].
static AWAITING_REPORT: Mutex<Vec<ExportTarget>> = Mutex::new(Vec::new());
static LABELS: Mutex<Vec<(String, String)>> = Mutex::new(Vec::new());
static RESULT_FILE: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Sets the labels of the empty reports, by which tables group them.
pub fn set_labels(labels: &[(String, String)]) {
    *LABELS.lock() = labels.to_vec();
}

/// Like [`track`], for the seconds in which a command loads its input and its plugins.
pub fn track_selection(selection: &OutputSelection, inputs: Vec<PathBuf>) {
    SELECTED.lock().push((selection.clone(), inputs));
}

/// Confirms that the outputs of [`track_selection`] are final, so that a signal need not wait any longer.
pub fn confirm_single_run() {
    IS_SINGLE_RUN.store(true, Ordering::SeqCst);
    signals::allow_exit();
}

/// Adds outputs for [`replace`]. Call that function or [`keep`] before a new report is written to them.
pub fn track<'a>(outputs: impl IntoIterator<Item = &'a ExportTarget>) {
    let mut tracked = TRACKED.lock();
    SELECTED.lock().clear();
    for output in outputs {
        let accepts_empty_report = output.supports_checkpoints()
            || output.plugin.is_trusted()
                && (output.writes_job_summary() || output.is_url_or_directory());
        if accepts_empty_report && !tracked.iter().any(|other| other.is_same_output(output)) {
            tracked.push(output.clone());
        }
    }
}

/// Sets a file that [`replace`] deletes, because its format cannot mark a result as provisional.
pub fn track_result_file(file: Option<&Path>) {
    *RESULT_FILE.lock() = file.filter(|file| is_replaceable(file)).map(Path::to_owned);
}

/// Leaves the tracked files unchanged.
pub fn keep() {
    TRACKED.lock().clear();
    track_result_file(None);
}

/// Writes an empty provisional report to the tracked files that exist.
pub fn replace() {
    // The lock keeps a signal from ending the process before the files are written.
    let mut tracked = TRACKED.lock();
    if let Some(file) = RESULT_FILE.lock().take() {
        std::fs::remove_file(file).ok();
    }
    AWAITING_REPORT
        .lock()
        .extend(tracked.extract_if(.., |output| output.is_url_or_directory()));
    let existing = tracked
        .iter()
        .filter(|output| output.supports_checkpoints() && output.version().is_some());
    write_empty_report(existing.cloned().collect(), None);
    for output in tracked.drain(..) {
        let destination = output.destination.to_string();
        REPLACED
            .lock()
            .insert(destination, (output.version(), output));
    }
}

/// Writes the result of an interrupted command to the outputs that have received no report.
pub fn record_interruption() {
    let message = "the run was interrupted before it had any results".to_owned();
    record_in_files(Answer::new(Outcome::Interrupted, message));
    // After a third signal, only files receive the measurements.
    let message = "the run was interrupted before its results were written".to_owned();
    record_in_urls_and_directories(Answer::new(Outcome::Interrupted, message));
}

/// Writes the error of a command to the outputs that have received no report.
pub fn record_error(error: &ExitError) {
    let outcome = match error.exit {
        Exit::Target => Outcome::Unreachable,
        _ => Outcome::Incomplete,
    };
    let message = kperf_text::one_line(&redact_output(&error.to_string()), MAX_ERROR_BYTES);
    let result = Answer::new(outcome, message);
    record_in_files(result.clone());
    record_in_urls_and_directories(result);
}

/// Writes a result to the URLs and directories of the runs that a command skipped, or that ended without a report.
pub fn record_missing_runs() {
    let message = "the run was skipped, or failed before it had any results".to_owned();
    record_in_urls_and_directories(Answer::new(Outcome::Incomplete, message));
}

fn record_in_urls_and_directories(result: Answer) {
    // The lock keeps a signal from ending the process before the outputs are written.
    let mut outputs = AWAITING_REPORT.lock();
    if !outputs.is_empty() {
        write_if_missing(std::mem::take(&mut outputs), empty_report(Some(result)));
    }
}

fn record_in_files(result: Answer) {
    let selections = std::mem::take(&mut *SELECTED.lock());
    for (selection, inputs) in selections {
        let outputs = Plugins::new()
            .map(|mut plugins| selection.prepare_local(&mut plugins))
            .unwrap_or_default();
        if protect_inputs(&outputs, &inputs).is_ok() {
            // An experiment or a suite must not replace the Pushgateway group of a single run.
            let is_single_run = IS_SINGLE_RUN.load(Ordering::SeqCst);
            track(
                outputs
                    .iter()
                    .filter(|output| is_single_run || !output.receives_each_run()),
            );
        }
    }
    replace();
    let mut replaced = REPLACED.lock();
    let outputs = std::mem::take(&mut *replaced)
        .into_values()
        .filter_map(|(version, output)| (version == output.version()).then_some(output))
        .collect();
    write_empty_report(outputs, Some(result));
}

fn write_empty_report(outputs: Vec<ExportTarget>, result: Option<Answer>) {
    if outputs.is_empty() {
        return;
    }
    let report = empty_report(result);
    // The run reports the same errors when it opens and writes its outputs.
    if let Ok(exporters) = Exporters::start(outputs, &report.run_id) {
        drop(exporters.finish(report));
    }
}

/// The report is provisional unless it has a `result`.
fn empty_report(result: Option<Answer>) -> Report {
    let metadata = RunMetadata {
        labels: LABELS.lock().clone(),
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
