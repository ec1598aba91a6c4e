//! Selects the valid runs to compare, and explains why other runs are excluded.

use std::collections::BTreeMap;

use kperf_report::{Finding, LoadGeneratorStatus, Report};

use super::{
    few,
    numbers::{has_success, is_telling, loads, numbers},
};

/// Finding code for excluded runs.
pub(super) const LEFT_OUT: &str = "compare/left-out";

/// Returns the runs that completed, had a successful request, and were not limited by the load generator. Runs with an
/// overloaded server are valid, because a comparison should detect the overload. Runs with send lag are valid, because
/// its bias is bounded.
pub(super) fn usable(reports: &[Report]) -> Vec<&Report> {
    let is_usable = |report: &&Report| is_about_server(report) && has_success(report);
    reports.iter().filter(is_usable).collect()
}

/// Returns the runs that are invalid only because they had no successful request.
pub(super) fn without_success(reports: &[Report]) -> Vec<&Report> {
    let is_without = |report: &&Report| is_about_server(report) && !has_success(report);
    reports.iter().filter(is_without).collect()
}

fn is_about_server(report: &Report) -> bool {
    let has_errors = errors(report).next().is_some();
    let is_known = has_errors && errors(report).all(|error| is_measured(report, error));
    report.is_completed()
        && (report.load_generator_status() != Some(LoadGeneratorStatus::Saturated) || is_known)
}

/// Errors from the load generator's self-check. Other errors do not affect the metrics.
fn errors(report: &Report) -> impl Iterator<Item = &Finding> {
    let findings = report.findings.iter();
    findings.filter(|one| one.is_error() && one.code.starts_with("self-check/"))
}

/// True if the report shows how much this error affected the metrics.
fn is_measured(report: &Report, error: &Finding) -> bool {
    let has = |check: &str| {
        let mut codes = report.findings.iter().map(|one| one.code.as_str());
        codes.any(|code| code.strip_prefix("self-check/") == Some(check))
    };
    match error.code.as_str() {
        "self-check/dropped" | "self-check/no-success" | "self-check/send-lag" => true,
        // A saturated core reads responses as late as it sends requests. The send lag therefore shows the effect,
        // provided that a client was free whenever a request was scheduled.
        "self-check/shard-cpu" => {
            let hiding = ["closed-loop", "clients-busy", "stream-wait", "dropped"];
            let is_known = is_late(report) && loads(report).all(|(_, load)| is_telling(load));
            is_known && !hiding.into_iter().any(has)
        }
        _ => false,
    }
}

/// True if send lag may have biased a metric of the run.
pub(super) fn is_late(report: &Report) -> bool {
    numbers(report).iter().any(|number| number.late > 0.0)
}

/// Returns one finding per reason for excluding runs.
pub(super) fn left_out(given: &[Report], kept: &[&Report], side: &str) -> Vec<Finding> {
    let mut reasons: BTreeMap<&str, (&str, Vec<String>)> = BTreeMap::new();
    for report in given {
        if kept.iter().all(|one| !std::ptr::eq(*one, report)) {
            let (code, why) = reason(report);
            let (_, names) = reasons.entry(code).or_insert((why, Vec::new()));
            names.push(report.label("file").unwrap_or(&report.run_id).to_owned());
        }
    }
    let reasons = reasons.into_values().map(|(why, names)| {
        let message = format!(
            "excluded {} of {} {side} ({}): {why}",
            names.len(),
            kperf_text::count(given.len(), "run"),
            few(names)
        );
        Finding::warning(LEFT_OUT, message)
    });
    reasons.collect()
}

/// The reason for excluding a run, as a code and as text.
fn reason(report: &Report) -> (&str, &str) {
    if !report.is_completed() {
        return ("ended", "the run did not complete");
    }
    match errors(report).find(|error| !is_measured(report, error)) {
        Some(found) => (&found.code, &found.message),
        None if !has_success(report) => ("no-success", "no request succeeded"),
        None if is_late(report) => (
            "late",
            "the send lag is large enough to change the result; free a CPU core for each thread, or lower the rate",
        ),
        None => ("invalid", "the load generator was saturated"),
    }
}

#[cfg(test)]
mod tests;
