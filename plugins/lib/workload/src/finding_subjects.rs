//! Reports findings together with their subjects. See [`finding_subjects`] for the format.

use kperf_formats::{
    finding_subjects,
    report_names::{EVALUATED_THRESHOLD_DOCUMENT, PENDING_THRESHOLD_DOCUMENT},
};
use kperf_sdk::benchmark::{findings, run};

use crate::names::code;

/// The part with which the host looks for a pause of its process that explains a latency above a limit.
const PAUSE_PART: &str = "kperf-host.io/pause";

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

/// Reports that a threshold of the benchmark's own file has neither passed nor failed, so the run cannot pass.
pub fn report_unevaluated_threshold(subject: &str, message: &str) {
    set_next(subject);
    findings::warning(code::THRESHOLD_NOT_EVALUATED, message);
}

/// Returns `violation`, unless a pause of the host may have raised the latency above the limit. The threshold is then
/// reported as not evaluated. `latency_ns` is `None` if too many objects have no latency, which no pause explains.
pub fn confirm_violation(
    subject: &str,
    violation: String,
    latency_ns: Option<u64>,
    limit_ns: u64,
) -> Option<String> {
    let pause = latency_ns.and_then(|latency_ns| {
        let seconds = [latency_ns, limit_ns].map(|ns| (ns as f64 / 1e9).to_string());
        run::judge(PAUSE_PART, &seconds, None).ok()?.pop()
    });
    if pause.is_none() {
        return Some(violation);
    }
    let message = format!("{violation}, but a pause of kperf-host may have caused that");
    report_unevaluated_threshold(subject, &message);
    None
}

/// Explains why a threshold is not evaluated although all its objects have finished.
pub const UNTIMED_REASON: &str =
    "their watch events arrived together or late; lower the rate, or use an idle machine";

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
