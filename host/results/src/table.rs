//! Tabulates runs: one row for each variant, and one column for each metric.
//!
//! A *factor* is a name that varies between runs, a *level* is one of its values, and a *variant* has one level of each
//! factor. A row is compared with the row that differs from it only in having the baseline's level.
//!
//! A table with tolerances is a *gate*, which fails on a regression. Unless the user chooses the columns, they come from
//! the reports, and a gate also tests all metrics of `compare`.

mod columns;
mod compared_columns;
mod conclusion;
mod duration;
pub mod factors;
mod failures;
mod footnote;
mod gate;
mod inference;
mod noise;
mod round_trip;
mod slopes;

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Answer, Finding, Labels, Outcome, Report};
use run_result::{
    RunResult, ThresholdRow, ThresholdStatus,
    experiment::{Baseline, Column, Factor, Row, Run, RunStatus, Table},
    names::metric::REQUEST_THROUGHPUT,
};

pub use self::columns::{ColumnSpec, DERIVED_COLUMNS};
use self::{
    columns::Reading, gate::Gate, inference::ColumnTest, noise::Advisor, round_trip::RoundTrips,
};
use crate::{
    compare::{
        LoadIntensities, Measure, Obstacle, Stopping, Tolerance, effect::Effect,
        metric_extraction::measures, pass_margin, run_selection, samples::is_quorum, tolerance,
        tolerates_failures, trim, unused_tolerance, unused_tolerance_findings,
    },
    controller_bottlenecks::VariantBottlenecks,
    overall_result::{has_unaccounted_work, no_success_outcome},
    threshold::undelivered_load,
};

/// The probability of any false difference or slope in a table (weighted Bonferroni correction).
const ALPHA: f64 = 0.05;
/// The first column's share of [`ALPHA`]. Further columns therefore do not weaken the main result.
const FIRST_COLUMN_SHARE: f64 = 0.7;

/// A label of the table's document: the number of gated changes that could hide a regression. Absent if there are none.
pub(crate) const INCONCLUSIVE_LABEL: &str = "inconclusive";
/// A label of the table's document: the measure in which `compare` found a regression, or else could not rule one out.
pub(crate) const MEASURE_LABEL: &str = "measure";

/// A run, and its reading for each column that was known when the run was added.
type Record = (Run, Vec<Option<Reading>>);

/// A table and its result.
pub struct FinishedTable {
    pub table: Table,
    pub answer: Answer,
    /// The labels of the table's document.
    pub labels: Labels,
    /// True if the table is a gate that has not decided, and more repetitions can change that.
    pub needs_more_runs: bool,
}

#[derive(Default)]
pub struct TableBuilder {
    columns: Vec<ColumnSpec>,
    /// The number of leading columns that the user chose.
    chosen: usize,
    tolerances: Vec<Tolerance>,
    /// Keyed by the levels of the variant.
    variants: BTreeMap<Vec<String>, Vec<Record>>,
    /// The trimmed reports of each variant. Empty unless the table is a gate with default columns.
    compared: BTreeMap<Vec<String>, Vec<Report>>,
    round_trips: RoundTrips,
    bottlenecks: VariantBottlenecks,
    loads: LoadIntensities,
    /// Set if the CPU of the machine has limited a valid run.
    machine_limit: Option<Obstacle>,
    has_thresholds: bool,
    /// Includes the thresholds that a benchmark evaluates itself.
    has_any_thresholds: bool,
    /// The titles of the thresholds that any run failed.
    failed_thresholds: BTreeSet<String>,
    /// Whether a run ended early, or all of its requests or of a workflow's iterations failed. The remaining runs are the
    /// better ones, so they cannot stand in for that run.
    has_outage: bool,
    /// The reports of the runs that are inconclusive only because the server could not keep up with their load.
    overloaded: BTreeSet<String>,
    is_resumable: bool,
    stopping: Stopping,
    /// The ID of the run in each readable report, by file name.
    run_ids: BTreeMap<String, String>,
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

    /// Set this if the runs are those of one experiment, to which `--resume` can add repetitions.
    pub fn set_resumable(&mut self, is_resumable: bool) {
        self.is_resumable = is_resumable;
    }

    pub fn set_stopping(&mut self, stopping: Stopping) {
        self.stopping = stopping;
    }

    /// A gate cannot pass unless all reports that are passed to this function have the same load.
    pub fn expect_same_load(&mut self, report: &Report) {
        self.loads.add(report);
    }

