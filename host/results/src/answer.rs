//! Determines the overall result of a run. The exit code, the terminal summary and all exporters use this result.
//!
//! A threshold that cannot be evaluated never passes: it makes the result inconclusive.

use kperf_load::result::counter;
use kperf_report::{Answer, EndState, LoadGeneratorStatus, Outcome, Report, Threshold};

use crate::{
    measured::{AWAY, FAILED, MANY_FAILED},
    threshold::ThresholdSpec,
};

/// Facts that affect the result but are not in the report.
#[derive(Clone, Debug, Default)]
pub struct Circumstances {
    /// Set if data is missing because a server was unreachable: a message that names the server.
    pub unreachable: Option<String>,
    /// True if the report was merged from finished runs. The merged request counts do not show whether a single run had
    /// no successful request, so `no_success` is used instead, which comes from the stored results of the runs.
    pub is_sum: bool,
    /// Set if one of the merged runs had no successful request: a message that names the run.
    pub unsuccessful: Option<String>,
    /// Set if runners or other parts of the run are missing: a message that describes them.
    pub missing: Option<String>,
    /// True if objects of the run could not be deleted.
    pub is_left_behind: bool,
}

/// Determines the result and writes it into the report. The thresholds must already be evaluated.
pub fn give(report: &mut Report, circumstances: &Circumstances) -> Outcome {
    if is_generator_limit(report) {
        let mut thresholds = std::mem::take(&mut report.thresholds);
        for threshold in &mut thresholds {
            if threshold.reason.is_empty() && depends_on_generator(threshold, report) {
                threshold.passed = false;
                threshold.reason = GENERATOR_LIMIT.to_owned();
            }
        }
        report.thresholds = thresholds;
    }
    let (outcome, message) = decide(report, circumstances);
    report.answer = Answer::new(outcome, message);
    outcome
}

const GENERATOR_LIMIT: &str = "the load generator was saturated";

/// True if the load generator was the bottleneck, so that the metrics do not describe the server.
fn is_generator_limit(report: &Report) -> bool {
    report.load_generator_status() == Some(LoadGeneratorStatus::Saturated)
        && !report.is_server_behind()
}

/// True if a saturated load generator may have changed the result of the threshold.
fn depends_on_generator(threshold: &Threshold, report: &Report) -> bool {
    ThresholdSpec::parse(&threshold.expression)
        .is_ok_and(|spec| spec.is_of_loads() && !spec.fails_on_server_errors(report))
}

/// Message of the first finding with this code.
fn said(report: &Report, code: &str) -> Option<String> {
    let mut findings = report.findings.iter();
    let found = findings.find(|one| one.code == code)?;
    Some(found.message.clone())
}

fn decide(report: &Report, circumstances: &Circumstances) -> (Outcome, String) {
    let away = said(report, AWAY).filter(|_| !report.is_completed());
    let is_failed = report
        .phases
        .iter()
        .any(|phase| phase.end_state() == Some(EndState::Failed));
    // A benchmark also fails if the server becomes unreachable. Report the server as the cause.
    if let Some(away) = away
        .clone()
        .filter(|_| report.end_state() == Some(EndState::Failed) && !is_failed)
    {
        return (Outcome::Unreachable, away);
    }
    if report.end_state() == Some(EndState::Failed) {
        let mut findings = report.findings.iter();
        let cause = findings.find(|one| one.is_error() && one.code.starts_with(FAILED));
        let cause = cause.map_or_else(String::new, |cause| format!(": {}", cause.message));
        return (
            Outcome::Error,
            format!("the run ended early with an error{cause}"),
        );
    }
    if let Some(unreachable) = &circumstances.unreachable {
        return (Outcome::Unreachable, unreachable.clone());
    }
    if let Some(missing) = &circumstances.missing {
        return (Outcome::Incomplete, missing.clone());
    }
    if let Some(away) = away {
        return (Outcome::Unreachable, away);
    }
    if report.end_state() == Some(EndState::Interrupted) {
        let cause = said(report, TIMED_OUT);
        return (
            Outcome::Interrupted,
            cause.unwrap_or_else(|| "the run was interrupted".to_owned()),
        );
    }
    let unsuccessful = if circumstances.is_sum {
        let message = circumstances.unsuccessful.clone();
        message.map(|message| (Outcome::Inconclusive, message))
    } else {
        without_success(report)
    };
    if let Some((Outcome::Unreachable, message)) = unsuccessful {
        return (Outcome::Unreachable, message);
    }
    if circumstances.is_left_behind {
        return (
            Outcome::Leftovers,
            "cleanup failed: the run has leftover objects".to_owned(),
        );
    }
    if let Some(message) = said(report, "benchmark/failed") {
        return (Outcome::Failed, message);
    }
    unsuccessful
        .or_else(|| of_limits(&report.thresholds))
        .or_else(|| Some((Outcome::Passed, said(report, "benchmark/passed")?)))
        .or_else(|| kept(&report.thresholds))
        .unwrap_or_else(|| (Outcome::Completed, noticed(report)))
}

