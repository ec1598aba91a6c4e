//! Handles comparisons whose runs cannot rule out a regression.

use kperf_report::Finding;

use super::{Measure, Row, Verdict, abbreviate_list};
use crate::names::code;

/// The conclusion if there is an [`unresolved_finding`]. The finding names the metrics and the next step.
pub(super) const UNRESOLVED_SUMMARY: &str =
    "inconclusive: the runs vary too much to rule out a regression";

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
    let rows: Vec<&Row> = rows.filter(|row| row.may_hide_regression).collect();
    let is_error_ratio = |row: &&Row| row.measure == Measure::ErrorRatio;
    // The general tolerance does not apply to the error ratio.
    let flags = if rows.iter().all(is_error_ratio) {
        "`--tolerance 'failed N%'`"
    } else if rows.iter().any(is_error_ratio) {
        "`--tolerance N%` and `--tolerance 'failed N%'`"
    } else {
        "`--tolerance N%`"
    };
    let names: Vec<String> = rows
        .iter()
        .map(|row| format!("`{}`", row.title()))
        .collect();
    (!names.is_empty()).then(|| {
        let message = format!(
            "a regression cannot be ruled out in {}; add runs, make them longer, or raise the tolerance with {flags}",
            abbreviate_list(names)
        );
        Finding::warning(code::COMPARE_INCONCLUSIVE, message)
    })
}

/// Returns true if the finding from [`unresolved_finding`] is among `findings`.
pub(super) fn has_unresolved_metrics(findings: &[Finding]) -> bool {
    findings
        .iter()
        .any(|finding| finding.code == code::COMPARE_INCONCLUSIVE)
}
