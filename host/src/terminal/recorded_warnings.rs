//! Records the warnings that are printed, for a command that also lists them in a machine-readable output.

use kperf_engine::request::redaction::redact_output;
use kperf_report::{Report, Severity};
use kperf_results::names::code;
use parking_lot::Mutex;

/// `None` until a command starts the recording.
static RECORDED: Mutex<Option<Vec<String>>> = Mutex::new(None);

/// Returns the warnings since the previous call. The first call starts the recording.
pub fn take() -> Vec<String> {
    RECORDED.lock().replace(Vec::new()).unwrap_or_default()
}

pub(super) fn add(message: &str) {
    if let Some(recorded) = RECORDED.lock().as_mut() {
        recorded.push(redact_output(message));
    }
}

/// Adds the warnings of a summary, except those about the input, which were printed before the run.
pub(super) fn add_findings(report: &Report) {
    for finding in &report.findings {
        if finding.severity() == Some(Severity::Warning) && finding.code != code::INPUT_WARNING {
            add(&finding.message);
        }
    }
}
