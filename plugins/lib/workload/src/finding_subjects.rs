//! Reports findings together with their subjects. See [`finding_subjects`] for the format.

use std::cell::RefCell;

use kperf_formats::finding_subjects::{self, Subjects};
use kperf_sdk::benchmark::{findings, run};

use crate::exec_and_http::MAX_DOCUMENT_BYTES;

thread_local! {
    static SUBJECTS: RefCell<Subjects> = const { RefCell::new(Subjects::new()) };
}

/// Adds all recorded subjects to the report when it is dropped. A benchmark holds this guard for its whole run.
///
/// The subjects share one document, because the host limits the number of documents.
pub struct ReportGuard;

impl Drop for ReportGuard {
    fn drop(&mut self) {
        let subjects = SUBJECTS.take();
        if !subjects.is_empty()
            && let Ok(text) = serde_json::to_string(&subjects)
            && text.len() <= MAX_DOCUMENT_BYTES
        {
            run::report_document(finding_subjects::DOCUMENT, &[], &text);
        }
    }
}

/// Reports a skipped measurement. `subject` is the name of its JUnit test case, so it must not change.
pub fn warn_not_measured(subject: &str, message: &str) {
    record(subject, message);
    findings::warning("not-measured", message);
}

pub(crate) fn record(subject: &str, message: &str) {
    SUBJECTS.with_borrow_mut(|subjects| subjects.insert(message.to_owned(), subject.to_owned()));
}
