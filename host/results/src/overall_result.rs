//! Determines the overall result of a run. The exit code, the terminal summary and all exporters use this result.
//!
//! A threshold that cannot be evaluated never passes: it makes the result inconclusive.

use kperf_engine::{phase_result::counter, request::redaction::redact_output};
use kperf_formats::report_names::FindingCode;
use kperf_report::{
    Answer, ConditionKind, CriterionStatus, Document, EndState, Finding, LoadGeneratorStatus,
    Outcome, Report, Threshold, labels,
};
use run_result::{THRESHOLD_CODE_DOCUMENT, ThresholdStatus, is_comparison, rates::Rates};

use crate::{
    descriptor::is_search,
    local_processes::has_exited_program,
    names::{code, metric},
    report_builder::PLUGIN_FAILURE_PREFIX,
    threshold::{self, ThresholdSpec},
    workflow_results,
};

/// Error ratio from which the result of a run without thresholds mentions the errors.
const HIGH_ERROR_RATIO: f64 = 0.01;

/// Facts that affect the result but are not in the report.
#[derive(Clone, Debug, Default)]
pub struct ConclusionInputs {
    /// Set if data is missing because a server was unreachable: a message that names the server.
    pub unreachable: Option<String>,
    /// True if the report was merged from finished runs. The merged request counts do not show whether a single run had
    /// no successful request, so `no_success` is used instead, which comes from the stored results of the runs.
    pub is_merged: bool,
    /// Set if one of the merged runs had no successful request, or a workflow without a success: a message that names the run.
    pub no_success: Option<String>,
    /// Set if runners or other parts of the run are missing: a message that describes them.
    pub missing: Option<String>,
    /// True if one of the merged runs was recorded as interrupted. The timeout of another run does not explain that.
    pub has_interrupted_run: bool,
    /// True if objects of the run could not be deleted.
    pub has_leftovers: bool,
}

/// Determines the result and writes it into the report. The thresholds must already be evaluated.
pub fn conclude(report: &mut Report, inputs: &ConclusionInputs) -> Outcome {
    // Every report passes through here, and the result may quote a finding.
    for finding in &mut report.findings {
        finding.message = redact_output(&finding.message);
    }
    for threshold in &mut report.facts.benchmark_thresholds {
        threshold.message = redact_output(&threshold.message);
    }
    add_threshold_code_documents(report);
    let (outcome, message) = determine_outcome(report, inputs);
    report.answer = Answer::new(outcome, redact_output(&message));
    outcome
}

/// Repeats the causes of the thresholds, which must be final, in the documents that programs may read instead.
fn add_threshold_code_documents(report: &mut Report) {
    report
        .documents
        .retain(|document| document.name != THRESHOLD_CODE_DOCUMENT);
    let thresholds = report.thresholds.iter().enumerate();
    report
        .documents
        .extend(thresholds.filter_map(|(index, threshold)| {
            Some(Document {
                name: THRESHOLD_CODE_DOCUMENT.to_owned(),
                labels: labels([("index", index.to_string())]),
                text: threshold.cause.clone()?,
            })
        }));
}

/// True if the thresholds determined the result of a concluded report, so that its message only summarises them.
pub fn is_decided_by_thresholds(report: &Report) -> bool {
    // The message of a comparison describes the changes.
    if report.thresholds.is_empty() || is_comparison(report) {
        return false;
    }
    let threshold_outcome =
        threshold_failure(report).map_or(Outcome::Passed, |(outcome, _)| outcome);
    let benchmark = report.facts.benchmark_result();
    let has_unmet_benchmark = benchmark > Some(CriterionStatus::Passed);
    let has_other_cause = match threshold_outcome {
        Outcome::Passed => benchmark == Some(CriterionStatus::Passed),
        Outcome::Failed => has_unmet_benchmark,
        // Only the message of a merged report shows whether one of its runs had no successful request.
        _ => {
            has_unmet_benchmark
                || !report.is_completed()
                || report.metric(metric::RUNNERS).is_some()
                || no_success_outcome(report).is_some()
        }
    };
    report.answer.outcome() == Some(threshold_outcome) && !has_other_cause
}

/// Returns a threshold that did not pass although the stored result is a success. No release writes such a report.
pub fn contradicting_threshold(report: &Report) -> Option<&Threshold> {
    let is_success = matches!(
        report.answer.outcome(),
        Some(Outcome::Passed | Outcome::Completed)
    );
    let mut thresholds = report.thresholds.iter();
    thresholds.find(|threshold| is_success && !threshold.passed)
}

