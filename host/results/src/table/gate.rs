//! Evaluates the columns that have a tolerance, and the metrics that only `compare` has.
//!
//! A gate is a table that fails on a regression. Each of its rows is a variant, which is tested against its baseline's row.
//! The gate has two sources: the cells of the table ([`Gate::evaluate`]), and a full comparison of each variant's reports
//! with those of its baseline ([`Gate::add_comparisons`]). A change is *undecided* if the runs neither confirm nor rule out
//! a regression.

use std::{collections::BTreeMap, iter::zip};

use kperf_report::{Outcome, Report};
use run_result::experiment::{Row, RunStatus, Table};

use super::{compared_columns::VariantComparison, noise::Advisor, slopes};
use crate::compare::{
    Cause, Comparison, MAX_REPETITIONS, Measure, Stopping, Tolerance, Verdict, abbreviate_list,
    compare_as_one_of, describe_ruled_out,
    effect::{Effect, Forecast, InconclusiveReason, MIN_RUNS_FOR_FORECAST},
    samples::is_quorum,
};

/// The result of a gate. Each message describes the first problem of its kind.
#[derive(Debug, Default)]
pub(super) struct Gate {
    // From both sources.
    /// The reason why the gate fails.
    pub(super) regression: Option<String>,
    /// The reason why the gate cannot pass, with a remedy.
    pub(super) inconclusive_reason: Option<String>,
    outlook: Outlook,

    // From the cells.
    /// Noise or resolution that could hide a regression. `--fail-on-inconclusive=false` accepts it.
    pub(super) noise_note: Option<String>,
    /// The regressions that a pass has to rule out in the columns.
    pub(super) ruled_out: Option<String>,
    /// The number of changes that could hide a regression.
    pub(super) undecided: usize,

    // From the comparisons.
    /// Like `noise_note`, for the primary metrics of `compare`.
    pub(super) comparison_note: Option<String>,
    /// The most relevant measure in which `compare` found a regression.
    pub(super) regressed_measure: Option<Measure>,
    /// The most relevant measure in which `compare` could not rule out a regression.
    pub(super) undecided_measure: Option<Measure>,
}

/// The state that determines whether more repetitions are useful.
#[derive(Debug, Default)]
struct Outlook {
    /// One entry for each change that could hide a regression.
    forecasts: Vec<(Measure, Forecast)>,
    /// True if a change shows signs of a regression that more runs can confirm or refute.
    has_unconfirmed_change: bool,
    /// True if a few more runs may give each variant enough valid runs.
    awaits_valid_runs: bool,
}

impl Outlook {
    fn add_effect(&mut self, effect: &Effect) {
        let measure = effect.criteria.measure;
        self.forecasts
            .extend(effect.forecast().map(|forecast| (measure, forecast)));
        self.has_unconfirmed_change |=
            effect.inconclusive_reason() == Some(InconclusiveReason::UnknownVariance);
    }

    fn add_comparison(&mut self, comparison: &Comparison) {
        for metric in comparison
            .rows
            .iter()
            .filter(|metric| !metric.is_informational)
        {
            self.forecasts
                .extend(metric.forecast.map(|forecast| (metric.measure, forecast)));
            self.has_unconfirmed_change |= matches!(metric.verdict, Verdict::Unconfirmed(_));
        }
    }

    fn is_undecided(&self) -> bool {
        self.has_unconfirmed_change || self.awaits_valid_runs || !self.forecasts.is_empty()
    }

    /// True if more runs can still lead to a pass, or else confirm a regression.
    fn is_decidable(&self) -> bool {
        let forecasts = || self.forecasts.iter().map(|(_, forecast)| forecast);
        let may_pass = !forecasts().any(|forecast| forecast.is_futile);
        may_pass || forecasts().any(|forecast| forecast.would_fail)
    }
}

impl Gate {
    /// `effects[column][row]` is the change of a cell against its baseline, if the cell could be tested.
    pub(super) fn evaluate(
        table: &Table,
        effects: &[Vec<Option<Effect>>],
        advisor: Advisor<'_>,
    ) -> Self {
        let awaits_valid_runs = table.rows.iter().any(|row| {
            row.runs.len() < MIN_RUNS_FOR_FORECAST && !is_quorum(row.valid_runs(), row.runs.len())
        });
        let mut gate = Self {
            outlook: Outlook {
                awaits_valid_runs,
                ..Outlook::default()
            },
            ..Self::default()
        };
        for (index, (column, column_effects)) in zip(&table.columns, effects).enumerate() {
            if column.tolerance.is_some() {
                gate.evaluate_column(table, index, column_effects, advisor);
            }
        }
        let margins = zip(&table.columns, effects).filter_map(|(column, effects)| {
            let criteria = effects.iter().flatten().next()?.criteria;
            Some((criteria.pass_fraction()?, criteria.measure, &*column.title))
        });
        gate.ruled_out = describe_ruled_out(margins);
        gate
    }

