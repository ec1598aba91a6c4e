//! States what a table shows.

use run_result::{
    experiment::{Change, Row, Table, formatting::FormattedTable},
    group_by,
};

use super::{
    noise::{self, Advisor, digits},
    round_trip::RoundTripChange,
};
use crate::{
    compare::effect::{ALPHA_PER_TAIL, Effect},
    terminal_summary::format_value,
};

const MAX_STATEMENTS_PER_COLUMN: usize = 3;

/// Returns a statement on the first column, and the significant changes and slopes of each column that the round
/// trips do not explain. `factor` is the index of the compared factor. `tests` has an entry for each row of each column.
pub(super) fn statements(
    table: &Table,
    factor: usize,
    tests: &[Vec<Option<Effect>>],
    round_trips: &[RoundTripChange],
    advisor: Advisor<'_>,
) -> Vec<String> {
    let mut statements = Vec::new();
    for (index, column) in table.columns.iter().enumerate() {
        let compared = table.rows.iter().filter(|row| row.baseline_row.is_some());
        let explained = round_trips.iter().filter(|change| change.explains(index));
        if index > 0 && !round_trips.is_empty() && explained.count() == compared.clone().count() {
            continue;
        }
        let changes = compared.map(|row| (row, row.cells[index].change.unwrap_or_default()));
        // The significant changes, grouped by the level of the compared factor and by direction.
        let mut groups = group_by(changes.clone(), |(row, change)| {
            let key = (row.levels[factor].clone(), change.absolute > 0.0);
            change.verdict.is_significant().then_some(key)
        });
        groups.sort_by(|(_, a), (_, b)| magnitude(b).total_cmp(&magnitude(a)));
        // If the only factor has a slope, the slope describes the levels in between.
        let slopes = super::slopes::describe(table, index);
        let is_line = table.factors.len() == 1 && !slopes.is_empty();
        let shown = if is_line {
            1
        } else {
            MAX_STATEMENTS_PER_COLUMN
        };
        for ((level, is_higher), group) in groups.iter().take(shown) {
            let total = changes
                .clone()
                .filter(|(row, _)| row.levels[factor] == *level)
                .count();
            let scope = match group.as_slice() {
                all if all.len() == total => String::new(),
                [(row, _)] => super::other_levels(table, row, factor),
                some => format!(" (in {} of {total} comparisons)", some.len()),
            };
            let verb = if *is_higher { "raises" } else { "lowers" };
            let (name, title) = (&table.factors[factor].name, &column.title);
            let size = describe_size(table, index, group);
            statements.push(format!("{name}={level} {verb} {title} {size}{scope}"));
        }
        if index == 0 && groups.is_empty() && !is_line {
            statements.push(describe_lack_of_change(table, &tests[0], advisor));
        }
        statements.extend(slopes);
    }
    statements
}

/// The headline of a table whose first column has no significant change. `effects` are those of that column.
fn describe_lack_of_change(
    table: &Table,
    effects: &[Option<Effect>],
    advisor: Advisor<'_>,
) -> String {
    let (column, title) = (&table.columns[0], &table.columns[0].title);
    let total = table.rows.iter().filter_map(|row| row.baseline_row).count();
    let untested = total - effects.iter().flatten().count();
    let undecided = Vec::from_iter(
        effects
            .iter()
            .flatten()
            .filter(|effect| !effect.is_equivalent()),
    );
    let is_coarse = undecided.iter().any(|effect| effect.is_limited_by_bounds());
    let statement = match advisor.describe(column, &undecided) {
        _ if table.valid_runs() > 0 && !table.has_values(0) => {
            return format!("no run has a value for {title}");
        }
        _ if table.rows.len() == 1 => {
            let formatted = FormattedTable::new(table, format_value);
            return format!("{title}: {}", formatted.columns[0][0].value());
        }
        _ if total == 0 => return "no variant has a baseline".to_owned(),
        _ if table.rows.iter().all(|row| row.runs.len() < 2) => {
            return format!("single runs cannot show a difference in {title}; use --repeat");
        }
        _ if untested == total => {
            return format!(
                "the differences in {title} could not be tested; each variant needs two valid runs with a value"
            );
        }
        Some(extent) if is_coarse => {
            format!("too imprecise to tell whether {title} differs. {extent}")
        }
        Some(extent) => format!("too noisy to tell whether {title} differs. {extent}"),
        None => match noise::widest(effects.iter().flatten())
            .filter(|effect| !looks_equivalent(effect))
        {
            Some(effect) => format!(
                "no significant difference in {title} (without the correction, the 95% interval is {})",
                noise::describe_interval(column, effect, ALPHA_PER_TAIL)
            ),
            None => format!("no significant difference in {title}"),
        },
    };
    match untested {
        0 => statement,
        _ => format!("{statement}. {untested} of {total} comparisons could not be tested"),
    }
}

/// Equivalence needs only the 95 % interval. The table shows a wider one, which may exceed the margin.
fn looks_equivalent(effect: &Effect) -> bool {
    effect.largest_change(effect.criteria.alpha) <= effect.criteria.equivalence_margin
}

fn magnitude(changes: &[(&Row, Change)]) -> f64 {
    let sizes = changes.iter().map(|(_, change)| change.absolute.abs());
    sizes.sum()
}

/// Returns `by 10% to 12%` or `by a factor of 26 to 32`, for changes in one direction. If bounds leave the intervals open,
/// the size is that of their closed ends: `by at least 5%`.
fn describe_size(table: &Table, column: usize, changes: &[(&Row, Change)]) -> String {
    let closed_ends = changes.iter().map(|(_, change)| {
        let relative = Some(change.interval?.closed_end()?);
        Some(Change {
            relative,
            ..*change
        })
    });
    let is_inexact = (changes.iter()).any(|(row, _)| table.compares_bound(row, column));
    let estimates = changes.iter().map(|(_, change)| *change);
    let (qualifier, changes): (_, Vec<Change>) = match closed_ends.collect() {
        Some(ends) => ("at least ", ends),
        None if is_inexact => ("about ", estimates.collect()),
        None => ("", estimates.collect()),
    };
    // Formats the smallest and the largest size. Returns `None` if any change lacks such a size.
    let range = |size: fn(&Change) -> Option<f64>, format: &dyn Fn(f64) -> String| {
        let sizes = changes.iter().map(|change| size(change).map(f64::abs));
        let mut sizes: Vec<f64> = sizes.collect::<Option<_>>()?;
        sizes.sort_by(f64::total_cmp);
        let mut ends = vec![format(*sizes.first()?), format(*sizes.last()?)];
        ends.dedup();
        Some(ends.join(" to "))
    };
    // Both +100% and -50% are a factor of 2. Smaller changes are shown as percentages.
    let ratio =
        |change: &Change| Some(change.relative?.ln_1p().abs().exp()).filter(|ratio| *ratio >= 2.0);
    if let Some(ratios) = range(ratio, &digits) {
        return format!("by {qualifier}a factor of {ratios}");
    }
    let amount = |size| noise::absolute_size(size, &table.columns[column]);
    let sizes = range(|change| change.relative, &|size| digits(size * 100.0) + "%")
        .or_else(|| range(|change| Some(change.absolute), &amount));
    format!("by {qualifier}{}", sizes.unwrap_or_default())
}