/// True if the message of the result quotes the finding as its cause. The code alone does not show this, because a run
/// may have several such findings and the message quotes at most one.
pub(crate) fn is_quoted_cause(finding: &Finding, report: &Report) -> bool {
    let is_possible_cause = finding.code.starts_with(PLUGIN_FAILURE_PREFIX)
        || matches!(
            &FindingCode(&finding.code),
            code::TARGET_AWAY
                | code::LOAD_WATCHES_NOT_HELD
                | code::SERVER_WEBHOOK_FAILED_OPEN
                | code::CHECK_DENIED
                | code::RUN_TIMEOUT
                | code::SELF_CHECK_NO_SUCCESS
                | code::SELF_CHECK_DROPPED
                | code::SELF_CHECK_RATE_MISSED
                | code::SELF_CHECK_CLIENTS_BUSY
                | code::TARGET_BACKLOG
        );
    is_possible_cause && report.answer.message.ends_with(&finding.message)
}

/// True if the load generator, and not the server, was the bottleneck.
fn is_generator_bottleneck(report: &Report) -> bool {
    report.load_generator_status() == Some(LoadGeneratorStatus::Saturated)
        && !report.is_server_behind()
}

/// Message of the first finding with this code.
fn finding_message(report: &Report, code: &str) -> Option<String> {
    let mut findings = report.findings.iter();
    let finding = findings.find(|finding| finding.code == code)?;
    Some(finding.message.clone())
}

/// Describes a condition if it held. The fact decides; the finding with `code` only provides the text.
fn describe_condition(report: &Report, kind: ConditionKind, code: &str) -> Option<String> {
    let errors = report.findings.iter().filter(|finding| finding.is_error());
    let mut messages = errors
        .filter(|finding| finding.code == code)
        .map(|finding| finding.message.clone());
    (report.facts.has(kind)).then(|| messages.next().unwrap_or_else(|| kind.to_string()))
}

/// Returns `outcome` with the description of the condition, if the condition held.
fn condition_outcome(
    report: &Report,
    kind: ConditionKind,
    code: &str,
    outcome: Outcome,
) -> Option<(Outcome, String)> {
    Some((outcome, describe_condition(report, kind, code)?))
}

/// The benchmark's own result, with its message.
fn benchmark_outcome(report: &Report) -> Option<(Outcome, String)> {
    let result = report.facts.benchmark_result()?;
    let (outcome, code) = match result {
        CriterionStatus::Passed => (Outcome::Passed, code::BENCHMARK_PASSED),
        CriterionStatus::Failed => (Outcome::Failed, code::BENCHMARK_FAILED),
        _ => (Outcome::Inconclusive, code::BENCHMARK_FAILED),
    };
    let message =
        finding_message(report, code).unwrap_or_else(|| format!("benchmark result: {result}"));
    Some((outcome, message))
}

