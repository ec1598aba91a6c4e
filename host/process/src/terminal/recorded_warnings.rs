//! Records the warnings and the errors in summaries that are printed, for a command that also lists them in a
//! machine-readable output.

use kperf_engine::request::redaction::redact_output;
use kperf_report::{Report, Severity};
use kperf_results::names::code;
use parking_lot::Mutex;

/// `None` until a command starts the recording.
static RECORDED: Mutex<Option<Recorded>> = Mutex::new(None);

#[derive(Default)]
pub struct Recorded {
    pub warnings: Vec<String>,
    pub errors: Vec<String>,
}

/// Returns the messages since the previous call. The first call starts the recording.
pub fn take() -> Recorded {
    let previous = RECORDED.lock().replace(Recorded::default());
    previous.unwrap_or_default()
}

pub(super) fn add(warning: &str) {
    if let Some(recorded) = RECORDED.lock().as_mut() {
        recorded.warnings.push(redact_output(warning));
    }
}

/// Adds the findings of a summary, except the warnings about the input, which were printed before the run.
pub(super) fn add_findings(report: &Report) {
    let mut recorded = RECORDED.lock();
    let Some(recorded) = recorded.as_mut() else {
        return;
    };
    for finding in &report.findings {
        let messages = match finding.severity() {
            Some(Severity::Warning) if finding.code != code::INPUT_WARNING => {
                &mut recorded.warnings
            }
            Some(Severity::Error) => &mut recorded.errors,
            _ => continue,
        };
        messages.push(redact_output(&finding.message));
    }
}
