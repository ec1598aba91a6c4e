//! The implicit criterion that the planned work was delivered. A run without that work is inconclusive, because its
//! measurements describe another test.
//!
//! A threshold of the user's that counts the undelivered work replaces the criterion.

use kperf_engine::phase_result::counter;
use kperf_report::{ConditionKind, Phase, Report};
use run_result::rates::measured;

use super::{
    FailureLimit, Subject, ThresholdSpec, missing_samples::has_missed_its_load, stored_specs,
};
use crate::{descriptor::is_search, names::metric};

/// Records which undelivered work counts against the run. A run without the limit on failures overloads the server on purpose,
/// or has its own rules.
pub fn record_undelivered_work(report: &mut Report, limit: FailureLimit) {
    if limit != FailureLimit::Off {
        if report.is_completed() && measured::phases(&report.phases).any(is_undelivered_load) {
            report.facts.record(ConditionKind::LoadNotDelivered);
        }
    } else if !is_search(report) {
        // A step of a search passes although its requests have skipped a webhook, so the capacity would be too high.
        report.facts.remove(ConditionKind::WebhookFailedOpen);
    }
}

fn is_undelivered_load(phase: &Phase) -> bool {
    !phase.is_bulk() && has_missed_its_load(phase)
}

/// Returns the first condition of undelivered work that no threshold of the user's counts.
pub(crate) fn undelivered_work(report: &Report) -> Option<ConditionKind> {
    let specs = stored_specs(report);
    let holds = |kind, is_counted_by: fn(&ThresholdSpec) -> bool| {
        (report.facts.has(kind) && !specs.iter().any(is_counted_by)).then_some(kind)
    };
    holds(ConditionKind::LoadNotDelivered, counts_dropped_requests)
        .or_else(|| holds(ConditionKind::WebhookFailedOpen, counts_skipped_webhooks))
}

fn counts_dropped_requests(spec: &ThresholdSpec) -> bool {
    spec.is_on(counter::DROPPED)
        || spec.load().is_none()
            && matches!(&spec.subject, Subject::Errors(selector) if selector.labels.is_empty())
}

fn counts_skipped_webhooks(spec: &ThresholdSpec) -> bool {
    spec.is_on(metric::SERVER_WEBHOOK_FAILED_OPEN)
}