    fn evaluate_column(
        &mut self,
        table: &Table,
        column: usize,
        effects: &[Option<Effect>],
        advisor: Advisor<'_>,
    ) {
        for (row, effect) in zip(&table.rows, effects) {
            self.evaluate_cell(table, column, row, effect.as_ref(), advisor);
        }
        for effect in effects.iter().flatten() {
            self.outlook.add_effect(effect);
            self.undecided += usize::from(effect.may_hide_regression());
        }
        if self.noise_note.is_none() {
            self.noise_note = noise_note(table, column, effects, advisor);
        }
    }

    fn evaluate_cell(
        &mut self,
        table: &Table,
        column: usize,
        row: &Row,
        effect: Option<&Effect>,
        advisor: Advisor<'_>,
    ) {
        if let Some(baseline) = row.baseline_row
            && effect.is_some_and(Effect::exceeds_tolerance)
        {
            let title = &table.columns[column].title;
            let variant = table.variant_name(row);
            let baseline = table.variant_name(&table.rows[baseline]);
            let message = format!("{title} regressed with {variant}, compared with {baseline}");
            self.regression.get_or_insert(message);
        } else if self.inconclusive_reason.is_none() {
            self.inconclusive_reason = inconclusive_reason(table, column, row, effect, advisor);
        }
    }

    /// True if the gate has not decided, and more repetitions can change that.
    pub(super) fn needs_more_runs(&self) -> bool {
        self.outlook.is_undecided() && self.outlook.is_decidable()
    }

    /// Names the tolerances at which the undecided changes would probably pass.
    pub(super) fn describe_decidable_tolerances(&self) -> Option<String> {
        let groups = run_result::group_by(&self.outlook.forecasts, |(measure, _)| Some(*measure));
        let flags = groups.into_iter().map(|(measure, forecasts)| {
            let tolerances = forecasts.iter().map(|(_, forecast)| forecast.tolerance);
            let percent = (100.0 * tolerances.fold(0.0, f64::max)).ceil();
            (1.0 + percent / 100.0 <= run_result::comparison::MAX_FACTOR)
                .then(|| format!("--tolerance '{measure} {percent}%'"))
        });
        let flags = flags.collect::<Option<Vec<_>>>()?.join(" ");
        (!flags.is_empty()).then(|| format!("{MAX_REPETITIONS} repetitions could decide {flags}"))
    }

    /// Adds the result of `compare` for each variant, because the default columns are only a selection of its metrics.
    /// `reports` has the runs of each variant, by the levels of its row.
    pub(super) fn add_comparisons(
        &mut self,
        table: &Table,
        reports: &BTreeMap<Vec<String>, Vec<Report>>,
        tolerances: &[Tolerance],
        stopping: Stopping,
    ) -> Vec<VariantComparison> {
        let pairs = Vec::from_iter(table.rows.iter().enumerate().filter_map(|(index, row)| {
            let baseline = row.baseline_row?;
            let before = reports.get(&table.rows[baseline].levels)?;
            let after = reports.get(&row.levels)?;
            Some(([baseline, index], before, after))
        }));
        let mut comparisons = Vec::new();
        for &(rows, before, after) in &pairs {
            let mut comparison =
                compare_as_one_of(pairs.len(), stopping, before, after, tolerances);
            let [baseline, variant] = rows.map(|row| table.variant_name(&table.rows[row]));
            self.outlook.add_comparison(&comparison);
            let context = format!("with {variant}, compared with {baseline}");
            match comparison.outcome() {
                Outcome::Failed => self.record_regression(&comparison, &context),
                Outcome::Inconclusive => self.record_inconclusive(&comparison, &context),
                Outcome::Passed => {
                    // The note names only a few metrics, so those that worsened most come first.
                    comparison.rows.sort_by(|a, b| {
                        let [a, b] = [a, b].map(|row| row.measure.sign() * row.change);
                        b.total_cmp(&a)
                    });
                    // This gives the comparison an inconclusive reason if noise could hide a regression. For the gate,
                    // that reason is only a note.
                    comparison.fail_on_inconclusive();
                    self.record_noise(&comparison, &variant);
                }
                // Without a tolerance, a comparison completes instead of passing.
                _ => self.record_noise(&comparison, &variant),
            }
            comparisons.push(VariantComparison { rows, comparison });
        }
        comparisons
    }

    fn record_regression(&mut self, comparison: &Comparison, context: &str) {
        let mut changes = comparison.rows_by_relevance();
        changes.retain(|change| change.is_regression());
        self.regressed_measure = self
            .regressed_measure
            .or(changes.first().map(|change| change.measure));
        let regressions = changes.iter().filter_map(|change| {
            Some(format!(
                "{}: {}",
                change.title(),
                change.describe_regression()?
            ))
        });
        let regressions = abbreviate_list(regressions.collect());
        self.regression
            .get_or_insert(format!("regression {context}, in {regressions}"));
    }

