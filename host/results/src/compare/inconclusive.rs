//! Handles comparisons whose runs cannot rule out a regression.

use kperf_report::Finding;

use super::{Measure, Row, Verdict, abbreviate_list, samples::LAG_REMEDY};
use crate::names::code;

/// The conclusion if there is an [`unresolved_finding`]. The finding names the metrics and the next step.
pub(super) const UNRESOLVED_SUMMARY: &str =
    "inconclusive: the runs vary too much to rule out a regression";
const MISSING_SAMPLES_REMEDY: &str = "fix the errors, or allow more time for the work to finish";

/// Marks equivalent and improved metrics as inconclusive, for a comparison with too few valid runs.
pub(super) fn withhold_passes<'a>(rows: impl Iterator<Item = &'a mut Row>) {
    for row in rows {
        if matches!(row.verdict, Verdict::Equivalent | Verdict::Improvement) {
            row.verdict = Verdict::TooFewRuns;
        }
    }
}

/// Returns a finding that names the rows with signs of a regression that the runs cannot confirm, if there are any.
pub(super) fn unconfirmed_finding(rows: &[Row]) -> Option<Finding> {
    let rows = Vec::from_iter(
        rows.iter()
            .filter(|row| !row.is_informational && row.verdict.prevents_pass()),
    );
    // The rows are ordered by verdict, so bounds come before noise.
    let advice = match rows.first()?.verdict {
        Verdict::MaskedBySendLag => {
            format!("send lag could explain or hide it; {LAG_REMEDY}")
        }
        Verdict::MaskedByMissingSamples => {
            format!("work without a latency could explain or hide it; {MISSING_SAMPLES_REMEDY}")
        }
        Verdict::Unconfirmed(Some(runs)) => format!(
            "the runs vary too much to confirm it; add about {} on each side",
            kperf_text::count(runs, "run")
        ),
        _ => "the runs vary too much to confirm it; add runs, or make them longer".to_owned(),
    };
    let message = format!(
        "a regression cannot be ruled out in {}: {advice}",
        titles(&rows)
    );
    Some(Finding::warning(code::COMPARE_INCONCLUSIVE, message))
}

fn titles(rows: &[&Row]) -> String {
    abbreviate_list(
        rows.iter()
            .map(|row| format!("`{}`", row.title()))
            .collect(),
    )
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
    let remedy = if rows.iter().any(|row| row.verdict.is_caused_by_send_lag()) {
        "free a CPU core for each load generator thread"
    } else if rows
        .iter()
        .any(|row| row.verdict.is_caused_by_missing_samples())
    {
        "fix the errors"
    } else {
        "add runs, make them longer"
    };
    (!rows.is_empty()).then(|| {
        let message = format!(
            "a regression cannot be ruled out in {}; {remedy}, or raise the tolerance with {flags}",
            titles(&rows)
        );
        Finding::warning(code::COMPARE_INCONCLUSIVE, message)
    })
}

/// Returns true if an [`unconfirmed_finding`] or an [`unresolved_finding`] is among `findings`.
pub(super) fn has_unresolved_metrics(findings: &[Finding]) -> bool {
    findings
        .iter()
        .any(|finding| finding.code == code::COMPARE_INCONCLUSIVE)
}
