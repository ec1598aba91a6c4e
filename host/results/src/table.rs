//! Tabulates runs: one row for each variant, and one column for each metric. Only the values of a report are kept.

mod columns;
mod conclusion;
pub mod factors;
mod inference;
mod slopes;

use std::collections::BTreeMap;

use kperf_report::{Answer, Outcome, Report};
use run_result::{
    RunResult,
    experiment::{Baseline, Column, Factor, Row, Run, RunStatus, Table, Verdict},
    names::metric::REQUEST_THROUGHPUT,
};

pub use self::columns::ColumnSpec;
use self::{columns::Sample, inference::ColumnTest};
use crate::compare::{
    Measure, Tolerance, metric_extraction::observations, run_selection, tolerance,
};

/// The probability of any false difference in a table (weighted Bonferroni correction).
const ALPHA: f64 = 0.05;
/// The first column's share of [`ALPHA`]. Further columns therefore do not weaken the main result.
const FIRST_COLUMN_SHARE: f64 = 0.7;

/// A run, and its sample for each column that was known when the run was added.
type Record = (Run, Vec<Option<Sample>>);

#[derive(Default)]
pub struct TableBuilder {
    columns: Vec<ColumnSpec>,
    /// The number of leading columns that the user chose.
    chosen: usize,
    tolerances: Vec<Tolerance>,
    variants: BTreeMap<Vec<String>, Vec<Record>>,
    has_thresholds: bool,
    /// Whether all requests of a run failed. Such a run is invalid, but a gate must not ignore it.
    has_outage: bool,
}

impl TableBuilder {
    pub fn new(columns: Vec<ColumnSpec>, tolerances: Vec<Tolerance>) -> Self {
        Self {
            chosen: columns.len(),
            columns,
            tolerances,
            ..Self::default()
        }
    }

    /// Adds a run. Its report, if there is one, determines its status.
    pub fn add(&mut self, levels: Vec<String>, mut run: Run, report: Option<&Report>) {
        let samples = report.and_then(|report| self.measure(&mut run, report));
        let records = self.variants.entry(levels).or_default();
        records.push((run, samples.unwrap_or_default()));
    }

    fn measure(&mut self, run: &mut Run, report: &Report) -> Option<Vec<Option<Sample>>> {
        let reports = std::slice::from_ref(report);
        let is_valid = !run_selection::valid(reports).is_empty();
        self.has_outage |= !run_selection::without_success(reports).is_empty();
        let (result, message) = (RunResult::of(report), Some(report.answer.message.clone()));
        self.has_thresholds |= !report.thresholds.is_empty();
        (run.status, run.reason) = match result {
            RunResult::Error => (RunStatus::Error, message),
            RunResult::Fail => (RunStatus::Failed, message),
            _ if !is_valid => (
                RunStatus::Invalid,
                Some(run_selection::exclusion_reason(report).1.to_owned()),
            ),
            RunResult::Inconclusive => (RunStatus::Ok, message),
            RunResult::Pass | RunResult::Completed => (RunStatus::Ok, None),
        };
        let added = match self.chosen {
            _ if !is_valid || result == RunResult::Error => return None,
            0 => columns::default_columns(report),
            _ => columns::error_columns(report),
        };
        for column in added.iter().flat_map(|text| ColumnSpec::parse(text)) {
            if self.columns.iter().all(|known| known.spec != column.spec) {
                self.columns.push(column);
            }
        }
        let observations = observations(report);
        let sample = |column: &ColumnSpec| column.sample(report, &observations);
        Some(self.columns.iter().map(sample).collect())
    }

    /// If a later run added a default column, removes all runs and returns true. The caller must add them again.
    pub fn clear_if_incomplete(&mut self) -> bool {
        let mut records = self.variants.values().flatten();
        let is_incomplete =
            records.any(|(_, samples)| (1..self.columns.len()).contains(&samples.len()));
        self.variants.retain(|_, _| !is_incomplete);
        is_incomplete
    }

    /// Returns the levels that the runs have for the factor with this index.
    pub fn levels(&self, factor: usize) -> Vec<String> {
        let variants = self.variants.keys();
        variants.map(|levels| levels[factor].clone()).collect()
    }