    /// Adds a run. Its report, if there is one, determines its status.
    pub fn add(&mut self, levels: Vec<String>, mut run: Run, report: Option<&Report>) {
        let readings = report.and_then(|report| self.evaluate_run(&mut run, report));
        if let Some(report) = report.filter(|_| readings.is_some()) {
            self.round_trips.add(&levels, report);
            self.bottlenecks.add(&levels, report);
            self.machine_limit = self
                .machine_limit
                .take()
                .or_else(|| Obstacle::from_machine(report));
        }
        self.run_ids
            .extend(report.map(|report| (run.report.clone(), report.run_id.clone())));
        let is_compared = self.chosen == 0 && self.is_gate();
        if let Some(report) = report.filter(|report| is_compared && !self.gate_excludes(report)) {
            let mut report = report.clone();
            trim(&mut report);
            self.compared
                .entry(levels.clone())
                .or_default()
                .push(report);
        }
        let records = self.variants.entry(levels).or_default();
        records.push((run, readings.unwrap_or_default()));
    }

    /// True if the values of an inconclusive run describe another test, so that they must not decide a gate.
    fn gate_excludes(&self, report: &Report) -> bool {
        self.is_gate()
            && RunResult::of(report) == RunResult::Inconclusive
            && has_unaccounted_work(report)
    }

    /// Sets the status of `run`, records its problems, and adds the columns that its report calls for. Returns a reading
    /// for each column, or `None` if the values of the run must not be used.
    fn evaluate_run(&mut self, run: &mut Run, report: &Report) -> Option<Vec<Option<Reading>>> {
        let reports = std::slice::from_ref(report);
        let is_valid = !run_selection::valid(reports).is_empty();
        self.has_outage |= run_selection::has_ended_early(report)
            || !run_selection::without_success(reports).is_empty();
        let (result, message) = (RunResult::of(report), Some(report.answer.message.clone()));
        let is_excluded = self.gate_excludes(report);
        if is_valid && result == RunResult::Inconclusive {
            if no_success_outcome(report).is_some() {
                self.has_outage = true;
            } else if undelivered_load(report).is_some() && !has_unaccounted_work(report) {
                self.overloaded.insert(run.report.clone());
            }
        }
        self.has_thresholds |= report
            .thresholds
            .iter()
            .any(|threshold| !threshold.implicit);
        let thresholds = ThresholdRow::from_report(report);
        self.has_any_thresholds |= !thresholds.is_empty();
        let failed = thresholds
            .into_iter()
            .filter(|row| result == RunResult::Fail && row.status == ThresholdStatus::Failed);
        self.failed_thresholds.extend(failed.map(|row| row.title));
        (run.status, run.reason) = match result {
            RunResult::Error => (RunStatus::Error, message),
            RunResult::Fail => (RunStatus::Failed, message),
            _ if !is_valid => (
                RunStatus::Invalid,
                Some(run_selection::exclusion_reason(report).1),
            ),
            RunResult::Inconclusive if is_excluded => (RunStatus::Invalid, message),
            RunResult::Inconclusive => (RunStatus::Ok, message),
            RunResult::Pass | RunResult::Completed => (RunStatus::Ok, None),
        };
        let added = match self.chosen {
            _ if !is_valid || is_excluded || result == RunResult::Error => return None,
            0 => columns::default_columns(report),
            _ => columns::error_columns(report),
        };
        for column in added.iter().flat_map(|text| ColumnSpec::parse(text)) {
            if self.columns.iter().all(|known| known.spec != column.spec) {
                self.columns.push(column);
            }
        }
        Some(
            self.columns
                .iter_mut()
                .map(|column| column.read(report))
                .collect(),
        )
    }

    /// If a later run added a default column, removes all runs and returns true. The caller must add them again.
    pub fn clear_if_incomplete(&mut self) -> bool {
        let mut records = self.variants.values().flatten();
        // A run without any reading is unusable, not incomplete.
        let is_incomplete =
            records.any(|(_, readings)| (1..self.columns.len()).contains(&readings.len()));
        if is_incomplete {
            self.variants.clear();
            self.compared.clear();
            self.round_trips = RoundTrips::default();
            self.bottlenecks = VariantBottlenecks::default();
        }
        is_incomplete
    }

    /// Returns the levels that the runs have for the factor with this index.
    pub fn levels(&self, factor: usize) -> Vec<String> {
        let variants = self.variants.keys();
        variants.map(|levels| levels[factor].clone()).collect()
    }

