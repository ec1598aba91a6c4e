//! States which variants of a table failed, and which passed.

use std::collections::BTreeSet;

use run_result::experiment::{Row, RunStatus, Table};

use crate::compare::abbreviate_list;

/// Further variants are only counted.
const MAX_NAMES: usize = 4;

/// Returns `None` if no run failed. `thresholds` has the titles of the thresholds that any run failed.
pub(super) fn describe(table: &Table, thresholds: &BTreeSet<String>) -> Option<String> {
    let (failed, others): (Vec<&Row>, Vec<&Row>) = table
        .rows
        .iter()
        .partition(|row| row.count(RunStatus::Failed) > 0);
    if failed.is_empty() {
        return None;
    }
    let count: usize = failed.iter().map(|row| row.count(RunStatus::Failed)).sum();
    let total: usize = failed.iter().map(|row| row.runs.len()).sum();
    let runs = format!("{count} of {}", kperf_text::count(total, "run"));
    let statement = match (failed.len(), others.len()) {
        (1, 0) => format!("{runs} failed"),
        (_, 0) => format!("no variant passed: {runs} failed"),
        _ => format!("{} failed in {runs}", names(table, &failed)),
    };
    let titles = thresholds.iter().map(|title| format!("`{title}`"));
    let titles = abbreviate_list(titles.collect());
    let mut statements = vec![match thresholds.len() {
        0 => statement,
        1 => format!("{statement} (threshold {titles})"),
        _ => format!("{statement} (thresholds {titles})"),
    }];
    let (passed, undecided): (Vec<&Row>, Vec<&Row>) = others
        .into_iter()
        .partition(|row| row.problems().is_empty());
    for (rows, result) in [
        (passed, "passed all thresholds"),
        (undecided, "had runs without a conclusive result"),
    ] {
        if !rows.is_empty() {
            statements.push(format!("{} {result}", names(table, &rows)));
        }
    }
    Some(statements.join("; "))
}

/// Joins the names with `and`, because a name may have commas.
fn names(table: &Table, rows: &[&Row]) -> String {
    let shown = rows.iter().take(MAX_NAMES);
    let mut names = Vec::from_iter(shown.map(|row| table.variant_name(row)));
    if rows.len() > MAX_NAMES {
        names.push(format!("{} more", rows.len() - MAX_NAMES));
    }
    names.join(" and ")
}