/// The order of the checks is their precedence: errors, missing parts and interruptions come first, then leftover objects,
/// the benchmark's result, and the thresholds.
fn determine_outcome(report: &Report, inputs: &ConclusionInputs) -> (Outcome, String) {
    let server_lost =
        describe_condition(report, ConditionKind::ServerUnreachable, code::TARGET_AWAY)
            .filter(|_| !report.is_completed());
    // After the exit of a started program, an error of the workload is only a consequence.
    let has_outer_cause = has_exited_program(report) && inputs.missing.is_some();
    if report.end_state() == Some(EndState::Failed) && !has_outer_cause {
        return failed_run_outcome(report, server_lost);
    }
    if let Some(unreachable) = &inputs.unreachable {
        return (Outcome::Unreachable, unreachable.clone());
    }
    if let Some(missing) = &inputs.missing {
        return (Outcome::Incomplete, missing.clone());
    }
    if let Some(server_lost) = server_lost {
        return (Outcome::Unreachable, server_lost);
    }
    let unmet = threshold_failure(report);
    // An abort by a threshold has the outcome of the thresholds. It is described only if one of them has failed in the end.
    let abort = describe_condition(report, ConditionKind::Aborted, code::THRESHOLD_ABORTED)
        .and_then(|message| match unmet {
            Some((Outcome::Failed, _)) => Some((Outcome::Failed, message)),
            _ => unmet.clone(),
        });
    let cut_short = describe_cut_short(report).filter(|_| !inputs.has_interrupted_run);
    if report.end_state() == Some(EndState::Interrupted) && abort.is_none() && cut_short.is_none() {
        return (Outcome::Interrupted, "the run was interrupted".to_owned());
    }
    let no_success = if inputs.is_merged {
        let message = inputs.no_success.clone();
        message.map(|message| (Outcome::Inconclusive, message))
    } else {
        no_success_outcome(report)
    };
    if let Some((Outcome::Unreachable, message)) = no_success {
        return (Outcome::Unreachable, message);
    }
    if inputs.has_leftovers {
        return (
            Outcome::Leftovers,
            "cleanup failed: the run has leftover objects".to_owned(),
        );
    }
    // A failed threshold is a definite result, whatever else is unknown.
    let has_failed = matches!(unmet, Some((Outcome::Failed, _)));
    let benchmark = benchmark_outcome(report);
    match (benchmark.clone(), &unmet) {
        (None | Some((Outcome::Passed, _)), _) => {}
        (Some((Outcome::Inconclusive, message)), Some((Outcome::Failed, failure))) => {
            return (Outcome::Failed, format!("{failure}; {message}"));
        }
        (Some(not_passed), _) => return not_passed,
    }
    abort
        .or_else(|| load_failure(report))
        .or(cut_short.filter(|_| !has_failed))
        .or_else(|| {
            condition_outcome(
                report,
                ConditionKind::AllDenied,
                code::CHECK_DENIED,
                Outcome::Inconclusive,
            )
        })
        .or(no_success.filter(|_| !has_failed))
        .or(unmet)
        .or_else(|| unfinished_workflow(report))
        .or_else(|| watches_not_held(report))
        .or_else(|| omitted_measurements(report))
        .or_else(|| undelivered_work(report))
        .or(benchmark)
        .or_else(|| threshold_success(&report.thresholds))
        .unwrap_or_else(|| (Outcome::Completed, caveat(report)))
}

/// The result of a run that ended with an error. `server_lost` is set if the server became unreachable.
fn failed_run_outcome(report: &Report, server_lost: Option<String>) -> (Outcome, String) {
    let has_failed_phase = report
        .phases
        .iter()
        .any(|phase| phase.end_state() == Some(EndState::Failed));
    // A benchmark also fails if the server becomes unreachable. Report the server as the cause.
    if let Some(server_lost) = server_lost.filter(|_| !has_failed_phase) {
        return (Outcome::Unreachable, server_lost);
    }
    let cause = plugin_failure_suffix(report);
    let facts = &report.facts;
    if facts.has(ConditionKind::AccessDenied) && !facts.has(ConditionKind::PluginCrashed) {
        let message = format!("the server denied a request{cause}");
        return (Outcome::Unreachable, message);
    }
    (
        Outcome::Error,
        format!("the run ended early with an error{cause}"),
    )
}

/// The result if `--timeout` or an abort, and not a signal, has ended the work early.
fn describe_cut_short(report: &Report) -> Option<(Outcome, String)> {
    let facts = &report.facts;
    let is_cut_short = report.end_state() == Some(EndState::Interrupted)
        && (facts.has(ConditionKind::TimedOut) || facts.has(ConditionKind::Aborted));
    is_cut_short.then(|| {
        let message = finding_message(report, code::RUN_TIMEOUT);
        let message = message.unwrap_or_else(|| "the run was cut short".to_owned());
        (Outcome::Inconclusive, message)
    })
}

fn plugin_failure_suffix(report: &Report) -> String {
    report
        .findings
        .iter()
        .find(|finding| finding.is_error() && finding.code.starts_with(PLUGIN_FAILURE_PREFIX))
        .map_or_else(String::new, |cause| format!(": {}", cause.message))
}

/// The result if a load of a benchmark did not run as planned, whether or not the benchmark noticed.
fn load_failure(report: &Report) -> Option<(Outcome, String)> {
    report
        .phases
        .iter()
        .find(|phase| !phase.is_bulk() && phase.end_state() == Some(EndState::Failed))
        .map(|phase| {
            let cause = plugin_failure_suffix(report);
            (
                Outcome::Error,
                format!("load `{}` failed{cause}", phase.name),
            )
        })
        .or_else(|| {
            condition_outcome(
                report,
                ConditionKind::ServerUnreachable,
                code::TARGET_AWAY,
                Outcome::Unreachable,
            )
        })
        .or_else(|| {
            condition_outcome(
                report,
                ConditionKind::MissingRunners,
                code::LOAD_RUNNERS,
                Outcome::Incomplete,
            )
        })
}

