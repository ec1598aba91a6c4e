//! The first block of the summary: the result, the thresholds, the load generator's status, and the findings.

use kperf_report::{self as report, LoadGeneratorStatus, Outcome, Severity};
use kperf_text::{Amount, Page};

use super::{in_unit, with_prefix};

/// Maximum number of passed thresholds, and of failed thresholds, to show.
const MAX_KEPT: usize = 5;
const MAX_MISSED: usize = 12;
/// Maximum number of warnings and errors to show.
const MAX_PROBLEMS: usize = 10;
/// Maximum number of informational findings to show.
const MAX_NOTES: usize = 5;

pub(super) fn write(report: &report::Report, out: &mut Page) {
    write_answer(&report.answer, out);
    if !report.is_completed() {
        writeln!(out, "ended          {}{}", report.ended, measured(report));
    }
    write_thresholds(report, out);
    if !report.phases.is_empty() {
        write_verdict(report, out);
    }
    let others = report.findings.iter();
    let others = others.filter(|one| one.message != report.answer.message);
    let (notes, problems): (Vec<_>, Vec<_>) =
        others.partition(|one| one.severity() == Some(Severity::Info));
    for (all, most, what) in [
        (problems, MAX_PROBLEMS, "warnings and errors"),
        (notes, MAX_NOTES, "notes"),
    ] {
        for finding in all.iter().take(most) {
            writeln!(out, "  {}: {}", finding.severity, finding.message);
        }
        super::write_more(all.len(), most, what, out);
    }
    writeln!(out);
}

fn write_answer(answer: &report::Answer, out: &mut Page) {
    let word = match answer.outcome() {
        None if answer.is_empty() => return,
        Some(Outcome::Completed) if answer.message.is_empty() => return,
        Some(Outcome::Completed) => "note",
        Some(Outcome::Interrupted) => "interrupted",
        Some(Outcome::Passed) => "passed",
        Some(Outcome::Inconclusive) => "INCONCLUSIVE",
        _ => "FAILED",
    };
    writeln!(out, "{word:<14} {}", answer.message);
}

/// A note for an incomplete run that has measurements; otherwise empty.
fn measured(report: &report::Report) -> &'static str {
    if report.phases.is_empty() && report.distributions.is_empty() {
        ""
    } else {
        ": the results below are partial"
    }
}

/// Lists the thresholds, failed thresholds first.
fn write_thresholds(report: &report::Report, out: &mut Page) {
    let (kept, missed): (Vec<_>, Vec<_>) = report.thresholds.iter().partition(|one| one.passed);
    for (all, most, word, what) in [
        (missed, MAX_MISSED, "FAIL", "failed thresholds"),
        (kept, MAX_KEPT, "PASS", "passed thresholds"),
    ] {
        for threshold in all.iter().take(most) {
            let mut measured = threshold.measured.map_or_else(
                || "no samples".to_owned(),
                |measured| {
                    let amount = Amount::beside(measured, threshold.limit, &threshold.unit);
                    with_prefix(amount, &threshold.unit)
                },
            );
            if !threshold.reason.is_empty() {
                measured = format!("{measured}; {}", threshold.reason);
            }
            writeln!(
                out,
                "threshold      {word}  {}: {measured} (limit {})",
                threshold.expression,
                in_unit(threshold.limit, &threshold.unit)
            );
        }
        super::write_more(all.len(), most, what, out);
    }
}

fn write_verdict(report: &report::Report, out: &mut Page) {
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
