//! Renders the findings of a run as warnings and notes, followed by its conclusion.

use kperf_report::{Finding, Report, Severity};
use run_result::{INCONCLUSIVE, SERVER_MESSAGE};

use super::layout::{Field, Layout, Tone};
use crate::overall_result::{self, BENCHMARK_FAILED, BENCHMARK_PASSED, CLIENTS_BUSY, DROPPED};

/// Code of the notes that list the plan of a dry run. All of them are shown.
const DRY_RUN: &str = "dry-run";
/// Code of the notes that name a measurement that was skipped.
const NOT_MEASURED: &str = "not-measured";
/// Codes of the host's notes that only a verbose summary shows.
const DETAIL_CODES: [&str; 4] = [
    "merge/intervals",
    "merge/metrics",
    "merge/objects",
    "merge/verdict",
];
/// A longer note from a plugin is a listing, such as the slowest pods, which only a verbose summary shows.
const MAX_PLUGIN_NOTE_CHARS: usize = 300;

const MAX_WARNINGS: usize = 10;
const MAX_NOTES: usize = 5;

pub(super) fn write_report_findings(report: &Report, out: &mut Layout) {
    let conclusions = conclusions(report);
    // The finding about dropped requests has the same explanation as that about busy clients.
    let hides_busy_clients = !out.is_verbose()
        && report
            .findings
            .iter()
            .any(|finding| finding.code == DROPPED);
    let findings = report.findings.iter().filter(|finding| {
        ![
            INCONCLUSIVE,
            BENCHMARK_PASSED,
            BENCHMARK_FAILED,
            SERVER_MESSAGE,
        ]
        .contains(&finding.code.as_str())
            && !overall_result::is_quoted_cause(finding, report)
            && (finding.code != CLIENTS_BUSY || !hides_busy_clients)
    });
    write_findings(findings, out);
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
        out.item("the results above are partial", Tone::Caution);
    }
    out.end_block();
}

/// Returns the benchmark's verdict and the explanation of the result, unless that only repeats the threshold rows.
fn conclusions(report: &Report) -> Vec<&str> {
    let verdicts = report
        .findings
        .iter()
        .filter(|finding| [BENCHMARK_PASSED, BENCHMARK_FAILED].contains(&finding.code.as_str()));
    let mut messages: Vec<&str> = verdicts.map(|finding| finding.message.as_str()).collect();
    let explanation = report.answer.message.as_str();
    if !messages.contains(&explanation) && !overall_result::is_decided_by_thresholds(report) {
        messages.push(explanation);
    }
    messages.retain(|message| !message.is_empty());
    messages
}

/// Writes a block of errors and warnings, and a block of notes.
pub fn write_findings<'a>(findings: impl IntoIterator<Item = &'a Finding>, out: &mut Layout) {
    let (mut notes, mut warnings): (Vec<&Finding>, Vec<&Finding>) = findings
        .into_iter()
        .partition(|finding| finding.severity() == Some(Severity::Info));
    warnings.sort_by_key(|finding| !finding.is_error());
    // Other notes must not displace those about objects that remain in the cluster.
    notes.sort_by_key(|note| !matches!(&*note.code, "cleanup/remaining" | "cleanup/untracked"));
    if !warnings.is_empty() {
        out.heading("Warnings");
        let shown = out.limit(MAX_WARNINGS);
        for finding in warnings.iter().take(shown) {
            if finding.is_error() {
                out.item(&format!("error: {}", finding.message), Tone::Bad);
            } else {
                out.item(&finding.message, Tone::Caution);
            }
        }
        out.omitted(warnings.len(), shown);
        out.end_block();
    }

    let (plan, others): (Vec<&Finding>, Vec<&Finding>) =
        notes.iter().partition(|note| note.code == DRY_RUN);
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
        note.code != NOT_MEASURED && note.message.chars().count() > MAX_PLUGIN_NOTE_CHARS
    }
}