/// The result if a load did not hold all its watches. A benchmark may have accepted the load nevertheless.
fn watches_not_held(report: &Report) -> Option<(Outcome, String)> {
    condition_outcome(
        report,
        ConditionKind::WatchesNotHeld,
        code::LOAD_WATCHES_NOT_HELD,
        Outcome::Inconclusive,
    )
}

/// The result if a load was not delivered, or if its writes skipped an admission webhook.
fn undelivered_work(report: &Report) -> Option<(Outcome, String)> {
    let kind = threshold::undelivered_work(report)?;
    let message = match kind {
        ConditionKind::WebhookFailedOpen => {
            finding_message(report, code::SERVER_WEBHOOK_FAILED_OPEN)
        }
        _ => describe_undelivered_load(report),
    };
    Some((
        Outcome::Inconclusive,
        message.unwrap_or_else(|| kind.to_string()),
    ))
}

/// In a run with several loads, the message of a finding starts with the name of its load.
fn describe_undelivered_load(report: &Report) -> Option<String> {
    let prefix = match &threshold::undelivered_load(report)?.phase {
        Some(name) if report.phases.len() > 1 => format!("{name}: "),
        _ => String::new(),
    };
    let finding = report.findings.iter().find(|finding| {
        let code = &FindingCode(&finding.code);
        matches!(
            code,
            code::SELF_CHECK_DROPPED | code::SELF_CHECK_RATE_MISSED
        ) && finding.message.starts_with(&prefix)
    });
    finding
        .map(|finding| finding.message.clone())
        .or_else(|| finding_message(report, code::SELF_CHECK_DROPPED))
}

/// True if the run lacks work that its values do not account for. Values do account for dropped requests and unfinished
/// iterations, which count as slow, and a search without a result has bounds.
pub(crate) fn has_unaccounted_work(report: &Report) -> bool {
    let facts = &report.facts;
    facts.benchmark_result() == Some(CriterionStatus::Inconclusive) && !is_search(report)
        || facts.has(ConditionKind::AllDenied)
        || facts.has(ConditionKind::WatchesNotHeld)
}

/// The result if the report lacks measurements to which its thresholds may apply.
fn omitted_measurements(report: &Report) -> Option<(Outcome, String)> {
    let message =
        "thresholds cannot pass, because some measurements exceeded the size limits of the report";
    (report.facts.has(ConditionKind::MeasurementsOmitted) && !report.thresholds.is_empty())
        .then(|| (Outcome::Inconclusive, message.to_owned()))
}

/// The result if a workflow has unfinished iterations that count against no threshold.
pub(crate) fn unfinished_workflow(report: &Report) -> Option<(Outcome, String)> {
    let specs = threshold::stored_specs(report);
    // A benchmark may overload the server on purpose, and `--drain` requests that iterations are cut short.
    let is_intended = report.facts.benchmark_result() == Some(CriterionStatus::Passed)
        || report.thresholds.is_empty()
            && report
                .phases
                .iter()
                .all(|phase| phase.settings.contains_key("drain"));
    let workflow = workflow_results::in_completed_phases(&report.phases)
        .into_iter()
        .find(|workflow| {
            let counts_all = |spec: &ThresholdSpec| {
                spec.counts_unfinished(workflow)
                    && workflow_results::in_completed_phases(&spec.scope(report).phases)
                        .iter()
                        .any(|own| {
                            own.name == workflow.name && own.unfinished() == workflow.unfinished()
                        })
            };
            let is_accepted = is_intended || specs.iter().any(counts_all);
            workflow.unfinished() > 0 && (workflow.succeeded == 0 || !is_accepted)
        })?;
    let message = format!(
        "workflow `{}` did not finish {} of {} iterations",
        workflow.name,
        workflow.unfinished(),
        workflow.started
    );
    Some((Outcome::Inconclusive, message))
}

/// The result of a run in which no request succeeded, or no iteration of one of its workflows.
pub(crate) fn no_success_outcome(report: &Report) -> Option<(Outcome, String)> {
    no_successful_request(report).or_else(|| {
        let message = workflow_results::describe_unsuccessful(&report.phases)?;
        Some((Outcome::Inconclusive, message))
    })
}

