//! Adds columns for the metrics of `compare` that a gate tests, so that the table shows every gated measure.
//!
//! A comparison may have hundreds of rows, so the worst row of a measure stands for its other rows.

use run_result::{
    experiment::{Cell, Change, Column, Table, Verdict},
    group_by,
};

use super::inference::interval;
use crate::compare::{self, Comparison, Measure, Tolerance, tolerance};

/// The comparison of a row of the table with its baseline.
pub(super) struct VariantComparison {
    /// The indices of the baseline's row and of the variant's row.
    pub(super) rows: [usize; 2],
    pub(super) comparison: Comparison,
}

/// Ordered from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    Passed,
    Inconclusive,
    Failed,
}

impl Status {
    fn from_change(change: Change) -> Self {
        match (change.exceeds_tolerance, change.inconclusive) {
            (true, _) => Self::Failed,
            (false, true) => Self::Inconclusive,
            (false, false) => Self::Passed,
        }
    }
}

/// Adds a column for a measure unless a gated column already shows the measure with its result. `measures` has an entry
/// for each column, and `run_id` returns the ID of a run, given the indices of its row and of the run.
pub(super) fn add<'a>(
    table: &mut Table,
    measures: &[Measure],
    comparisons: &[VariantComparison],
    tolerances: &[Tolerance],
    run_id: impl Fn(usize, usize) -> Option<&'a str>,
) {
    let metrics = comparisons
        .iter()
        .flat_map(|variant| &variant.comparison.rows);
    let gated = metrics.filter(|metric| !metric.is_informational);
    let status = |metric: &compare::Row| Status::from_change(change(metric));
    let worsening = |metric: &compare::Row| metric.measure.sign() * metric.change;
    let mut groups = group_by(gated, |metric| Some(metric.measure));
    groups.sort_by_key(|(measure, _)| (*measure != Measure::OverallLatency, measure.name()));
    for (measure, metrics) in groups {
        // The worst status among the gated columns of this measure. `None`, without such a column, is below every status.
        let shown = (0..measures.len())
            .filter(|column| {
                measures[*column] == measure && table.columns[*column].tolerance.is_some()
            })
            .flat_map(|column| table.rows.iter().map(move |row| row.cells[column].change))
            .map(|change| Status::from_change(change.unwrap_or_default()))
            .max();
        let worst = metrics
            .into_iter()
            .max_by(|a, b| (status(a).cmp(&status(b))).then(worsening(a).total_cmp(&worsening(b))));
        if let Some(metric) = worst.filter(|metric| Some(status(metric)) > shown) {
            add_cells(table, metric, comparisons, &run_id);
            table.columns.push(Column {
                expression: format!("{} {measure}", metric.name),
                title: metric.title(),
                unit: metric.unit.clone(),
                higher_is_better: Some(measure.sign() < 0.0),
                tolerance: Some(tolerance(tolerances, measure).unwrap_or(0.0)),
            });
        }
    }
}

fn add_cells<'a>(
    table: &mut Table,
    shown: &compare::Row,
    comparisons: &[VariantComparison],
    run_id: &impl Fn(usize, usize) -> Option<&'a str>,
) {
    let column = table.columns.len();
    for row in &mut table.rows {
        let values = vec![None; row.runs.len()];
        row.cells.push(Cell {
            values,
            ..Cell::default()
        });
    }
    for VariantComparison { rows, comparison } in comparisons {
        let mut metrics = comparison.rows.iter();
        let Some(metric) =
            metrics.find(|metric| metric.measure == shown.measure && metric.name == shown.name)
        else {
            continue;
        };
        let [baseline, variant] = *rows;
        for (row, estimate) in [(baseline, metric.before), (variant, metric.after)] {
            let cell = &mut table.rows[row].cells[column];
            cell.estimate = estimate.is_finite().then_some(estimate);
            for (run, value) in cell.values.iter_mut().enumerate() {
                let id = run_id(row, run);
                let mut values = metric.values.iter();
                let own = values.find(|(index, _)| Some(&*comparison.run_ids[*index]) == id);
                *value = own.map(|(_, value)| *value);
            }
        }
        table.rows[variant].cells[column].change = Some(change(metric));
    }
}

fn change(metric: &compare::Row) -> Change {
    let is_relative = metric.measure != Measure::ErrorRatio && metric.change.is_finite();
    let ends = metric.interval.filter(|_| is_relative);
    Change {
        absolute: Some(metric.after - metric.before)
            .filter(|change| change.is_finite())
            .unwrap_or(0.0),
        relative: is_relative.then_some(metric.change),
        interval: ends.and_then(|ends| interval(ends.into())),
        verdict: match metric.verdict {
            _ if metric.is_regression() => Verdict::Regression,
            compare::Verdict::Improvement => Verdict::Improvement,
            _ => Verdict::NotSignificant,
        },
        exceeds_tolerance: metric.is_regression(),
        inconclusive: metric.may_hide_regression || metric.prevents_pass(),
    }
}
