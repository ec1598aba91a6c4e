//! Renders the findings of a run as warnings and notes, and its conclusion.

use kperf_formats::report_names::FindingCode;
use kperf_report::{Finding, Report, Severity};
use run_result::{RunResult, ThresholdRow, relevant_findings};

use super::layout::{Field, Layout, Tone};
use crate::{names::code, overall_result};

/// Codes of the host's notes that only a verbose summary shows.
const DETAIL_CODES: [&str; 4] = [
    code::MERGE_INTERVALS.as_str(),
    code::MERGE_METRICS.as_str(),
    code::MERGE_OBJECTS.as_str(),
    code::MERGE_VERDICT.as_str(),
];
/// A longer note from a plugin is a listing, such as the slowest pods, which only a verbose summary shows.
const MAX_PLUGIN_NOTE_CHARS: usize = 300;

const MAX_WARNINGS: usize = 10;
const MAX_NOTES: usize = 5;

pub(super) fn write_report_findings(report: &Report, out: &mut Layout) {
    let mut findings = listed_findings(report, out);
    findings.retain(|finding| !is_shown_elsewhere(finding, report));
    write_findings(findings, RunResult::of(report), out);
}

/// Returns the findings that bear on the result, or all findings for a verbose summary.
pub(super) fn listed_findings<'a>(report: &'a Report, out: &Layout) -> Vec<&'a Finding> {
    match out.is_verbose() {
        true => report.findings.iter().collect(),
        false => relevant_findings(report).collect(),
    }
}

pub(super) fn write_conclusion(report: &Report, out: &mut Layout) {
    let conclusions = conclusions(report);
    let has_measurements = !report.phases.is_empty() || !report.distributions.is_empty();
    let is_partial = has_measurements && !report.is_completed();
    if conclusions.is_empty() && !is_partial {
        return;
    }
    out.heading("Conclusion");
    for conclusion in conclusions {
        out.item(conclusion, Tone::Plain);
    }
    if is_partial {
        out.item("the results are partial", Tone::Caution);
    }
    out.end_block();
}

/// True if the conclusion, the thresholds or the request counts have the content of the finding.
fn is_shown_elsewhere(finding: &Finding, report: &Report) -> bool {
    match &FindingCode(&finding.code) {
        code::BENCHMARK_PASSED | code::BENCHMARK_FAILED => true,
        code::BENCHMARK_INVALID_CONFIG | code::INCONCLUSIVE | code::TARGET_SERVER_MESSAGE => {
            finding.severity() == Some(Severity::Info)
        }
        _ => {
            overall_result::is_quoted_cause(finding, report)
                || is_quoted_by_benchmark(finding, report)
                || ThresholdRow::covers(finding, report)
        }
    }
}

/// True if the verdict of a failed benchmark starts with the benchmark's name and the message of the finding.
fn is_quoted_by_benchmark(finding: &Finding, report: &Report) -> bool {
    let findings = report.findings.iter();
    findings
        .filter(|verdict| verdict.code == code::BENCHMARK_FAILED)
        .filter_map(|verdict| verdict.message.split_once(": "))
        .any(|(_, cause)| cause.starts_with(&finding.message))
}

/// Returns the benchmark's verdict and the explanation of the result, unless that only repeats the threshold rows.
fn conclusions(report: &Report) -> Vec<&str> {
    let verdicts = report.findings.iter().filter(|finding| {
        matches!(
            &FindingCode(&finding.code),
            code::BENCHMARK_PASSED | code::BENCHMARK_FAILED
        )
    });
    let mut messages: Vec<&str> = verdicts.map(|finding| finding.message.as_str()).collect();
    let explanation = match run_result::is_comparison(report) {
        // The message of a comparison repeats some of its warnings.
        true => report.description.as_str(),
        false => &report.answer.message,
    };
    // A benchmark may pass although the run does not. Its verdict must then neither come first nor stand alone.
    let is_overruled = RunResult::of(report) != RunResult::Pass
        && run_result::has_finding(report, code::BENCHMARK_PASSED);
    if !messages.contains(&explanation) {
        if is_overruled {
            messages.insert(0, explanation);
        } else if !overall_result::is_decided_by_thresholds(report) {
            messages.retain(|verdict| !explanation.contains(verdict));
            messages.push(explanation);
        }
    }
    messages.retain(|message| !message.is_empty());
    messages
}

/// Writes a block of errors and warnings, and a block of notes. Only a run that could not complete has errors.
pub fn write_findings<'a>(
    findings: impl IntoIterator<Item = &'a Finding>,
    result: RunResult,
    out: &mut Layout,
) {
    let (mut notes, mut warnings): (Vec<&Finding>, Vec<&Finding>) = findings
        .into_iter()
        .partition(|finding| finding.severity() == Some(Severity::Info));
    warnings.sort_by_key(|finding| !finding.is_error());
    // Other notes must not displace those about objects that remain in the cluster.
    notes.sort_by_key(|note| {
        !matches!(
            &FindingCode(&note.code),
            code::CLEANUP_KEPT | code::CLEANUP_REMAINING | code::CLEANUP_UNTRACKED
        )
    });
    if !warnings.is_empty() {
        out.heading("Warnings");
        let shown = out.limit(MAX_WARNINGS);
        for finding in warnings.iter().take(shown) {
            match (finding.is_error(), result) {
                (true, RunResult::Error) => {
                    out.item(&format!("error: {}", finding.message), Tone::Bad)
                }
                (true, RunResult::Fail | RunResult::Inconclusive) => {
                    out.item(&finding.message, Tone::Bad)
                }
                _ => out.item(&finding.message, Tone::Caution),
            }
        }
        out.omitted(warnings.len(), shown);
        out.end_block();
    }

    let (plan, others): (Vec<&Finding>, Vec<&Finding>) =
        notes.iter().partition(|note| note.code == code::DRY_RUN);
    let others = others
        .into_iter()
        .filter(|note| out.is_verbose() || !is_detail(note));
    let shown: Vec<&Finding> = plan
        .into_iter()
        .chain(others.take(out.limit(MAX_NOTES)))
        .collect();
    if !shown.is_empty() {
        out.heading("Notes");
        for note in &shown {
            out.item(&note.message, Tone::Plain);
        }
        out.omitted(notes.len(), shown.len());
        out.end_block();
    } else if !notes.is_empty() {
        let hint = format!("{} with -v", kperf_text::count(notes.len(), "note"));
        out.fields(&[Field::new("Details", hint).with_tone(Tone::Faint)]);
    }
}

fn is_detail(note: &Finding) -> bool {
    // The host's own codes have a prefix, such as `cleanup/`.
    if note.code.contains('/') {
        DETAIL_CODES.contains(&note.code.as_str())
    } else {
        note.code != code::NOT_MEASURED && note.message.chars().count() > MAX_PLUGIN_NOTE_CHARS
    }
}
