//! States what a table shows.

use run_result::{
    experiment::{Change, Row, Table, Verdict},
    group_by,
};

use crate::terminal_summary::format_value;

const MAX_STATEMENTS_PER_COLUMN: usize = 3;

/// Returns a statement on the first column, and one on each other column with a significant change.
pub(super) fn statements(table: &Table, factor: usize) -> Vec<String> {
    let mut statements = Vec::new();
    for (index, column) in table.columns.iter().enumerate() {
        let compared = table.rows.iter().filter(|row| row.baseline_row.is_some());
        let changes = compared.map(|row| (row, row.cells[index].change.unwrap_or_default()));
        let effects = group_by(changes.clone(), |(row, change)| {
            let key = (row.levels[factor].clone(), change.absolute > 0.0);
            change.verdict.is_significant().then_some(key)
        });
        // The last levels of a sweep are the furthest from the baseline.
        let omitted = effects.len().saturating_sub(MAX_STATEMENTS_PER_COLUMN);
        for ((level, is_higher), effect) in effects.iter().skip(omitted).rev() {
            let total = changes
                .clone()
                .filter(|(row, _)| row.levels[factor] == *level)
                .count();
            let scope = match effect.as_slice() {
                all if all.len() == total => String::new(),
                [(row, _)] => super::other_levels(table, row, factor),
                some => format!(" (in {} of {total} comparisons)", some.len()),
            };
            let verb = if *is_higher { "raises" } else { "lowers" };
            let (name, title) = (&table.factors[factor].name, &column.title);
            let size = describe_size(table, index, effect);
            statements.push(format!("{name}={level} {verb} {title} {size}{scope}"));
        }
        let total = changes.clone().count();
        if index == 0 && effects.is_empty() {
            let title = &column.title;
            let untested = changes.filter(|(_, change)| change.verdict == Verdict::NotTested);
            statements.push(match untested.count() {
                _ if total == 0 => "no variants were compared".to_owned(),
                0 => format!("no significant difference in {title}"),
                all if all == total => format!("the differences in {title} could not be tested"),
                some => {
                    format!("no significant difference in {title}; {some} of {total} not tested")
                }
            });
        }
    }
    statements
}

/// Returns `by 10% to 12%` or `26 to 32 times`, for changes in one direction.
fn describe_size(table: &Table, column: usize, changes: &[(&Row, Change)]) -> String {
    let range = |size: fn(&Change) -> Option<f64>, format: &dyn Fn(f64) -> String| {
        let sizes = changes.iter().map(|(_, change)| size(change).map(f64::abs));
        let mut sizes: Vec<f64> = sizes.collect::<Option<_>>()?;
        sizes.sort_by(f64::total_cmp);
        let mut ends = vec![format(*sizes.first()?), format(*sizes.last()?)];
        ends.dedup();
        Some(ends.join(" to "))
    };
    let has_bound = |row: &Row| row.cells[column].bound.is_some();
    let is_bound = changes.iter().any(|(row, _)| {
        has_bound(row)
            || row
                .baseline_row
                .is_some_and(|index| has_bound(&table.rows[index]))
    });
    let suffix = if is_bound { " or more" } else { "" };
    let digits = |size: f64| format!("{size:.*}", usize::from(size < 9.95));
    let ratio =
        |change: &Change| Some(change.relative?.ln_1p().abs().exp()).filter(|ratio| *ratio >= 2.0);
    if let Some(ratios) = range(ratio, &digits) {
        return format!("{ratios} times{suffix}");
    }
    let amount =
        |size| format_value(size, &table.columns[column].unit).replace('%', " percentage points");
    let sizes = range(|change| change.relative, &|size| digits(size * 100.0) + "%")
        .or_else(|| range(|change| Some(change.absolute), &amount));
    format!("by {}{suffix}", sizes.unwrap_or_default())
}
