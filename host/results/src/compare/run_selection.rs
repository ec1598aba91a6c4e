//! Selects the valid runs to compare, and explains why other runs are excluded.

use std::collections::BTreeMap;

use kperf_report::{
    Check, ConditionKind, CriterionStatus, Finding, LoadGeneratorStatus, Outcome, Report, SelfCheck,
};
use run_result::{ThresholdRow, ThresholdStatus};

use super::{
    abbreviate_list,
    effect::MATERIAL_ERROR_INCREASE,
    list_if_any,
    metric_extraction::{has_success, incomplete_share, is_capacity, observations},
    samples::LAG_REMEDY,
};
use crate::{
    descriptor::has_disruption, estimate::GeneratorEffect, names::code,
    threshold::has_skipped_webhook,
};

/// Returns the runs that completed, had a successful request, skipped no webhook, and were not limited by the load
/// generator. Runs with an overloaded server are valid, because a comparison should detect the overload. Runs with send
/// lag are valid, because its bias is bounded.
pub(crate) fn valid(reports: &[Report]) -> Vec<&Report> {
    let is_valid = |report: &&Report| is_representative(report) && has_success(report);
    reports.iter().filter(is_valid).collect()
}

/// Returns the runs that are invalid only because they had no successful request.
pub(crate) fn without_success(reports: &[Report]) -> Vec<&Report> {
    let is_unsuccessful = |report: &&Report| is_representative(report) && !has_success(report);
    reports.iter().filter(is_unsuccessful).collect()
}

/// True if the server may have prevented the run from completing. The remaining runs would then be the better ones.
pub(crate) fn has_ended_early(report: &Report) -> bool {
    let causes = [
        ConditionKind::ServerUnreachable,
        ConditionKind::Aborted,
        ConditionKind::TimedOut,
        ConditionKind::PluginTimedOut,
    ];
    report.answer.outcome() == Some(Outcome::Unreachable)
        || !report.is_completed() && causes.into_iter().any(|cause| report.facts.has(cause))
}

/// True if a benchmark has failed, unless it has merely exceeded a threshold of its own file: the rows compare those values.
pub(super) fn has_failed_with_incomplete_work(report: &Report) -> bool {
    // `None`, for a run that is no benchmark, is ordered before `Passed`.
    if report.facts.benchmark_result() <= Some(CriterionStatus::Passed) {
        return false;
    }
    let has_failed_bulk = report
        .phases
        .iter()
        .any(|phase| phase.is_bulk() && phase.overall.failed > 0);
    // A row without a stored threshold is one that the benchmark has evaluated itself.
    let has_failed_threshold = ThresholdRow::from_report(report)
        .iter()
        .any(|row| row.threshold.is_none() && row.status == ThresholdStatus::Failed);
    // An inconclusive benchmark, such as a search whose steps have all passed, has no such failure.
    let has_other_failure =
        report.answer.outcome() == Some(Outcome::Failed) && !has_failed_threshold;
    has_failed_bulk || incomplete_share(report) > 0.0 || has_other_failure
}

/// The indices of the failed runs that left a material share of their work unfinished, provided that two other runs
/// remain. Their values describe only a part of the work, and their variance would hide a regression in the other runs.
pub(super) fn unfinished(runs: &[&Report]) -> Vec<usize> {
    let is_unfinished = |run: &Report| {
        has_failed_with_incomplete_work(run) && incomplete_share(run) > MATERIAL_ERROR_INCREASE
    };
    let indices = Vec::from_iter((0..runs.len()).filter(|run| is_unfinished(runs[*run])));
    match runs.len() - indices.len() {
        0 | 1 => Vec::new(),
        _ => indices,
    }
}

pub(super) fn unfinished_finding(runs: &[&Report], skipped: &[usize]) -> Option<Finding> {
    let names = list_if_any(skipped.iter().map(|run| run_name(runs[*run])))?;
    let message = format!("runs with unfinished work count only in the error ratios: {names}");
    Some(Finding::warning(code::COMPARE_LEFT_OUT, message))
}

