//! Reports findings together with their subjects. See [`finding_subjects`] for the format.

use kperf_formats::{
    finding_subjects,
    report_names::{EVALUATED_THRESHOLD_DOCUMENT, PENDING_THRESHOLD_DOCUMENT},
};
use kperf_sdk::benchmark::{findings, run};

use crate::names::code;

/// Reports a skipped measurement. `subject` is the name of its JUnit test case, so it must not change.
pub fn warn_not_measured(subject: &str, message: &str) {
    set_next(subject);
    findings::warning(code::NOT_MEASURED, message);
}

/// Reports that a threshold of the benchmark's own file has passed. `subject` is the same as for a failure.
pub fn report_passed_threshold(subject: &str, message: &str) {
    set_next(subject);
    findings::info(code::THRESHOLD_PASSED, message);
}

/// Announces a threshold of the benchmark's own file. The host lists it as not evaluated if the run ends before
/// [`set_evaluated`].
pub fn set_pending(subject: &str) {
    run::report_document(PENDING_THRESHOLD_DOCUMENT, &[], subject);
}

pub fn set_evaluated(subject: &str) {
    run::report_document(EVALUATED_THRESHOLD_DOCUMENT, &[], subject);
}

/// Sets the subject of the next finding.
pub fn set_next(subject: &str) {
    run::report_document(finding_subjects::NEXT_SUBJECT, &[], subject);
}
