//! The implicit criterion that the planned work was delivered. A run without that work is inconclusive, because its
//! measurements describe another test.
//!
//! A threshold of the user's replaces the criterion for the undelivered work that it counts.

use kperf_engine::phase_result::counter;
use kperf_report::{Check, Condition, ConditionKind, Facts, LoadGeneratorStatus, Phase, Report};
use run_result::rates::measured;

use super::{
    FailureLimit, Selector, Subject, ThresholdSpec, missing_samples::has_missed_its_load,
    stored_specs,
};
use crate::{descriptor::is_search, names::metric};

/// Records which undelivered work counts against the run.
pub fn record_undelivered_work(report: &mut Report, limit: FailureLimit) {
    if limit == FailureLimit::Off {
        // A step of a search passes although its requests have skipped a webhook, so the capacity would be too high.
        if report.facts.has(ConditionKind::WebhookFailedOpen) && !is_search(report) {
            report.facts.record(ConditionKind::FailOpenAccepted);
        }
    } else if report.is_completed() {
        let phases = measured::phases(&report.phases);
        for phase in Vec::from_iter(phases.filter(|phase| is_undelivered_load(phase, report))) {
            let mut facts = Facts::default();
            facts.record(ConditionKind::LoadNotDelivered);
            report.facts.merge(facts.attributed_to(Some(&phase.name)));
        }
    }
}

fn is_undelivered_load(phase: &Phase, report: &Report) -> bool {
    !phase.is_bulk() && (has_missed_its_load(phase) || has_missed_its_rate(&phase.name, report))
}

/// True if the load ended early or far behind its schedule. It dropped no requests, so no threshold counts the missing work.
fn has_missed_its_rate(phase: &str, report: &Report) -> bool {
    let facts = report.facts.for_phase(phase);
    facts.has_self_check(Check::RateMissed, LoadGeneratorStatus::Degraded)
}

/// Returns the first condition of undelivered work that counts against the run.
pub(crate) fn undelivered_work(report: &Report) -> Option<ConditionKind> {
    if has_skipped_webhook(report) && !report.facts.has(ConditionKind::FailOpenAccepted) {
        return Some(ConditionKind::WebhookFailedOpen);
    }
    undelivered_load(report).map(|_| ConditionKind::LoadNotDelivered)
}

/// Returns the condition of the first load whose undelivered work no threshold counts.
pub(crate) fn undelivered_load(report: &Report) -> Option<&Condition> {
    let specs = stored_specs(report);
    report.facts.conditions.iter().find(|condition| {
        let phase = condition.phase.as_deref();
        let is_counted = |spec| counts_dropped_requests(spec, phase);
        condition.kind == ConditionKind::LoadNotDelivered.as_str()
            && (!specs.iter().any(is_counted)
                || phase.is_some_and(|phase| has_missed_its_rate(phase, report)))
    })
}

/// True if a webhook failed open, and no threshold on the calls of all webhooks has passed.
pub(crate) fn has_skipped_webhook(report: &Report) -> bool {
    let mut passed = (report.thresholds.iter())
        .filter(|threshold| threshold.passed)
        .filter_map(|threshold| ThresholdSpec::parse(&threshold.expression).ok());
    report.facts.has(ConditionKind::WebhookFailedOpen)
        && !passed.any(|spec| counts_all(&spec, metric::SERVER_WEBHOOK_FAILED_OPEN.as_str()))
}

fn counts_dropped_requests(spec: &ThresholdSpec, phase: Option<&str>) -> bool {
    let counts_all_errors =
        spec.subject == Subject::Errors(Selector::default()) && spec.has_maximum();
    spec.load().is_none_or(|load| Some(load) == phase)
        && (counts_all_errors || counts_all(spec, counter::DROPPED))
}

/// True for an upper limit on this metric that selects no labels.
fn counts_all(spec: &ThresholdSpec, name: &str) -> bool {
    spec.is_on(name) && spec.has_maximum() && spec.required_labels().next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_with_its_own_rules_keeps_the_fact_of_a_skipped_webhook() {
        let kind = ConditionKind::WebhookFailedOpen;
        for (limit, expected) in [
            (FailureLimit::Off, None),
            (FailureLimit::LOADS.without_errors(), Some(kind)),
        ] {
            let mut report = Report::default();
            report.facts.record(kind);
            record_undelivered_work(&mut report, limit);
            assert!(report.facts.has(kind));
            assert_eq!(undelivered_work(&report), expected);
        }
    }
}
