//! Migrates a report to revision 2, which stores facts and the causes of thresholds. Earlier reports had only findings,
//! documents and reasons.
//!
//! The sentences here are those of earlier releases, and must not follow changes of the wording.

use kperf_formats::report_names::FindingCode;
use kperf_report::{
    ConditionKind, CriterionStatus, Facts, Finding, Report, Severity, ThresholdCause,
};
use run_result::{THRESHOLD_CODE_DOCUMENT, benchmark_threshold, has_finding, is_benchmark};

use crate::{
    facts::{record_plugin_error, record_self_check},
    names::code,
    report_builder::PLUGIN_FAILURE_PREFIX,
};

/// Infers the facts and the causes of thresholds that a report lacks. Leaves a complete report unchanged.
pub fn migrate(report: &mut Report) {
    add_threshold_causes(report);
    if report.facts.is_empty() {
        report.facts = facts_from_findings(report);
    }
}

fn add_threshold_causes(report: &mut Report) {
    for (index, threshold) in report.thresholds.iter_mut().enumerate() {
        let document = report.documents.iter().find(|document| {
            document.name == THRESHOLD_CODE_DOCUMENT
                && document.labels.get("index") == Some(&index.to_string())
        });
        threshold.cause = (threshold.cause.take())
            .or_else(|| Some(document?.text.clone()))
            .or_else(|| Some(cause_of_reason(&threshold.reason)?.to_string()));
    }
}

fn cause_of_reason(reason: &str) -> Option<ThresholdCause> {
    Some(match reason {
        "the load generator was saturated or late"
        | "the load generator was saturated"
        | "the load generator was the limit, not the server" => ThresholdCause::GeneratorSaturated,
        "a generator plugin failed" => ThresholdCause::GeneratorFailed,
        "missing samples could change the result" => ThresholdCause::MissingSamples,
        "all of the work failed or did not finish, so there are no samples" => {
            ThresholdCause::NoSuccess
        }
        _ => return None,
    })
}

fn facts_from_findings(report: &Report) -> Facts {
    let mut facts = Facts {
        benchmark_result: benchmark_result(report).map(|result| result.to_string()),
        ..Facts::default()
    };
    for finding in &report.findings {
        facts.merge(facts_of(finding).attributed_to(phase_of(finding, report)));
    }
    // A table or a comparison repeats the warnings and errors of its runs.
    facts.benchmark_thresholds = (report.findings.iter())
        .filter_map(benchmark_threshold::from_finding)
        .filter(|threshold| is_benchmark(report) || threshold.status() == CriterionStatus::Passed)
        .collect();
    facts
}

fn benchmark_result(report: &Report) -> Option<CriterionStatus> {
    if !has_finding(report, code::BENCHMARK_FAILED) {
        has_finding(report, code::BENCHMARK_PASSED).then_some(CriterionStatus::Passed)
    } else if has_finding(report, code::INCONCLUSIVE) {
        Some(CriterionStatus::Inconclusive)
    } else {
        Some(CriterionStatus::Failed)
    }
}

/// The message of a finding about one of several phases started with the name of that phase.
fn phase_of<'a>(finding: &Finding, report: &'a Report) -> Option<&'a str> {
    let names = report.phases.iter().map(|phase| phase.name.as_str());
    let prefixes = names.filter(|name| {
        let rest = finding.message.strip_prefix(name);
        rest.is_some_and(|rest| rest.starts_with(": "))
    });
    // The later stages of a step are named `STEP: STAGE`.
    prefixes.max_by_key(|name| name.len())
}

fn facts_of(finding: &Finding) -> Facts {
    let mut facts = Facts::default();
    let severity = finding.severity().unwrap_or(Severity::Info);
    record_self_check(&mut facts, &finding.code, severity);
    if let Some(class) = finding.code.strip_prefix(PLUGIN_FAILURE_PREFIX) {
        record_plugin_error(&mut facts, class);
    }
    if let Some(kind) = condition(finding) {
        facts.record(kind);
    }
    facts
}

fn condition(finding: &Finding) -> Option<ConditionKind> {
    Some(match &FindingCode(&finding.code) {
        code::TARGET_BACKLOG => ConditionKind::Backlog,
        // A warning shows that a benchmark accepted the load nevertheless.
        code::LOAD_WATCHES_NOT_HELD if finding.is_error() => ConditionKind::WatchesNotHeld,
        code::LOAD_RUNNERS => ConditionKind::MissingRunners,
        code::CHECK_DENIED => ConditionKind::AllDenied,
        code::THRESHOLD_ABORTED => ConditionKind::Aborted,
        code::RUN_TIMEOUT => ConditionKind::TimedOut,
        code::TARGET_AWAY => ConditionKind::ServerUnreachable,
        code::BENCHMARK_INVALID_CONFIG => ConditionKind::InvalidConfig,
        code::SERVER_INSTANCE_RESTARTED => ConditionKind::ServerRestarted,
        code::SERVER_OF_ALL_GROUPS => ConditionKind::ScrapesCoverOtherGroups,
        code::SERVER_WINDOW_BEGINS_EARLY => ConditionKind::ScrapesCoverUnmeasuredWork,
        code::MERGE_SEPARATE_THRESHOLDS => ConditionKind::SeparateThresholds,
        code::SERVER_METRICS_CUT => ConditionKind::ServerSeriesOmitted,
        code::MERGE_METRICS => ConditionKind::MetricsOmitted,
        _ => return None,
    })
}
