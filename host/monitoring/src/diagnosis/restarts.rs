//! Reports the API servers that restarted during the measured period.

use kperf_report::Finding;
use kperf_results::names::code;
use kperf_text::count;

use super::cause::Diagnosis;

impl Diagnosis<'_> {
    pub(super) fn restart_finding(&self) -> Option<Finding> {
        let (servers, logs) = match self.measured.window.servers.restarted().as_slice() {
            [] => return None,
            [name] => (
                format!("the API server at {name}"),
                "its log, and its host's kernel log",
            ),
            names => (
                count(names.len(), "API server"),
                "their logs, and their hosts' kernel logs",
            ),
        };
        let message = format!(
            "{servers} restarted: if that was not planned, check {logs} for an out-of-memory kill"
        );
        Some(Finding::warning(code::DIAGNOSIS_RESTART, message))
    }
}
