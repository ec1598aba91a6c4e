//! Finds the columns that are linear in a numeric factor.

use run_result::{
    experiment::{Factor, Slope, Table},
    group_by,
};

use super::inference::interval;
use crate::{
    compare::significance::ALPHA_PER_TAIL, statistics::t_critical, terminal_summary::format_value,
};

/// The largest distance of an estimate from the line, as a fraction of the line's rise.
const MAX_RESIDUAL: f64 = 0.05;
/// The smallest rise, as a fraction of the mean value.
const MIN_RISE: f64 = 0.1;

pub(super) fn find(table: &Table) -> Vec<Slope> {
    let mut slopes = Vec::new();
    for factor in 0..table.factors.len() {
        let lines = group_by(0..table.rows.len(), |row| {
            Some(super::other_levels(table, &table.rows[*row], factor))
        });
        for column in 0..table.columns.len() {
            slopes.extend(
                lines
                    .iter()
                    .filter_map(|(_, rows)| fit(table, column, factor, rows)),
            );
        }
    }
    slopes
}

/// Fits a line to the values of all runs, by weighted least squares: the noise of large values must not
/// determine the intercept.
fn fit(table: &Table, column: usize, index: usize, rows: &[usize]) -> Option<Slope> {
    let factor = table.factors.get(index).filter(|_| rows.len() >= 3)?;
    let (mut points, mut estimates) = (Vec::new(), Vec::new());
    for row in rows.iter().map(|row| &table.rows[*row]) {
        let level = factor
            .levels
            .iter()
            .position(|level| *level == row.levels[index])?;
        let (x, cell) = (factor.numeric_values.as_ref()?[level], &row.cells[column]);
        let estimate = cell.estimate.filter(|_| cell.bound.is_none())?;
        estimates.push((x, estimate));
        points.extend(
            cell.values
                .iter()
                .flatten()
                .map(|y| (x, *y, estimate.abs().recip())),
        );
    }
    let total_weight: f64 = points.iter().map(|(.., weight)| weight).sum();
    let mean = |term: &dyn Fn(f64, f64) -> f64| {
        let terms = points.iter().map(|(x, y, weight)| weight * term(*x, *y));
        terms.sum::<f64>() / total_weight
    };
    let (mean_x, mean_y) = (mean(&|x, _| x), mean(&|_, y| y));
    let variance_x = mean(&|x, _| (x - mean_x).powi(2));
    let slope = mean(&|x, y| (x - mean_x) * (y - mean_y)) / variance_x;
    let intercept = mean_y - slope * mean_x;
    let residual = |x: f64, y: f64| (y - intercept - slope * x).abs();
    let df = points.len() - 2;
    let variance = mean(&|x, y| residual(x, y).powi(2)) / variance_x / df as f64;
    let margin = t_critical(df, ALPHA_PER_TAIL) * variance.sqrt();
    estimates.sort_by(|a, b| a.0.total_cmp(&b.0));
    let rise = slope.abs() * (estimates.last()?.0 - estimates.first()?.0);
    // With levels such as 10, 100 and 10,000, any curve is close to the line. So each residual is also limited by its value.
    let is_on_line =
        |(x, y): &(f64, f64)| residual(*x, *y) <= (MAX_RESIDUAL * rise).min(y.abs() / 5.0);
    let is_linear =
        slope.abs() > margin && rise > MIN_RISE * mean_y.abs() && estimates.iter().all(is_on_line);
    is_linear.then_some(Slope {
        column,
        factor: factor.name.clone(),
        rows: rows.to_vec(),
        slope,
        interval: interval([slope - margin, slope + margin])?,
        intercept,
    })
}

/// Returns one statement on the slopes of a column for each factor and direction, with their range.
pub(super) fn describe(table: &Table, column: usize) -> Vec<String> {
    let slopes = table.slopes.iter().filter(|slope| slope.column == column);
    let groups = group_by(slopes, |slope| {
        let mut factors = table.factors.iter();
        Some((
            factors.position(|factor| factor.name == slope.factor)?,
            slope.slope > 0.0,
        ))
    });
    let (column, mut statements) = (&table.columns[column], Vec::new());
    for ((factor, is_rising), mut slopes) in groups {
        let (step, per_step) = step(&table.factors[factor]);
        slopes.sort_by(|a, b| a.slope.abs().total_cmp(&b.slope.abs()));
        let mut ends = Vec::from([slopes[0], slopes[slopes.len() - 1]].map(|slope| {
            format_value(slope.slope.abs() * step, &column.unit)
                + &super::other_levels(table, &table.rows[slope.rows[0]], factor)
        }));
        ends.dedup();
        let verb = if is_rising { "grows" } else { "falls" };
        let (title, range) = (&column.title, ends.join(" and "));
        let by = if ends.len() > 1 { "by between" } else { "by" };
        statements.push(format!("{title} {verb} {by} {range} {per_step}"));
    }
    statements
}

/// Returns the step that a slope is quoted for. Unless the factor counts objects, only its levels have a known unit.
fn step(factor: &Factor) -> (f64, String) {
    match factor.name.trim_end_matches('s') {
        "count" => (1.0, "per object".to_owned()),
        noun @ ("object" | "pod" | "node" | "client" | "replica" | "namespace") => {
            (1.0, format!("per {noun}"))
        }
        _ => {
            let mut levels = factor.numeric_values.iter().flatten().zip(&factor.levels);
            let first = levels.find(|(value, _)| **value > 0.0);
            let (step, level) = first.map_or((1.0, "1"), |(value, level)| (*value, level.as_str()));
            (step, format!("when {} rises by {level}", factor.name))
        }
    }
}
