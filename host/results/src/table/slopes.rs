//! Finds the columns that are linear in a numeric factor.

use run_result::{
    experiment::{Slope, Table},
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
                    .filter_map(|(others, rows)| fit(table, column, factor, rows, others)),
            );
        }
    }
    slopes
}

/// Fits a line to the values of all runs, by ordinary least squares.
fn fit(table: &Table, column: usize, index: usize, rows: &[usize], others: &str) -> Option<Slope> {
    let factor = table.factors.get(index).filter(|_| rows.len() >= 3)?;
    let (mut points, mut estimates) = (Vec::new(), Vec::new());
    for row in rows.iter().map(|row| &table.rows[*row]) {
        let level = factor
            .levels
            .iter()
            .position(|level| *level == row.levels[index])?;
        let (x, cell) = (factor.numeric_values.as_ref()?[level], &row.cells[column]);
        estimates.push((x, cell.estimate.filter(|_| cell.bound.is_none())?));
        points.extend(cell.values.iter().flatten().map(|y| (x, *y)));
    }
    let mean = |term: &dyn Fn(f64, f64) -> f64| {
        points.iter().map(|(x, y)| term(*x, *y)).sum::<f64>() / points.len() as f64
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
        |(x, y): &(f64, f64)| residual(*x, *y) <= (MAX_RESIDUAL * rise).min(y.abs() / 4.0);
    let is_linear =
        slope.abs() > margin && rise > MIN_RISE * mean_y.abs() && estimates.iter().all(is_on_line);
    let (title, name) = (&table.columns[column].title, &factor.name);
    let verb = if slope > 0.0 { "grows" } else { "falls" };
    let amount = format_value(slope.abs(), &table.columns[column].unit);
    let step = match name.trim_end_matches('s') {
        noun @ ("object" | "pod" | "node" | "client" | "replica" | "namespace") => noun.to_owned(),
        _ => format!("unit of {name}"),
    };
    is_linear.then_some(Slope {
        column,
        factor: name.clone(),
        rows: rows.to_vec(),
        slope,
        interval: interval([slope - margin, slope + margin])?,
        intercept,
        description: format!("{title} {verb} by {amount} per {step}{others}"),
    })
}
