//! The warnings about a run's input, which are printed before the run and become findings of its report.

use std::fmt::Display;

use kperf_engine::request::redaction::redact_output;
use kperf_report::{Finding, Report};
use kperf_results::names::code;

/// The plan of a runner group stores the warnings in a ConfigMap.
const MAX_WARNINGS: usize = 50;
const MAX_MESSAGE_BYTES: usize = 1000;
const OMITTED: &str =
    "the report omits further warnings about the input, which were printed before the run";

/// Distinct messages without secrets, in the order in which they were added.
#[derive(Clone, Debug, Default)]
pub struct InputWarnings(Vec<String>);

impl InputWarnings {
    pub fn add_to(&self, report: &mut Report) {
        let messages = self.0.iter().cloned();
        let findings = messages.map(|message| Finding::warning(code::INPUT_WARNING, message));
        report.findings.extend(findings);
    }

    pub fn into_messages(self) -> Vec<String> {
        self.0
    }
}

impl<W: Display> Extend<W> for InputWarnings {
    fn extend<I: IntoIterator<Item = W>>(&mut self, warnings: I) {
        for warning in warnings {
            let message =
                kperf_text::one_line(&redact_output(&warning.to_string()), MAX_MESSAGE_BYTES);
            if self.0.len() <= MAX_WARNINGS && !self.0.contains(&message) {
                let is_full = self.0.len() == MAX_WARNINGS;
                self.0
                    .push(if is_full { OMITTED.to_owned() } else { message });
            }
        }
    }
}
