//! Records the thresholds of a benchmark's own configuration. The report has a finding with a subject for each result.

use kperf_report::{Finding, Severity};
use kperf_results::names::code;
use kperf_runtime::benchmark::ThresholdStatus;

use super::{MAX_TEXT_BYTES, Recorder, truncate, truncated_finding};

impl Recorder {
    pub(crate) fn announce_threshold(&self, subject: String) {
        let mut state = self.state.lock();
        if state.admit_entry(|state| state.pending_thresholds.len()) {
            state
                .pending_thresholds
                .insert(truncate(subject, MAX_TEXT_BYTES));
        }
    }

    pub(crate) fn withdraw_threshold(&self, subject: String) {
        let subject = truncate(subject, MAX_TEXT_BYTES);
        self.state.lock().pending_thresholds.remove(&subject);
    }

    pub(crate) fn add_threshold_result(
        &self,
        subject: String,
        status: ThresholdStatus,
        message: String,
    ) {
        self.withdraw_threshold(subject.clone());
        let (severity, code) = match status {
            ThresholdStatus::Passed => (Severity::Info, code::THRESHOLD_PASSED),
            ThresholdStatus::Failed => (Severity::Error, code::THRESHOLD_EXCEEDED),
            ThresholdStatus::Inconclusive | ThresholdStatus::NoSamples => {
                (Severity::Warning, code::THRESHOLD_NOT_EVALUATED)
            }
        };
        let mut state = self.state.lock();
        // The document `finding-subjects` is keyed by message, so thresholds must not share a message.
        let is_taken = state.results.findings.iter().any(|other| {
            other.message == message && other.subject.as_ref().is_some_and(|own| *own != subject)
        });
        let message = match is_taken || message.is_empty() {
            true => format!("{subject}: {message}"),
            false => message,
        };
        let finding = truncated_finding(severity, code, message);
        if status == ThresholdStatus::Failed {
            state
                .failed_threshold
                .get_or_insert(finding.message.clone());
        }
        state.add_finding(finding, Some(subject));
    }

    pub(crate) fn failed_threshold(&self) -> Option<String> {
        self.state.lock().failed_threshold.clone()
    }

    /// Returns the message of the first threshold that has neither passed nor failed.
    pub(crate) fn unevaluated_threshold(&self) -> Option<String> {
        self.state.lock().unevaluated_threshold.clone()
    }

    /// Lists the thresholds that the plugin has announced, but not evaluated.
    pub(crate) fn report_pending_thresholds(&self) {
        let mut state = self.state.lock();
        for subject in std::mem::take(&mut state.pending_thresholds) {
            let message = format!("the benchmark ended without evaluating `{subject}`");
            let finding = Finding::warning(code::THRESHOLD_NOT_EVALUATED, message);
            state.add_finding(finding, Some(subject));
        }
    }
}
