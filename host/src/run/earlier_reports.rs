//! Ensures that a command that ends without a report does not leave the report of an earlier run in its files.
//!
//! A command tracks its outputs before it contacts the target, and replaces the reports once its input is known to be
//! valid. The list belongs to the process, because a signal may end the command in between.

use std::{
    path::{Path, PathBuf},
    time::SystemTime,
};

use kperf_results::report_builder::{self, ExtraResults, RunMetadata};
use parking_lot::Mutex;

use super::{conclusion::to_provisional, run_id};
use crate::output::{
    run_exporters::{ExportTarget, Exporters},
    sink::is_replaceable,
};

static TRACKED: Mutex<Vec<ExportTarget>> = Mutex::new(Vec::new());
static RESULT_FILE: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Sets the outputs for [`replace`]. Call that function or [`keep`] before a new report is written to them.
pub fn track<'a>(outputs: impl IntoIterator<Item = &'a ExportTarget>) {
    let outputs = outputs.into_iter();
    *TRACKED.lock() = outputs
        .filter(|output| output.has_earlier_file())
        .cloned()
        .collect();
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

/// Writes an empty provisional report to the tracked files.
pub fn replace() {
    // The lock keeps a signal from ending the process before the files are written.
    let mut tracked = TRACKED.lock();
    if let Some(file) = RESULT_FILE.lock().take() {
        std::fs::remove_file(file).ok();
    }
    let outputs = std::mem::take(&mut *tracked);
    if outputs.is_empty() {
        return;
    }
    let metadata = RunMetadata::now(run_id::new(SystemTime::now(), run_id::random_seed()));
    let report = report_builder::build(&metadata, &[], ExtraResults::default());
    // The run reports the same errors when it opens and writes its outputs.
    if let Ok(exporters) = Exporters::start(outputs, &metadata.run_id) {
        drop(exporters.finish(to_provisional(report, &[], "the measurement")));
    }
}