/// `None` if any request succeeded, or if none was scheduled.
pub(crate) fn no_successful_request(report: &Report) -> Option<(Outcome, String)> {
    let (mut scheduled, mut http_errors, mut unauthorized) = (0_u64, 0_u64, 0_u64);
    for phase in report.phases.iter().filter(|phase| !phase.is_bulk()) {
        if phase.overall.succeeded > 0 {
            return None;
        }
        scheduled = (scheduled.saturating_add(phase.overall.sent))
            .saturating_add(phase.counter(counter::DROPPED));
        let errors = phase.overall.errors.iter();
        for (class, count) in errors.filter(|(class, _)| class.starts_with("http/")) {
            http_errors = http_errors.saturating_add(*count);
            if class == "http/401" {
                unauthorized = unauthorized.saturating_add(*count);
            }
        }
    }
    if scheduled == 0 {
        return None;
    }
    if unauthorized > 0 && unauthorized == http_errors {
        let message = "the server rejected the credentials: every response was HTTP 401";
        return Some((Outcome::Unreachable, message.to_owned()));
    }
    let top_error = report
        .overall
        .errors
        .iter()
        .max_by_key(|(_, count)| **count)
        .map_or_else(String::new, |(class, count)| {
            let class = class
                .strip_prefix("http/")
                .map_or_else(|| class.clone(), |status| format!("HTTP {status}"));
            format!("; {count} failed with {class}")
        });
    Some((
        Outcome::Inconclusive,
        format!("no request succeeded ({scheduled} scheduled){top_error}"),
    ))
}

/// The result if any threshold failed or was not evaluated; otherwise `None`.
fn threshold_failure(report: &Report) -> Option<(Outcome, String)> {
    let thresholds = &report.thresholds;
    let is_unevaluated =
        |threshold: &&Threshold| ThresholdStatus::of(threshold) == ThresholdStatus::NotEvaluated;
    let (unevaluated, failed): (Vec<_>, Vec<_>) = thresholds
        .iter()
        .filter(|threshold| !threshold.passed)
        .partition(is_unevaluated);
    match (failed.as_slice(), unevaluated.as_slice()) {
        ([], []) => None,
        ([threshold], _) if threshold.implicit => Some((Outcome::Failed, threshold.reason.clone())),
        ([threshold], _) => Some((
            Outcome::Failed,
            format!("threshold `{}` failed", threshold.expression),
        )),
        ([], [threshold, ..]) => {
            let reason = match &*threshold.reason {
                "" => "no samples",
                reason => reason,
            };
            Some((
                Outcome::Inconclusive,
                format!(
                    "threshold `{}` not evaluated: {reason}",
                    threshold.expression
                ),
            ))
        }
        (failed, _) => {
            let is_explicit = |threshold: &&Threshold| !threshold.implicit;
            let count = failed.iter().copied().filter(is_explicit).count();
            let total = thresholds.iter().filter(is_explicit).count();
            let total = kperf_text::count(total, "threshold");
            let mut parts =
                Vec::from_iter((count > 0).then(|| format!("{count} of {total} failed")));
            parts.extend(threshold::describe_exceeded_limits(report));
            Some((Outcome::Failed, parts.join("; ")))
        }
    }
}

fn threshold_success(thresholds: &[Threshold]) -> Option<(Outcome, String)> {
    let message = match thresholds {
        [] => return None,
        [threshold] => format!("threshold `{}` passed", threshold.expression),
        all => format!("all {} thresholds passed", all.len()),
    };
    Some((Outcome::Passed, message))
}

/// A caveat for the result of a run without thresholds; empty if there is none.
fn caveat(report: &Report) -> String {
    let overall = &report.overall;
    let error_ratio = overall.failed as f64 / overall.sent.max(1) as f64;
    if is_generator_bottleneck(report) {
        "the load generator was saturated, so the metrics describe it as well as the server"
            .to_owned()
    } else if let Some(message) = finding_message(report, code::SELF_CHECK_NO_SUCCESS) {
        message
    } else if let Some(dropped) = report
        .findings
        .iter()
        .find(|finding| finding.code == code::SELF_CHECK_DROPPED && finding.is_error())
    {
        dropped.message.clone()
    } else if error_ratio >= HIGH_ERROR_RATIO {
        format!("{:.1} % of the requests failed", error_ratio * 100.0)
    } else {
        missed_rate_reason(report)
            .or_else(|| finding_message(report, code::TARGET_BACKLOG))
            .unwrap_or_default()
    }
}

/// Explains why a load sent clearly less than its target rate.
fn missed_rate_reason(report: &Report) -> Option<String> {
    let is_behind = report
        .phases
        .iter()
        .any(|phase| Rates::from_phases(&[phase]).offered.is_some());
    finding_message(report, code::SELF_CHECK_DROPPED)
        .or_else(|| finding_message(report, code::SELF_CHECK_CLIENTS_BUSY))
        .filter(|_| is_behind)
}

#[cfg(test)]
mod tests;
