//! Writes the outputs of a command that ends without a report, so that they do not show an earlier run.
//!
//! ```text
//! InputLoading → track → TrackedOutputs → replace | keep → record_result | record_signal
//! ```
//!
//! A command tracks its outputs before it contacts the target, and replaces the reports once its input is known to be
//! valid. The command or a signal may end at any of these stages, and only the first ending is recorded.

mod outputs;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use kperf_process::exit_code::{Exit, ExitError};
use parking_lot::Mutex;

use self::outputs::Outputs;
use crate::{
    Invocation,
    output::{run_exporters::ExportTarget, selection::OutputSelection, sink::is_replaceable},
    signals::DeferredExit,
};

/// The outputs that still need a result, or `None` once an ending has consumed them.
///
/// One lock covers all writes, so the command and the signal thread never write at the same time.
#[derive(Clone)]
pub(crate) struct PendingOutputs(Arc<Mutex<Option<Outputs>>>);

impl Default for PendingOutputs {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Some(Outputs::default()))))
    }
}

impl PendingOutputs {
    fn update(&self, change: impl FnOnce(&mut Outputs)) {
        if let Some(outputs) = &mut *self.0.lock() {
            change(outputs);
        }
    }

    /// Every later call blocks until the returned guard is dropped, and then has no effect.
    fn end(&self, record: impl FnOnce(Outputs)) -> impl Drop {
        let mut pending = self.0.lock();
        if let Some(outputs) = pending.take() {
            record(outputs);
        }
        pending
    }
}

/// The seconds in which a command loads its input and its plugins. [`track`] ends them.
///
/// A signal waits for their end, because the input determines file names and Pushgateway groups. If the input does not
/// arrive in time, only the outputs that the command line determines are written.
#[must_use]
pub struct InputLoading {
    outputs: PendingOutputs,
    _deferred_exit: DeferredExit,
}

impl InputLoading {
    pub fn begin(invocation: &Invocation) -> Self {
        Self {
            outputs: invocation.outputs.clone(),
            _deferred_exit: DeferredExit::new(invocation),
        }
    }

    /// Sets the labels of the empty reports, by which tables group them.
    pub fn set_labels(&self, labels: &[(String, String)]) {
        self.outputs
            .update(|outputs| outputs.labels = labels.to_vec());
    }

    /// Adds the outputs of one run as written. They apply until [`track`] is called.
    pub fn track_selection(&self, selection: &OutputSelection, inputs: Vec<PathBuf>) {
        self.outputs
            .update(|outputs| outputs.selected.push((selection.clone(), inputs)));
    }

    /// Confirms that the selection is final, so that a signal need not wait any longer.
    pub fn confirm_single_run(self) {
        self.outputs.update(|outputs| outputs.is_single_run = true);
    }
}

/// Adds outputs that receive the result if the command ends without a report, and then ends the command's `loading`, if that
/// is still in progress.
pub fn track<'a, 'o>(
    invocation: &'a Invocation,
    loading: Option<InputLoading>,
    targets: impl IntoIterator<Item = &'o ExportTarget>,
) -> TrackedOutputs<'a> {
    invocation.outputs.update(|outputs| outputs.track(targets));
    drop(loading);
    TrackedOutputs(invocation)
}

/// Adds a file that [`TrackedOutputs::replace`] deletes, because its format cannot mark a result as provisional.
pub fn track_result_file(invocation: &Invocation, file: Option<&Path>) {
    let file = file.filter(|file| is_replaceable(file)).map(Path::to_owned);
    invocation
        .outputs
        .update(|outputs| outputs.result_file = file);
}

/// All outputs that are tracked so far. The stage that opens them first calls one of the two methods. An earlier stage
/// drops this value, and the outputs stay tracked.
pub struct TrackedOutputs<'a>(&'a Invocation);

impl TrackedOutputs<'_> {
    /// Writes an empty provisional report to the files that exist.
    pub fn replace(self) {
        self.0.outputs.update(|outputs| outputs.replace(self.0));
    }

    /// Leaves the files unchanged.
    pub fn keep(self) {
        self.0.outputs.update(Outputs::untrack);
    }
}

/// Writes the result of a command to the outputs that have received no report.
pub(crate) fn record_result(result: &Result<Exit, ExitError>, invocation: &Invocation) {
    drop(invocation.outputs.end(|outputs| match result {
        Ok(Exit::Interrupted)
        | Err(ExitError {
            exit: Exit::Interrupted,
            ..
        }) => outputs.record_interruption(invocation),
        Ok(Exit::Success) => {}
        // Invalid input and a plugin that cannot be loaded leave the files of an earlier run unchanged.
        Ok(_)
        | Err(ExitError {
            exit: Exit::Usage | Exit::Plugin,
            ..
        }) => outputs.record_missing_runs(invocation),
        Err(error) => outputs.record_error(error, invocation),
    }));
}

/// Records a signal that ends the process while the command is still running. Hold the guard until the exit: it keeps
/// the command from going on to open its outputs.
pub(crate) fn record_signal(invocation: &Invocation) -> impl Drop {
    invocation
        .outputs
        .end(|outputs| outputs.record_interruption(invocation))
}

#[cfg(test)]
mod tests;
