//! Handles comparisons whose runs cannot rule out a regression.

use kperf_report::Finding;
use run_result::UNRESOLVED_METRICS;

use super::{Row, Verdict, abbreviate_list};

/// Marks equivalent and improved metrics as inconclusive, for a comparison with too few valid runs.
pub(super) fn withhold_passes<'a>(rows: impl Iterator<Item = &'a mut Row>) {
    for row in rows {
        if matches!(row.verdict, Verdict::Equivalent | Verdict::Improvement) {
            row.verdict = Verdict::TooFewRuns;
        }
    }
}

/// Returns a finding that names the rows that may hide a regression, if there are any.
pub(super) fn unresolved_finding<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<Finding> {
    let names: Vec<String> = rows
        .filter(|row| row.may_hide_regression)
        .map(|row| format!("{} {}", row.name, row.measure))
        .collect();
    (!names.is_empty()).then(|| {
        let message = format!(
            "a regression cannot be ruled out in {}; add runs, make them longer, or raise the tolerance",
            abbreviate_list(names)
        );
        Finding::warning(UNRESOLVED_METRICS, message)
    })
}

/// Returns the message of the finding from [`unresolved_finding`], if it is among `findings`.
pub(super) fn unresolved_message(findings: &[Finding]) -> Option<&str> {
    let mut findings = findings.iter();
    let finding = findings.find(|finding| finding.code == UNRESOLVED_METRICS)?;
    Some(&finding.message)
}
