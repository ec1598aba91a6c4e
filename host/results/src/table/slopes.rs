//! Finds the columns that are linear in a numeric factor.
//!
//! A factor is a name that an experiment varies, and a level is one of its values. The rise of a line is its change from
//! the lowest level to the highest.

use run_result::{
    experiment::{Cell, Factor, Slope, Table},
    group_by,
};

use super::inference::interval;
use crate::{
    statistics::line_fit::{Level, LineFit},
    terminal_summary::format_value,
};

/// Two levels are always on a line.
const MIN_LEVELS: usize = 3;
/// The largest distance of an estimate from the line, as a fraction of the line's rise.
const MAX_RESIDUAL: f64 = 0.05;
/// The smallest rise, as a fraction of the mean value.
const MIN_RISE: f64 = 0.1;

/// The rows that differ only in one numeric factor.
pub(super) struct Line {
    factor: usize,
    rows: Vec<usize>,
}

pub(super) fn lines(table: &Table) -> Vec<Line> {
    let mut lines = Vec::new();
    let factors = table.factors.iter().enumerate();
    for (factor, _) in factors.filter(|(_, factor)| factor.numeric_values.is_some()) {
        let groups = group_by(0..table.rows.len(), |row| {
            Some(super::other_levels(table, &table.rows[*row], factor))
        });
        lines.extend(groups.into_iter().map(|(_, rows)| Line { factor, rows }));
    }
    lines.retain(|line| line.rows.len() >= MIN_LEVELS);
    lines
}

impl Line {
    /// `alpha` is the one-sided significance level, of both the test and the interval. `samples` has the values of each row.
    pub(super) fn slope(
        &self,
        table: &Table,
        column: usize,
        samples: &[Vec<f64>],
        alpha: f64,
    ) -> Option<Slope> {
        let factor = &table.factors[self.factor];
        let levels = self.rows.iter().map(|&index| {
            let row = &table.rows[index];
            level(
                factor,
                &row.levels[self.factor],
                &row.cells[column],
                &samples[index],
            )
        });
        let mut levels: Vec<Level> = levels.collect::<Option<_>>()?;
        levels.sort_by(|a, b| a.x.total_cmp(&b.x));
        let fit = LineFit::new(&levels)?;
        let rise = fit.slope.abs() * (levels.last()?.x - levels.first()?.x);
        let mean = levels.iter().map(|level| level.scale.abs()).sum::<f64>() / levels.len() as f64;
        // With levels such as 10, 100 and 10,000, any curve is close to the line. So each residual is also limited to a
        // fifth of its value.
        let is_on_line = |level: &Level| {
            fit.residual(level.x, level.scale).abs()
                <= (MAX_RESIDUAL * rise).min(level.scale.abs() / 5.0)
        };
        if rise <= MIN_RISE * mean || !levels.iter().all(is_on_line) {
            return None;
        }
        // The slope is significant only if its confidence interval excludes 0.
        let margin = Some(fit.margin(alpha)).filter(|margin| *margin < fit.slope.abs())?;
        Some(Slope {
            column,
            factor: factor.name.clone(),
            rows: self.rows.clone(),
            slope: fit.slope,
            interval: interval([fit.slope - margin, fit.slope + margin])?,
            intercept: fit.intercept,
        })
    }
}

/// Returns `None` for a cell without an exact value.
fn level(factor: &Factor, name: &str, cell: &Cell, values: &[f64]) -> Option<Level> {
    let index = factor.levels.iter().position(|level| level == name)?;
    Some(Level {
        x: factor.numeric_values.as_ref()?[index],
        values: values.to_vec(),
        scale: cell.estimate.filter(|_| cell.bound.is_none())?,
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
        // The flattest and the steepest slope.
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