    /// Returns the warnings about the tolerances that are certain before the first run.
    pub fn tolerance_warnings(columns: &[ColumnSpec], tolerances: &[Tolerance]) -> Vec<String> {
        let measures = columns.iter().map(|column| column.spec.known_measure());
        let mut measures: Vec<_> = measures.collect::<Option<_>>().unwrap_or_default();
        let mut titles = Vec::from_iter(columns.iter().map(|column| &*column.title));
        if !measures.is_empty() && !measures.contains(&Measure::ErrorRatio) {
            measures.push(Measure::ErrorRatio);
            titles.push("errors");
        }
        let findings = unused_tolerance_findings(tolerances, &measures, &titles);
        findings
            .into_iter()
            .map(|finding| finding.message)
            .collect()
    }

    /// Returns a warning for each tolerance that applies to no metric.
    pub fn unused_tolerance_findings(&self) -> Vec<Finding> {
        let (measures, titles) = self.measured();
        unused_tolerance_findings(&self.tolerances, &measures, &titles)
    }

    /// Returns the measures that have values and, if the user chose the columns, their titles.
    fn measured(&self) -> (Vec<Measure>, Vec<&str>) {
        let mut columns = Vec::new();
        for (index, column) in self.columns.iter().enumerate() {
            let mut records = self.variants.values().flatten();
            match records.find_map(|(_, readings)| readings.get(index)?.as_ref()) {
                Some(reading) => columns.push((column.measure(&reading.unit), &*column.title)),
                // Without a value, the measure of the user's column is unknown.
                None if index < self.chosen => return (Vec::new(), Vec::new()),
                None => {}
            }
        }
        let (mut gated, mut titles): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
        let first_runs = self.compared.values().filter_map(|runs| runs.first());
        gated.extend(first_runs.flat_map(|run| measures(run, &self.tolerances)));
        titles.retain(|_| self.chosen > 0);
        (gated, titles)
    }

    /// `baseline` is the result of [`factors::baseline`].
    pub fn finish(
        mut self,
        factors: Vec<Factor>,
        baseline: (usize, usize),
        fail_on_inconclusive: bool,
    ) -> FinishedTable {
        for records in self.variants.values_mut() {
            records.sort_by_key(|(run, _)| run.repetition);
        }
        // Even without a valid run, a cell must show the reason.
        if self.columns.is_empty() {
            self.columns
                .extend(ColumnSpec::parse(columns::RUN_DURATION));
        }
        let (compared_factor, _) = baseline;
        let mut table = self.lay_out(factors, baseline);
        let (effects, measures): (Vec<_>, Vec<_>) =
            self.add_columns(&mut table).into_iter().unzip();
        let advisor = Advisor {
            is_resumable: self.is_resumable,
            rows: &table.rows,
        };
        let round_trips = self.round_trips.changes(&table);
        table.conclusions =
            conclusion::statements(&table, compared_factor, &effects, &round_trips, advisor);
        let mut gate = Gate::evaluate(&table, &effects, advisor);
        let explanations = round_trips.into_iter().map(|change| change.statement);
        table.conclusions.splice(..0, explanations);
        // The summary shows only the first conclusions, so the bottlenecks follow the headline.
        let bottlenecks = self.bottlenecks.statements(&table);
        let position = table.conclusions.len().min(1);
        table.conclusions.splice(position..position, bottlenecks);
        let comparisons =
            gate.add_comparisons(&table, &self.compared, &self.tolerances, self.stopping);
        let mut labels = Labels::new();
        if gate.undecided > 0 {
            labels.insert(INCONCLUSIVE_LABEL.to_owned(), gate.undecided.to_string());
        }
        if let Some(measure) = gate.regressed_measure.or(gate.undecided_measure) {
            labels.insert(MEASURE_LABEL.to_owned(), measure.to_string());
        }
        let (answer, needs_more_runs) = self.result(&table, gate, advisor, fail_on_inconclusive);
        let rows = table.rows.clone();
        let run_id = |row: usize, run: usize| {
            self.run_ids
                .get(&rows[row].runs[run].report)
                .map(String::as_str)
        };
        compared_columns::add(
            &mut table,
            &measures,
            &comparisons,
            &self.tolerances,
            run_id,
        );
        FinishedTable {
            table,
            answer,
            labels,
            needs_more_runs,
        }
    }

