//! Prints each warning of a command once, and records warnings for a machine-readable output.

use std::{
    collections::BTreeSet,
    fmt, mem,
    sync::{Arc, Weak},
};

use kperf_engine::request::redaction::redact_output;
use kperf_report::{Report, Severity};
use kperf_results::names::code;
use parking_lot::Mutex;

use super::{format_message, write};

/// Beyond this number of distinct warnings, new warnings may be repeated.
const MAX_REGISTERED: usize = 1000;

/// Prints the warnings of a command on standard error. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct WarningPrinter(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    registered: BTreeSet<String>,
    recording: Weak<Mutex<Recorded>>,
}

/// Receives all warnings, including repeated ones, until it is dropped or another recording starts.
#[derive(Debug)]
pub struct Recording(Arc<Mutex<Recorded>>);

#[derive(Debug, Default)]
pub struct Recorded {
    pub warnings: Vec<String>,
    /// The errors in summaries.
    pub errors: Vec<String>,
}

impl WarningPrinter {
    /// Prints a warning, unless it was printed before. The line filter never omits a warning.
    pub fn warn(&self, text: impl fmt::Display) {
        self.warn_with(text, |line| {
            write((format_message(line) + "\n").as_bytes()).ok();
        });
    }

    pub fn warn_all(&self, texts: impl IntoIterator<Item = impl fmt::Display>) {
        for text in texts {
            self.warn(text);
        }
    }

    /// Like [`Self::warn`], with another way to print the line.
    pub fn warn_with(&self, text: impl fmt::Display, print: impl FnOnce(&str)) {
        let text = text.to_string();
        if let Some(recorded) = self.recording() {
            recorded.lock().warnings.push(redact_output(&text));
        }
        if self.register(&text) {
            print(&format!("{}: {text}", Severity::Warning));
        }
    }

    /// Marks a text as printed, for a caller that prints it in another format. Returns false if it was printed before.
    pub fn register(&self, text: &str) -> bool {
        let registered = &mut self.0.lock().registered;
        if registered.len() < MAX_REGISTERED {
            registered.insert(text.to_owned())
        } else {
            !registered.contains(text)
        }
    }

    #[must_use]
    pub fn start_recording(&self) -> Recording {
        let recorded = Arc::default();
        self.0.lock().recording = Arc::downgrade(&recorded);
        Recording(recorded)
    }

    /// Records the findings of a summary, except the warnings about the input, which were printed before the run.
    pub(super) fn record_findings(&self, report: &Report) {
        let Some(recorded) = self.recording() else {
            return;
        };
        let mut recorded = recorded.lock();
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

    fn recording(&self) -> Option<Arc<Mutex<Recorded>>> {
        self.0.lock().recording.upgrade()
    }
}

impl Recording {
    /// Removes and returns the messages that have been recorded so far.
    pub fn drain(&self) -> Recorded {
        mem::take(&mut self.0.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_warning_once_for_all_clones() {
        let (printer, mut lines) = (WarningPrinter::default(), Vec::new());
        for printer in [printer.clone(), printer, WarningPrinter::default()] {
            printer.warn_with("slow", |line| lines.push(line.to_owned()));
        }
        assert_eq!(lines, ["warning: slow", "warning: slow"]);
    }

    #[test]
    fn latest_recording_receives_repeated_warnings() {
        let printer = WarningPrinter::default();
        let warn = |text| printer.warn_with(text, |_| ());
        warn("repeated");
        let first = printer.start_recording();
        warn("first");
        let second = printer.start_recording();
        warn("repeated");
        assert_eq!(first.drain().warnings, ["first"]);
        assert_eq!(second.drain().warnings, ["repeated"]);
        assert!(second.drain().warnings.is_empty());
    }
}