    /// `baseline` is the result of [`factors::baseline`].
    pub fn finish(
        mut self,
        factors: Vec<Factor>,
        baseline: (usize, usize),
        fail_on_inconclusive: bool,
    ) -> (Table, Answer) {
        for records in self.variants.values_mut() {
            records.sort_by_key(|(run, _)| run.repetition);
        }
        // Even without a valid run, a cell must show the reason.
        if self.columns.is_empty() {
            self.columns
                .extend(ColumnSpec::parse(columns::RUN_DURATION));
        }
        let mut table = self.lay_out(factors, baseline);
        let may_hide_regression = self.add_columns(&mut table);
        table.slopes = slopes::find(&table);
        table.conclusions = conclusion::statements(&table, baseline.0);
        let answer = self.result(&table, may_hide_regression, fail_on_inconclusive);
        (table, answer)
    }

    fn lay_out(&self, factors: Vec<Factor>, (factor, level): (usize, usize)) -> Table {
        // The key is the position of each other level, and then that of the compared level.
        let mut rows = BTreeMap::new();
        for (levels, records) in &self.variants {
            let position = |(factor, level): (&Factor, &String)| {
                factor.levels.iter().position(|known| known == level)
            };
            let mut others: Vec<_> = factors.iter().zip(levels).map(position).collect();
            let own = others.get_mut(factor).and_then(Option::take);
            let row = Row {
                levels: levels.clone(),
                runs: records.iter().map(|(run, _)| run.clone()).collect(),
                ..Row::default()
            };
            rows.insert((others, own), row);
        }
        let keys: Vec<_> = rows.keys().cloned().collect();
        for ((others, _), row) in rows.iter_mut().filter(|((_, own), _)| *own != Some(level)) {
            row.baseline_row = keys.binary_search(&(others.clone(), Some(level))).ok();
        }
        Table {
            baseline: factors.get(factor).map(|factor| Baseline {
                factor: factor.name.clone(),
                level: factor.levels[level].clone(),
            }),
            factors,
            rows: rows.into_values().collect(),
            ..Table::default()
        }
    }

    /// Returns true if a gated column may hide a regression.
    fn add_columns(&self, table: &mut Table) -> bool {
        let comparisons = table.rows.iter().filter_map(|row| row.baseline_row).count();
        let mut may_hide_regression = false;
        for (index, ColumnSpec { spec, title }) in self.columns.iter().enumerate() {
            let samples_of = |row: &Row| {
                let records = self.variants[&row.levels].iter();
                records
                    .map(|(_, samples)| samples.get(index)?.as_ref())
                    .collect()
            };
            let samples: Vec<Vec<Option<&Sample>>> = table.rows.iter().map(samples_of).collect();
            let values: Vec<_> = samples
                .iter()
                .flatten()
                .flatten()
                .map(|sample| &sample.measured)
                .collect();
            let is_chosen = index < self.chosen;
            let is_needless = match self.chosen {
                // Not every component has usage metrics, and reports of earlier releases lack the throughput.
                0 => {
                    values.is_empty() && (spec.is_on_components() || spec.is_on(REQUEST_THROUGHPUT))
                }
                // The user's columns are followed by an error column only if there are errors.
                _ => !is_chosen && values.iter().all(|measured| measured.value == 0.0),
            };
            if is_needless {
                continue;
            }
            let unit = values.first().map_or("", |measured| &measured.unit);
            let measure = spec.measure(unit);
            let is_gated = !self.tolerances.is_empty()
                && (is_chosen || !measure.is_informational(&self.tolerances));
            let share = match index {
                0 => FIRST_COLUMN_SHARE,
                _ => (1.0 - FIRST_COLUMN_SHARE) / (self.columns.len() - 1) as f64,
            };
            let test = ColumnTest {
                measure,
                is_logarithmic: measure != Measure::ErrorRatio
                    && values.iter().all(|measured| measured.value > 0.0),
                alpha: ALPHA / 2.0 * share / comparisons.max(1) as f64,
                tolerance: is_gated.then(|| tolerance(&self.tolerances, measure).unwrap_or(0.0)),
            };
            may_hide_regression |= test.add_cells(&mut table.rows, &samples) && is_gated;
            table.columns.push(Column {
                expression: spec.expression().to_owned(),
                title: title.clone(),
                unit: unit.to_owned(),
                higher_is_better: (measure != Measure::Value).then(|| measure.sign() < 0.0),
                tolerance: test.tolerance,
            });
        }
        may_hide_regression
    }

