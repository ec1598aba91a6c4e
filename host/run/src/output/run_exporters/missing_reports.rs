//! Passes the result of a run without a report to URLs and directories, which receive no provisional reports.

use std::{sync::Arc, time::Duration};

use kperf_process::blocking_runtime::BlockingRuntime;
use kperf_report::Report;
use kperf_runtime::Reports;
use parking_lot::Mutex;

use super::{ExportTarget, exporter_thread::write_once};
use crate::{Invocation, output::sink::Destination};

/// The time for all outputs together. The command has already failed, or has received a signal.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The exporter, the destination, and the facts that distinguish the runs of a command.
type OutputKey = (String, Destination, Vec<(String, String)>);

/// The outputs to which a command has passed a report. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct ReportedOutputs(Arc<Mutex<Vec<OutputKey>>>);

impl ReportedOutputs {
    /// Records that the output receives a report. Returns whether that report is its first.
    pub(super) fn insert(&self, output: &ExportTarget) -> bool {
        let key = (
            output.name.clone(),
            output.destination.clone(),
            output.facts.clone(),
        );
        let mut reported = self.0.lock();
        let is_first = !reported.contains(&key);
        reported.extend(is_first.then_some(key));
        is_first
    }
}

/// Writes the report to those outputs that have received none from this command.
pub(crate) fn write_if_missing(
    mut outputs: Vec<ExportTarget>,
    report: Report,
    invocation: &Invocation,
) {
    outputs.retain(|output| invocation.reported_outputs.insert(output));
    // An unresponsive server must not block the directories.
    outputs.sort_by_key(|output| matches!(output.destination, Destination::Http(_)));
    if !outputs.is_empty()
        && let Err(error) = write_all(&outputs, report, invocation)
    {
        invocation.warnings.warn(format_args!(
            "an output may still show an earlier run: {error:#}"
        ));
    }
}

fn write_all(
    outputs: &[ExportTarget],
    report: Report,
    invocation: &Invocation,
) -> anyhow::Result<()> {
    let run_id = report.run_id.clone();
    let labels = Vec::from_iter(report.labels.clone());
    let reports = Arc::new(Reports::new(vec![report])?);
    BlockingRuntime::new()?.block_on(async {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        let mut result = Ok(());
        for output in outputs {
            let written = write_once(output, &run_id, &labels, &reports, invocation);
            let Ok(written) = tokio::time::timeout_at(deadline, written).await else {
                anyhow::bail!("{} did not accept the result in time", output.destination);
            };
            result = result.and(written);
        }
        result
    })
}