    fn record_inconclusive(&mut self, comparison: &Comparison, context: &str) {
        let reason = comparison.inconclusive_reason();
        let reason = reason.map_or_else(|| comparison.summary(), str::to_owned);
        self.inconclusive_reason
            .get_or_insert(format!("{context}, {reason}"));
    }

    fn record_noise(&mut self, comparison: &Comparison, variant: &str) {
        if self.comparison_note.is_some() {
            return;
        }
        let reason = comparison.inconclusive_reason();
        self.comparison_note = reason.map(|reason| format!("with {variant}, {reason}"));
        let changes = comparison.rows_by_relevance();
        let undecided = changes.iter().find(|change| change.may_hide_regression);
        self.undecided_measure = undecided.map(|change| change.measure);
    }
}

/// Why a cell without a regression cannot pass, with a remedy. `None` if nothing but noise stands in its way.
fn inconclusive_reason(
    table: &Table,
    column: usize,
    row: &Row,
    effect: Option<&Effect>,
    advisor: Advisor<'_>,
) -> Option<String> {
    let (title, variant) = (&table.columns[column].title, table.variant_name(row));
    let values = row.cells[column].values.iter().flatten().count();
    if table.rows.len() < 2 {
        return Some("a tolerance needs at least two variants; add --vary".to_owned());
    }
    if values < row.count(RunStatus::Ok) {
        return Some(match table.has_values(column) {
            true => format!(
                "not every valid run of {variant} has {title}; check the warnings of its runs, or leave out the column"
            ),
            false => format!("no run has a value for {title}; check the column's name and labels"),
        });
    }
    if !is_quorum(values, row.runs.len()) {
        return Some(format!(
            "too few valid runs of {variant} have {title}; {}",
            advisor.add_runs()
        ));
    }
    let Some(baseline) = row.baseline_row.map(|index| &table.rows[index]) else {
        let is_baseline = |other: &Row| {
            other
                .baseline_row
                .is_some_and(|index| std::ptr::eq(&table.rows[index], row))
        };
        return (!table.rows.iter().any(is_baseline))
            .then(|| format!("{title} could not be tested for {variant}; add the runs of the variant to compare it with"));
    };
    // Without an effect, the baseline lacks values, which its own row reports.
    let effect = effect?;
    Some(match effect.inconclusive_reason()? {
        InconclusiveReason::Outage => format!(
            "{title} may have regressed with {variant}: {}; {}",
            Cause::Outage,
            Cause::Outage.remedy()
        ),
        InconclusiveReason::UnknownVariance => format!(
            "{title} may have regressed with {variant}, but the runs vary too much to confirm it; {}",
            advisor.remedy(&[effect])
        ),
        InconclusiveReason::Bounds => {
            let reason = [row, baseline]
                .iter()
                .find_map(|row| row.cells[column].reason.as_deref());
            let reason = reason.unwrap_or("the change is close to the tolerance; add runs");
            format!("{title} could not be tested for {variant}: {reason}")
        }
    })
}

/// Describes the undecided changes of the column with this index, if there are any.
fn noise_note(
    table: &Table,
    index: usize,
    effects: &[Option<Effect>],
    advisor: Advisor<'_>,
) -> Option<String> {
    let (column, mut effects) = (&table.columns[index], effects.iter().flatten());
    let undecided = Vec::from_iter(
        effects
            .clone()
            .filter(|effect| effect.may_hide_regression()),
    );
    let extent = advisor.describe(column, &undecided)?;
    // Unless the first column has a significant change or a slope, the headline (the table's first conclusion)
    // describes its noise.
    let is_headline = index == 0
        && !effects.any(|effect| effect.is_worse() || effect.is_better())
        && slopes::describe(table, index).is_empty();
    match is_headline {
        true => table.conclusions.first().cloned(),
        false => Some(format!(
            "a regression of {} cannot be ruled out. {extent}",
            column.title
        )),
    }
}

/// Returns `the gate compared release=1.34 with release=1.33, separately for each contentType`.
pub(super) fn describe_comparison(table: &Table) -> Option<String> {
    let baseline = table.baseline.as_ref()?;
    let varied = table
        .factors
        .iter()
        .filter(|factor| factor.levels.len() > 1);
    let (compared, others): (Vec<_>, Vec<_>) =
        varied.partition(|factor| factor.name == baseline.factor);
    let levels = compared
        .first()?
        .levels
        .iter()
        .filter(|level| **level != baseline.level);
    let (name, levels) = (&baseline.factor, abbreviate_list(levels.cloned().collect()));
    let text = format!(
        "the gate compared {name}={levels} with {name}={}",
        baseline.level
    );
    Some(
        match Vec::from_iter(others.iter().map(|factor| factor.name.as_str())).join(" and ") {
            others if others.is_empty() => text,
            others => {
                format!("{text}, separately for each {others} (--baseline selects the comparison)")
            }
        },
    )
}