    fn result(&self, table: &Table, may_hide_regression: bool, is_strict: bool) -> Answer {
        let runs = table.rows.iter().flat_map(|row| &row.runs);
        let describe_runs = |predicate: &dyn Fn(&Run) -> bool, problem: &str| {
            let count = runs.clone().filter(|run| predicate(run)).count();
            let total = kperf_text::count(runs.clone().count(), "run");
            (count > 0).then(|| format!("{count} of {total} {problem}"))
        };
        let is_gate = !self.tolerances.is_empty();
        let (regression, untested) = evaluate_gate(table);
        if let Some(message) =
            regression.or_else(|| describe_runs(&|run| run.status == RunStatus::Failed, "failed"))
        {
            return Answer::new(Outcome::Failed, message);
        }
        // An invalid run is replaceable by other repetitions, unless it has thresholds.
        let needs_all_runs = self.has_thresholds || is_gate && self.has_outage;
        let is_undecided = |run: &Run| {
            run.reason.is_some() && (run.status != RunStatus::Invalid || needs_all_runs)
        };
        let has_empty_row = table.rows.iter().any(|row| row.count(RunStatus::Ok) == 0);
        let doubt = may_hide_regression.then(|| "a regression cannot be ruled out".to_owned());
        let problem = describe_runs(&is_undecided, "had no conclusive result")
            .or(has_empty_row.then(|| "a variant has no valid run".to_owned()))
            .or(untested.filter(|_| is_gate))
            .or(doubt.clone().filter(|_| is_strict));
        let found = table.conclusions.iter().take(1).cloned().chain(doubt);
        let found = Vec::from_iter(found).join("; ");
        match problem {
            Some(problem) => Answer::new(Outcome::Inconclusive, problem),
            None if is_gate || self.has_thresholds => Answer::new(Outcome::Passed, found),
            None => Answer::new(Outcome::Completed, found),
        }
    }
}

/// Describes the first regression, and the first reason why the gate cannot pass.
fn evaluate_gate(table: &Table) -> (Option<String>, Option<String>) {
    let (mut regression, mut untested) = (None, None);
    if table.rows.len() < 2 {
        untested = Some("a tolerance needs at least two variants".to_owned());
    }
    for (index, row) in table.rows.iter().enumerate() {
        let variant = table.variant_name(row);
        let is_baseline = table.rows.iter().any(|row| row.baseline_row == Some(index));
        let cells = table.columns.iter().zip(&row.cells);
        for (Column { title, .. }, cell) in cells.filter(|(column, _)| column.tolerance.is_some()) {
            let change = cell.change.unwrap_or_default();
            let values = cell.values.iter().flatten().count();
            let lacks_values =
                values < row.count(RunStatus::Ok).max(2) || 2 * values < row.runs.len();
            if change.exceeds_tolerance {
                regression.get_or_insert(format!("{title} regressed with {variant}"));
            } else if lacks_values {
                untested.get_or_insert(format!("too few valid runs of {variant} have {title}"));
            } else if !is_baseline && change.verdict == Verdict::NotTested {
                untested.get_or_insert(format!("{title} could not be tested for {variant}"));
            }
        }
    }
    (regression, untested)
}

/// Returns ` (size=10, kind=a)`: the row's levels of all factors but one.
fn other_levels(table: &Table, row: &Row, excluded: usize) -> String {
    let pairs = table.factors.iter().zip(&row.levels);
    let mut pairs: Vec<_> = pairs
        .map(|(factor, level)| format!("{}={level}", factor.name))
        .collect();
    pairs.remove(excluded);
    match pairs.is_empty() {
        true => String::new(),
        false => format!(" ({})", pairs.join(", ")),
    }
}
