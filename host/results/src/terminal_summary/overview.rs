//! The first block of the summary: the result, the thresholds, the load generator's status, and the findings.

use kperf_report::{self as report, LoadGeneratorStatus, Outcome, Severity};
use kperf_text::{Amount, TextBuilder};

use super::{format_amount, format_value};

/// Maximum number of passed thresholds, and of failed thresholds, to show.
const MAX_PASSED: usize = 5;
const MAX_FAILED: usize = 12;
/// Maximum number of warnings and errors to show.
const MAX_PROBLEMS: usize = 10;
/// Maximum number of informational findings to show.
const MAX_NOTES: usize = 5;

pub(super) fn write(report: &report::Report, out: &mut TextBuilder) {
    write_result(&report.answer, out);
    if !report.is_completed() {
        writeln!(
            out,
            "ended          {}{}",
            report.ended,
            partial_results_note(report)
        );
    }
    write_thresholds(report, out);
    if !report.phases.is_empty() {
        write_generator_status(report, out);
    }
    let findings = report
        .findings
        .iter()
        .filter(|finding| finding.message != report.answer.message);
    let (notes, problems): (Vec<_>, Vec<_>) =
        findings.partition(|finding| finding.severity() == Some(Severity::Info));
    for (findings, max_shown, label) in [
        (problems, MAX_PROBLEMS, "warnings and errors"),
        (notes, MAX_NOTES, "notes"),
    ] {
        for finding in findings.iter().take(max_shown) {
            writeln!(out, "  {}: {}", finding.severity, finding.message);
        }
        super::write_omitted(findings.len(), max_shown, label, out);
    }
    writeln!(out);
}

fn write_result(result: &report::Answer, out: &mut TextBuilder) {
    let label = match result.outcome() {
        None if result.is_empty() => return,
        Some(Outcome::Completed) if result.message.is_empty() => return,
        Some(Outcome::Completed) => "note",
        Some(Outcome::Interrupted) => "interrupted",
        Some(Outcome::Passed) => "passed",
        Some(Outcome::Inconclusive) => "INCONCLUSIVE",
        _ => "FAILED",
    };
    writeln!(out, "{label:<14} {}", result.message);
}

/// A note for an incomplete run that has measurements; otherwise empty.
fn partial_results_note(report: &report::Report) -> &'static str {
    if report.phases.is_empty() && report.distributions.is_empty() {
        ""
    } else {
        ": the results below are partial"
    }
}

/// Lists the thresholds, failed thresholds first.
fn write_thresholds(report: &report::Report, out: &mut TextBuilder) {
    let (passed, failed): (Vec<_>, Vec<_>) = report
        .thresholds
        .iter()
        .partition(|threshold| threshold.passed);
    for (thresholds, max_shown, status, label) in [
        (failed, MAX_FAILED, "FAIL", "failed thresholds"),
        (passed, MAX_PASSED, "PASS", "passed thresholds"),
    ] {
        for threshold in thresholds.iter().take(max_shown) {
            let mut measured = threshold.measured.map_or_else(
                || "no samples".to_owned(),
                |measured| {
                    let amount = Amount::distinct_from(measured, threshold.limit, &threshold.unit);
                    format_amount(amount, &threshold.unit)
                },
            );
            if !threshold.reason.is_empty() {
                measured = format!("{measured}; {}", threshold.reason);
            }
            writeln!(
                out,
                "threshold      {status}  {}: {measured} (limit {})",
                threshold.expression,
                format_value(threshold.limit, &threshold.unit)
            );
        }
        super::write_omitted(thresholds.len(), max_shown, label, out);
    }
}

fn write_generator_status(report: &report::Report, out: &mut TextBuilder) {
    let status = match report.load_generator_status() {
        Some(LoadGeneratorStatus::Ok) => "ok (not the bottleneck)",
        Some(LoadGeneratorStatus::Degraded) => {
            "degraded: the metrics may be affected; see the findings below"
        }
        Some(LoadGeneratorStatus::Saturated) => {
            "saturated: the metrics are not reliable; see the findings below"
        }
        _ => "unknown status: the metrics are not reliable",
    };
    writeln!(out, "load generator {status}");
}
