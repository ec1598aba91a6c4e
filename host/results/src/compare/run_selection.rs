//! Selects the valid runs to compare, and explains why other runs are excluded.

use std::collections::BTreeMap;

use kperf_formats::report_names::FindingCode;
use kperf_report::{Finding, LoadGeneratorStatus, Report};

use super::{
    abbreviate_list,
    metric_extraction::{has_enough_lag_samples, has_success, loads, observations},
};
use crate::names::code;

/// Returns the runs that completed, had a successful request, and were not limited by the load generator. Runs with an
/// overloaded server are valid, because a comparison should detect the overload. Runs with send lag are valid, because
/// its bias is bounded.
pub(crate) fn valid(reports: &[Report]) -> Vec<&Report> {
    let is_valid = |report: &&Report| is_representative(report) && has_success(report);
    reports.iter().filter(is_valid).collect()
}

/// Returns the runs that are invalid only because they had no successful request.
pub(crate) fn without_success(reports: &[Report]) -> Vec<&Report> {
    let is_unsuccessful = |report: &&Report| is_representative(report) && !has_success(report);
    reports.iter().filter(is_unsuccessful).collect()
}

fn is_representative(report: &Report) -> bool {
    let has_errors = self_check_errors(report).next().is_some();
    let is_bounded =
        has_errors && self_check_errors(report).all(|error| has_known_effect(report, error));
    report.is_completed()
        && (report.load_generator_status() != Some(LoadGeneratorStatus::Saturated) || is_bounded)
}

/// Errors from the load generator's self-check. Other errors do not affect the metrics.
fn self_check_errors(report: &Report) -> impl Iterator<Item = &Finding> {
    report
        .findings
        .iter()
        .filter(|finding| finding.is_error() && finding.code.starts_with("self-check/"))
}

/// True if the report shows how much this error affected the metrics.
fn has_known_effect(report: &Report, error: &Finding) -> bool {
    let has = |check: &FindingCode| {
        let mut codes = report.findings.iter().map(|finding| finding.code.as_str());
        codes.any(|code| code == check)
    };
    match &FindingCode(&error.code) {
        code::SELF_CHECK_DROPPED | code::SELF_CHECK_NO_SUCCESS | code::SELF_CHECK_SEND_LAG => true,
        // A saturated core reads responses as late as it sends requests. The send lag therefore shows the effect,
        // provided that a client was free whenever a request was scheduled.
        code::SELF_CHECK_SHARD_CPU => {
            let masking_checks = [
                code::SELF_CHECK_CLOSED_LOOP,
                code::SELF_CHECK_CLIENTS_BUSY,
                code::SELF_CHECK_STREAM_WAIT,
                code::SELF_CHECK_DROPPED,
            ];
            let is_bounded =
                has_lag_bias(report) && loads(report).all(|(_, load)| has_enough_lag_samples(load));
            is_bounded && !masking_checks.into_iter().any(has)
        }
        _ => false,
    }
}

/// True if send lag may have biased a metric of the run.
pub(super) fn has_lag_bias(report: &Report) -> bool {
    observations(report)
        .iter()
        .any(|observation| observation.lag_bias > 0.0)
}

/// Returns one finding per reason for excluding runs.
pub(super) fn exclusion_findings(
    reports: &[Report],
    included: &[&Report],
    side: &str,
) -> Vec<Finding> {
    let mut reasons: BTreeMap<&str, (&str, Vec<String>)> = BTreeMap::new();
    for report in reports {
        if included.iter().all(|run| !std::ptr::eq(*run, report)) {
            let (code, text) = exclusion_reason(report);
            let (_, names) = reasons.entry(code).or_insert((text, Vec::new()));
            names.push(report.label("file").unwrap_or(&report.run_id).to_owned());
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
pub(crate) fn exclusion_reason(report: &Report) -> (&str, &str) {
    if !report.is_completed() {
        return ("ended", "the run did not complete");
    }
    match self_check_errors(report).find(|error| !has_known_effect(report, error)) {
        Some(error) => (&error.code, &error.message),
        None if !has_success(report) => ("no-success", "no request succeeded"),
        None if has_lag_bias(report) => (
            "late",
            "the send lag is large enough to distort the latencies; free a CPU core for each load generator thread, or lower the rate",
        ),
        None => ("invalid", "the load generator was saturated"),
    }
}

#[cfg(test)]
mod tests;