/// True if the metrics describe the server. A saturated load generator is acceptable if its effect on them is bounded.
fn is_representative(report: &Report) -> bool {
    let has_errors = self_check_errors(report).next().is_some();
    let is_bounded =
        has_errors && self_check_errors(report).all(|error| has_known_effect(report, error));
    report.is_completed()
        && !is_incomplete(report)
        && !has_webhook_bias(report)
        && (report.load_generator_status() != Some(LoadGeneratorStatus::Saturated) || is_bounded)
}

/// Writes that skip a webhook look faster. In an incident, the skipped calls are part of the measured impact.
fn has_webhook_bias(report: &Report) -> bool {
    has_skipped_webhook(report) && !has_disruption(report)
}

/// A run that lacks the report of a runner, for example, may have had only a part of the load.
fn is_incomplete(report: &Report) -> bool {
    report.answer.outcome() == Some(Outcome::Incomplete)
}

/// The self-checks that have saturated the load generator.
fn self_check_errors(report: &Report) -> impl Iterator<Item = &SelfCheck> {
    report.facts.checks_with(LoadGeneratorStatus::Saturated)
}

/// True if the report shows how much this error affected the metrics.
fn has_known_effect(report: &Report, error: &SelfCheck) -> bool {
    match error.check() {
        Some(Check::Dropped | Check::NoSuccess | Check::SendLag) => true,
        Some(Check::ShardCpu) => {
            GeneratorEffect::of(report).is_some_and(|effect| effect.is_load_delivered())
        }
        _ => false,
    }
}

fn describe_self_check(report: &Report, error: &SelfCheck) -> String {
    let code = format!("self-check/{}", error.check);
    let mut errors = report.findings.iter().filter(|finding| finding.is_error());
    let finding = errors.find(|finding| finding.code == code);
    finding.map_or(code.clone(), |finding| finding.message.clone())
}

/// True if send lag may have biased a metric of the run.
pub(super) fn has_lag_bias(report: &Report) -> bool {
    observations(report, &[]).iter().any(|observation| {
        !is_capacity(&observation.name) && observation.sample(report).is_blocking
    })
}

/// Returns a finding that names the metrics from which runs with send lag were excluded, if there are any.
pub(super) fn lag_finding(metrics: impl Iterator<Item = String>) -> Option<Finding> {
    let metrics = list_if_any(metrics)?;
    let message = format!("excluded the runs with send lag from {metrics}; {LAG_REMEDY}");
    Some(Finding::warning(code::COMPARE_LEFT_OUT, message))
}

pub(super) fn run_name(report: &Report) -> String {
    report.label("file").unwrap_or(&report.run_id).to_owned()
}

/// Returns one finding per reason for excluding runs.
pub(super) fn exclusion_findings(
    reports: &[Report],
    included: &[&Report],
    side: &str,
) -> Vec<Finding> {
    let mut reasons: BTreeMap<&str, (String, Vec<String>)> = BTreeMap::new();
    for report in reports {
        if included.iter().all(|run| !std::ptr::eq(*run, report)) {
            let (code, text) = exclusion_reason(report);
            let (_, names) = reasons.entry(code).or_insert((text, Vec::new()));
            names.push(run_name(report));
        }
    }
    let reasons = reasons.into_values().map(|(text, names)| {
        let message = format!(
            "excluded {} of {} {side} ({}): {text}",
            names.len(),
            kperf_text::count(reports.len(), "run"),
            abbreviate_list(names)
        );
        Finding::warning(code::COMPARE_LEFT_OUT, message)
    });
    reasons.collect()
}

/// The reason for excluding a run, as a code and as text.
pub(crate) fn exclusion_reason(report: &Report) -> (&str, String) {
    if !report.is_completed() {
        return ("ended", "the run did not complete".to_owned());
    }
    if is_incomplete(report) {
        return ("incomplete", report.answer.message.clone());
    }
    if has_webhook_bias(report) {
        return ("webhook", "an admission webhook failed open".to_owned());
    }
    match self_check_errors(report).find(|error| !has_known_effect(report, error)) {
        Some(error) => (&error.check, describe_self_check(report, error)),
        None if !has_success(report) => ("no-success", "no request succeeded".to_owned()),
        None if has_lag_bias(report) => (
            "late",
            format!("the send lag is large enough to distort the latencies; {LAG_REMEDY}"),
        ),
        None => ("invalid", "the load generator was saturated".to_owned()),
    }
}

#[cfg(test)]
mod tests;