/// Finding code for a load that exceeded `--timeout`.
pub const TIMED_OUT: &str = "run/timeout";

/// The result of a run in which no request succeeded. `None` if any request succeeded, or if none was scheduled.
pub(crate) fn without_success(report: &Report) -> Option<(Outcome, String)> {
    let (mut due, mut answered, mut refused) = (0, 0, 0);
    for phase in report.phases.iter().filter(|one| !one.is_bulk()) {
        if phase.overall.succeeded > 0 {
            return None;
        }
        due += phase.overall.sent + phase.counter(counter::DROPPED);
        let errors = phase.overall.errors.iter();
        for (class, count) in errors.filter(|(class, _)| class.starts_with("http/")) {
            answered += count;
            refused += if class == "http/401" { *count } else { 0 };
        }
    }
    if due == 0 {
        return None;
    }
    if refused > 0 && refused == answered {
        let message = "the server rejected the credentials: every response was HTTP 401";
        return Some((Outcome::Unreachable, message.to_owned()));
    }
    let errors = report.overall.errors.iter();
    let most = errors.max_by_key(|(_, count)| **count);
    let most = most.map_or_else(String::new, |(class, count)| {
        let class = class
            .strip_prefix("http/")
            .map_or_else(|| class.clone(), |status| format!("HTTP {status}"));
        format!("; {count} failed with {class}")
    });
    Some((
        Outcome::Inconclusive,
        format!("no request succeeded ({due} scheduled){most}"),
    ))
}

/// The result if any threshold failed or was not evaluated; otherwise `None`.
fn of_limits(limits: &[Threshold]) -> Option<(Outcome, String)> {
    let open = |limit: &&Threshold| limit.measured.is_none() || limit.reason == GENERATOR_LIMIT;
    let (unknown, missed): (Vec<_>, Vec<_>) =
        limits.iter().filter(|limit| !limit.passed).partition(open);
    let all = limits.len();
    match (missed.as_slice(), unknown.as_slice()) {
        ([], []) => None,
        ([one], _) => Some((
            Outcome::Failed,
            format!("threshold `{}` failed", one.expression),
        )),
        ([], [one, ..]) => {
            let why = match &*one.reason {
                "" => "no samples",
                reason => reason,
            };
            Some((
                Outcome::Inconclusive,
                format!("threshold `{}` not evaluated: {why}", one.expression),
            ))
        }
        (missed, _) => Some((
            Outcome::Failed,
            format!("{} of {all} thresholds failed", missed.len()),
        )),
    }
}

fn kept(limits: &[Threshold]) -> Option<(Outcome, String)> {
    let message = match limits {
        [] => return None,
        [one] => format!("threshold `{}` passed", one.expression),
        all => format!("all {} thresholds passed", all.len()),
    };
    Some((Outcome::Passed, message))
}

/// A caveat for the result of a run without thresholds; empty if there is none.
fn noticed(report: &Report) -> String {
    let overall = &report.overall;
    let failed = overall.failed as f64 / overall.sent.max(1) as f64;
    if is_generator_limit(report) {
        "the load generator was saturated, so the metrics do not describe the server".to_owned()
    } else if let Some(unsuccessful) = said(report, "self-check/no-success") {
        unsuccessful
    } else if report.load_generator_status() == Some(LoadGeneratorStatus::Saturated) {
        let answered = overall.succeeded as f64 / (report.length_ns as f64 / 1e9).max(1e-9);
        format!(
            "the server did not keep up with the target rate: throughput was {answered:.0} req/s"
        )
    } else if failed >= MANY_FAILED {
        format!("{:.1} % of the requests failed", failed * 100.0)
    } else {
        String::new()
    }
}

#[cfg(test)]
mod tests;