    fn lay_out(&self, factors: Vec<Factor>, (factor, level): (usize, usize)) -> Table {
        // The key is the position of each other level, and then that of the compared level. Rows that are compared with
        // each other are therefore adjacent.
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

    /// Adds the columns with their cells and slopes. Returns the effects of the cells and the measure of each column.
    fn add_columns(&self, table: &mut Table) -> Vec<(Vec<Option<Effect>>, Measure)> {
        let lines = slopes::lines(table);
        let comparisons =
            table.rows.iter().filter_map(|row| row.baseline_row).count() + lines.len();
        let tests = comparisons.max(1) as f64 * self.stopping.looks();
        let has_error_ratio = self
            .columns
            .iter()
            .any(|column| column.measure("") == Measure::ErrorRatio);
        let mut effects = Vec::new();
        for (index, column) in self.columns.iter().enumerate() {
            let ColumnSpec { spec, title, .. } = column;
            let readings_of = |row: &Row| {
                let records = self.variants[&row.levels].iter();
                records
                    .map(|(_, readings)| readings.get(index)?.as_ref())
                    .collect()
            };
            let readings: Vec<Vec<Option<&Reading>>> = table.rows.iter().map(readings_of).collect();
            let values: Vec<_> = readings.iter().flatten().flatten().collect();
            let is_chosen = index < self.chosen;
            let is_needless = match self.chosen {
                // Not every component has usage metrics, and not every report has a throughput.
                0 => {
                    values.is_empty() && (spec.is_on_components() || spec.is_on(REQUEST_THROUGHPUT))
                }
                // The user's columns are followed by an error column only if there are errors.
                _ => !is_chosen && values.iter().all(|reading| reading.estimate.value == 0.0),
            };
            if is_needless {
                continue;
            }
            let unit = values.first().map_or("", |reading| &reading.unit);
            let measure = column.measure(unit);
            // Such a column would count the tolerated errors again.
            let repeats_errors = tolerates_failures(&self.tolerances)
                && !values.is_empty()
                && values.iter().all(|reading| reading.is_scheduled_rate);
            let follows_plan = follows_lower_planned_rate(&table.rows, &readings);
            let is_result = column.is_result() && !repeats_errors && !follows_plan;
            let is_gated = self.is_gate()
                && (is_chosen || is_result && !measure.is_informational(&self.tolerances));
            let is_usage = matches!(measure, Measure::Cpu | Measure::Memory | Measure::Requests);
            let share = match index {
                0 => FIRST_COLUMN_SHARE,
                _ => (1.0 - FIRST_COLUMN_SHARE) / (self.columns.len() - 1) as f64,
            };
            let test = ColumnTest {
                measure,
                is_logarithmic: measure != Measure::ErrorRatio
                    && values.iter().all(|reading| reading.estimate.value > 0.0),
                // `ALPHA` covers both directions, whereas each test is one-sided.
                alpha: ALPHA / 2.0 * share / tests,
                missing_work_alpha: crate::compare::OVERALL_LATENCY_ALPHA / tests,
                stopping: self.stopping,
                is_gated,
                tolerance: tolerance(&self.tolerances, measure).filter(|_| is_gated),
                pass_margin: pass_margin(&self.tolerances, measure, is_chosen || !is_usage)
                    .filter(|_| is_gated),
                tolerates_failures: has_error_ratio && tolerates_failures(&self.tolerances),
            };
            let (column_effects, samples) = test.add_cells(&mut table.rows, &readings);
            effects.push((column_effects, measure));
            let slopes = lines
                .iter()
                .filter_map(|line| line.slope(table, table.columns.len(), &samples, test.alpha));
            let slopes = Vec::from_iter(slopes);
            table.slopes.extend(slopes);
            table.columns.push(Column {
                expression: spec.expression().to_owned(),
                title: title.clone(),
                unit: unit.to_owned(),
                higher_is_better: (measure != Measure::Value).then(|| measure.sign() < 0.0),
                tolerance: is_gated.then(|| test.tolerance.unwrap_or(0.0)),
            });
        }
        effects
    }

    fn is_gate(&self) -> bool {
        !self.tolerances.is_empty()
    }

    /// True if the user has set tolerances or thresholds.
    fn has_criteria(&self) -> bool {
        self.is_gate() || self.has_thresholds
    }

    /// Describes the runs whose problems make the whole table inconclusive, with a remedy. A run has a problem if it has a
    /// `reason`.
    fn describe_inconclusive_runs(&self, table: &Table, advisor: Advisor<'_>) -> Option<String> {
        // Other repetitions can stand in for a disturbed measurement, but not for work that the target did not do.
        let has_quorum = table.rows.iter().all(|row| {
            let conclusive = row.runs.iter().filter(|run| run.reason.is_none());
            is_quorum(conclusive.count(), row.runs.len())
        });
        let needs_all_runs = self.has_outage || !self.overloaded.is_empty() || !has_quorum;
        let is_undecided = |run: &Run| match run.status {
            _ if run.reason.is_none() => false,
            // The gate itself counts the valid runs, because more repetitions may give it enough.
            RunStatus::Invalid if self.is_gate() || !self.has_criteria() => self.has_outage,
            RunStatus::Invalid | RunStatus::Ok if self.has_criteria() => needs_all_runs,
            // Without criteria, overload is a result of the table.
            RunStatus::Ok => self.has_any_thresholds || !self.overloaded.contains(&run.report),
            _ => true,
        };
        let has_empty_row = table.rows.iter().any(|row| row.count(RunStatus::Ok) == 0);
        let problem = describe_runs(table, is_undecided, "had no conclusive result")
            .or(has_empty_row.then(|| "a variant has no valid run".to_owned()))?;
        let runs = table.rows.iter().flat_map(|row| &row.runs);
        let stored =
            runs.filter(|run| run.reason.is_some() && self.run_ids.contains_key(&run.report));
        let remedy = advisor.repeat_runs(stored.map(|run| run.report.clone()).collect());
        Some(format!(
            "{problem}; fix the cause in the footnotes, then {remedy}"
        ))
    }

    /// Also returns [`FinishedTable::needs_more_runs`]. If `is_strict`, a gate passes only if it rules out a regression.
    fn result(
        &self,
        table: &Table,
        gate: Gate,
        advisor: Advisor<'_>,
        is_strict: bool,
    ) -> (Answer, bool) {
        let is_gate = self.is_gate();
        let needs_more_runs = gate.needs_more_runs();
        let decidable = (gate.describe_decidable_tolerances())
            .filter(|_| self.stopping == Stopping::Sequential);
        let mut reasons = Vec::from_iter(gate.regression);
        reasons.extend(failures::describe(table, &self.failed_thresholds));
        if !reasons.is_empty() {
            reasons.extend(self.bottlenecks.statements(table));
            return (Answer::new(Outcome::Failed, reasons.join("; ")), false);
        }
        let problem = self.describe_inconclusive_runs(table, advisor);
        let obstacle = (self.loads.obstacle())
            .or_else(|| self.machine_limit.clone())
            .or_else(|| unused_tolerance(&self.tolerances, &self.measured().0))
            .filter(|_| is_gate && is_strict);
        let problem = problem.or(obstacle.map(|obstacle| obstacle.with_remedy()));
        // More repetitions solve neither kind of problem.
        let needs_more_runs = needs_more_runs && problem.is_none();
        let problem = problem.or(gate.inconclusive_reason);
        let is_noisy = gate.noise_note.is_some() || gate.comparison_note.is_some();
        let outcome = match self.has_criteria() || self.has_any_thresholds {
            _ if problem.is_some() || is_strict && is_noisy => Outcome::Inconclusive,
            true => Outcome::Passed,
            false => Outcome::Completed,
        };
        let headline = table.conclusions.first().cloned();
        // Both notes would recommend more runs.
        let comparison_note = gate.comparison_note.filter(|_| gate.noise_note.is_none());
        let ruled_out = gate.ruled_out.filter(|_| !is_noisy);
        let notes = [gate.noise_note, headline, comparison_note, ruled_out];
        let mut parts = match problem {
            Some(problem) => vec![problem],
            None => notes.into_iter().flatten().collect(),
        };
        // The note on the noise of the first column may be the headline.
        parts.dedup();
        parts.extend(decidable);
        parts.extend(gate::describe_comparison(table).filter(|_| is_gate));
        (Answer::new(outcome, parts.join("; ")), needs_more_runs)
    }
}

/// True if a variant has a lower planned rate than its baseline, and all compared variants have kept up with their plan. A
/// lower throughput is then no regression. `readings` has an entry for each run of each row.
fn follows_lower_planned_rate(rows: &[Row], readings: &[Vec<Option<&Reading>>]) -> bool {
    let planned_rate = |row: usize| readings.get(row)?.iter().flatten().next()?.planned_rate;
    let lowers_rate = rows.iter().enumerate().any(|(index, row)| {
        let rates = planned_rate(index).zip(row.baseline_row.and_then(planned_rate));
        rates.is_some_and(|(rate, baseline)| rate < baseline)
    });
    let has_kept_up = rows
        .iter()
        .zip(readings)
        .filter(|(row, _)| row.baseline_row.is_some())
        .flat_map(|(_, readings)| readings.iter().flatten())
        .all(|reading| reading.is_scheduled_rate);
    lowers_rate && has_kept_up
}

/// Returns `2 of 10 runs PROBLEM`, or `None` if no run matches.
fn describe_runs(table: &Table, matches: impl Fn(&Run) -> bool, problem: &str) -> Option<String> {
    let runs = table.rows.iter().flat_map(|row| &row.runs);
    let count = runs.clone().filter(|run| matches(run)).count();
    let total = kperf_text::count(runs.count(), "run");
    (count > 0).then(|| format!("{count} of {total} {problem}"))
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
