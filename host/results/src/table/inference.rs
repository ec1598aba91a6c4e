//! Estimates the cells of one column, and tests their changes against the baseline.
//!
//! Each row is a variant, and its samples form a *group*. A repetition runs every variant once, so *drift*, a slow change
//! of the environment, affects the runs of one repetition alike.

use std::{collections::BTreeMap, iter::zip, ops::RangeFrom};

use run_result::experiment::{Bound, Cell, Change, Interval, Row, RunStatus, Verdict};

use super::{columns::Reading, footnote};
use crate::{
    compare::{
        Measure, Stopping,
        effect::{Criteria, Effect, InconclusiveReason},
        samples::{LAG_REMEDY, Sample, Samples},
    },
    estimate::Estimate,
    statistics::{estimate, pooled_variance::PooledVariance},
};

/// The number of other variants that must estimate the drift. With fewer, one noisy variant would distort the median.
const MIN_DRIFT_VARIANTS: usize = 3;
/// More variants take time, and hardly improve the median.
const MAX_DRIFT_VARIANTS: usize = 16;
/// The variance of a median of many values, relative to that of their mean.
const MEDIAN_VARIANCE_RATIO: f64 = std::f64::consts::FRAC_PI_2;

/// The pooled variance of the variants that have the same repetitions.
type Pools = BTreeMap<Vec<Option<usize>>, PooledVariance>;

pub(super) struct ColumnTest {
    pub(super) measure: Measure,
    pub(super) is_logarithmic: bool,
    /// The one-sided significance level of each cell.
    pub(super) alpha: f64,
    /// All columns of a run lack the same work, so that test is not corrected for their number.
    pub(super) missing_work_alpha: f64,
    pub(super) stopping: Stopping,
    pub(super) is_gated: bool,
    /// `None` unless the column is gated, and the user has set a tolerance for its measure.
    pub(super) tolerance: Option<f64>,
    /// The regression that a pass has to rule out.
    pub(super) pass_margin: Option<f64>,
    /// True if the table has an error ratio with a tolerance.
    pub(super) tolerates_failures: bool,
}

impl ColumnTest {
    /// Appends a cell to each row. `readings` has an entry for each run of each row. Returns the effect of each row that
    /// could be tested, and the values on which each cell is based.
    pub(super) fn add_cells(
        &self,
        rows: &mut [Row],
        readings: &[Vec<Option<&Reading>>],
    ) -> (Vec<Option<Effect>>, Vec<Vec<f64>>) {
        let mut indices = 0..;
        let (cells, groups): (Vec<Cell>, Vec<Samples>) = zip(&*rows, readings)
            .map(|(row, readings)| self.summarise(row, readings, &mut indices))
            .unzip();
        let pools = pools(&groups);
        let mut effects = Vec::new();
        for (index, (row, mut cell)) in zip(rows, cells).enumerate() {
            let pair = row.baseline_row.map(|baseline| [baseline, index]);
            let pair = pair.filter(|pair| pair.iter().all(|row| !groups[*row].is_empty()));
            let effect = pair.and_then(|pair| self.effect(&groups, pair, &pools));
            cell.change =
                pair.map(|pair| self.change(pair.map(|row| groups[row].mean()), effect.as_ref()));
            row.cells.push(cell);
            effects.push(effect);
        }
        let unscaled = |group: &Samples| {
            let values = group.values().into_iter();
            values.map(|value| self.unscaled(value)).collect()
        };
        (effects, groups.iter().map(unscaled).collect())
    }

    fn unscaled(&self, value: f64) -> f64 {
        if self.is_logarithmic {
            value.exp()
        } else {
            value
        }
    }

    /// `indices` numbers the runs of all rows.
    fn summarise(
        &self,
        row: &Row,
        readings: &[Option<&Reading>],
        indices: &mut RangeFrom<usize>,
    ) -> (Cell, Samples) {
        let (mut cell, mut all) = (Cell::default(), Samples::default());
        let has_value = readings.iter().any(Option::is_some);
        for ((run, reading), index) in zip(&row.runs, readings).zip(indices) {
            cell.values
                .push(reading.map(|reading| reading.estimate.value));
            let Some(reading) = reading else {
                if matches!(run.status, RunStatus::Ok | RunStatus::Failed) {
                    let runs = if has_value { "not every" } else { "no" };
                    cell.reason = Some(format!("{runs} run has a matching value"));
                }
                continue;
            };
            // As in `compare`, peaks that were sampled alike are comparable.
            let bound = reading.bound.filter(|_| self.measure == Measure::Memory);
            let peak = bound.map(|_| Estimate::exact(reading.estimate.value));
            all.0.push(Sample {
                bound,
                repetition: run.repetition,
                run: index,
                ..reading.details.with_estimate(
                    peak.as_ref().unwrap_or(&reading.estimate),
                    self.is_logarithmic,
                    reading.is_saturated,
                )
            });
            cell.bound = Bound::combine(cell.bound, reading.bound);
        }
        let measured = readings.iter().flatten();
        let unit = measured.clone().next().map_or("", |reading| &reading.unit);
        let footnotes = measured.filter_map(|reading| reading.footnote.as_ref());
        cell.reason = cell.reason.or_else(|| footnote::merge(footnotes, unit));
        let samples = all.without_lagged(
            self.measure
                .scaled_regression(self.tolerance.unwrap_or(0.0)),
        );
        if samples.len() < all.len() {
            let (excluded, valid) = (all.len() - samples.len(), row.valid_runs());
            cell.reason = Some(format!(
                "excludes {excluded} of the {valid} valid runs, which send lag distorted; {LAG_REMEDY}"
            ));
        }
        let estimate = estimate(&samples.values());
        cell.estimate = estimate.map(|estimate| self.unscaled(estimate.mean));
        if let Some(margin) = estimate.and_then(|estimate| estimate.ci95)
            && cell.bound.is_none()
        {
            let ends = [-margin, margin].map(|margin| self.unscaled(samples.mean() + margin));
            cell.interval = interval(match self.measure {
                Measure::ErrorRatio => ends.map(|end| end.clamp(0.0, 1.0)),
                _ => ends,
            });
        }
        (cell, samples)
    }

    /// `pair` has the indices of the baseline and of the compared group.
    fn effect(&self, groups: &[Samples], pair: [usize; 2], pools: &Pools) -> Option<Effect> {
        let [before, after] = pair.map(|row| &groups[row]);
        let criteria = self.criteria(before);
        if !self.is_logarithmic {
            return Effect::between(before, after, criteria);
        }
        let mut effect = between_without_drift(groups, pair, criteria)?;
        // The variance of all variants gives a more sensitive test. It cannot fail a gate, but can call for more runs.
        if self.is_gated && before.repetitions() == after.repetitions() {
            let own = PooledVariance::new(
                &[before.values(), after.values()],
                before.is_paired_with(after),
            )?;
            let pool = pools.get(&before.repetitions()).unwrap_or(&own);
            effect
                .error
                .add_optimistic_test(pool.std_error(own, before.len()));
        }
        Some(effect)
    }

    fn criteria(&self, before: &Samples) -> Criteria {
        let mut criteria = match self.is_logarithmic || self.measure == Measure::ErrorRatio {
            true => Criteria::new(self.measure, self.alpha, self.tolerance),
            false => Criteria::linear(self.measure, self.alpha, self.tolerance, before.mean()),
        };
        criteria.is_two_sided = self.measure == Measure::Value;
        criteria.missing_work_alpha = self.missing_work_alpha.max(self.alpha);
        criteria.tolerates_failures = self.tolerates_failures;
        criteria
            .with_pass_margin(self.pass_margin)
            .with_stopping(self.stopping)
    }

    fn change(&self, means: [f64; 2], effect: Option<&Effect>) -> Change {
        let [before, after] = means.map(|mean| self.unscaled(mean));
        let untested = Change {
            absolute: after - before,
            relative: (before.min(after) > 0.0 && self.measure != Measure::ErrorRatio)
                .then(|| after / before - 1.0),
            ..Change::default()
        };
        let Some(effect) = effect else {
            return untested;
        };
        let ends = effect.interval(self.alpha);
        Change {
            interval: change_interval(ends).filter(|_| self.is_logarithmic),
            verdict: match effect.is_worse() {
                _ if effect.inconclusive_reason() == Some(InconclusiveReason::Bounds) => {
                    Verdict::NotTested
                }
                true if self.measure == Measure::Value => Verdict::Changed,
                true => Verdict::Regression,
                false if effect.is_better() => Verdict::Improvement,
                false => Verdict::NotSignificant,
            },
            exceeds_tolerance: self.is_gated && effect.exceeds_tolerance(),
            inconclusive: self.is_gated
                && !effect.exceeds_tolerance()
                && (effect.may_hide_regression() || effect.inconclusive_reason().is_some()),
            ..untested
        }
    }
}

/// JSON cannot represent infinity.
pub(super) fn interval([low, high]: [f64; 2]) -> Option<Interval> {
    (high - low).is_finite().then_some(Interval { low, high })
}

/// Converts the ends of a difference of logarithms. If bounds leave one end open, the other end still limits the size of
/// a significant change.
fn change_interval([low, high]: [f64; 2]) -> Option<Interval> {
    let is_informative = (high - low).is_finite() || low > 0.0 || high < 0.0;
    let ends = [low.exp_m1(), high.exp_m1().clamp(-1.0, f64::MAX)];
    interval(ends).filter(|_| is_informative)
}

fn pools(groups: &[Samples]) -> Pools {
    let designs = run_result::group_by(groups, |group| Some(group.repetitions()));
    let pools = designs.into_iter().filter_map(|(repetitions, groups)| {
        let values = Vec::from_iter(groups.iter().map(|group| group.values()));
        let is_paired = groups.iter().all(|group| group.is_paired_with(groups[0]));
        Some((repetitions, PooledVariance::new(&values, is_paired)?))
    });
    pools.collect()
}

/// Subtracts the drift of each repetition from both groups before the test. The drift is the median deviation of the
/// other variants from their means.
fn between_without_drift(
    groups: &[Samples],
    pair: [usize; 2],
    criteria: Criteria,
) -> Option<Effect> {
    let mut adjusted = pair.map(|row| groups[row].clone());
    let others: Vec<(&Samples, f64)> = (groups.iter().enumerate())
        .filter(|(row, group)| {
            !pair.contains(row) && adjusted.iter().all(|own| own.is_paired_with(group))
        })
        .map(|(_, group)| (group, group.mean()))
        .take(MAX_DRIFT_VARIANTS)
        .collect();
    if others.len() < MIN_DRIFT_VARIANTS {
        return Effect::between(&adjusted[0], &adjusted[1], criteria);
    }
    for run in 0..adjusted[0].len() {
        let mut deviations =
            Vec::from_iter(others.iter().map(|(group, mean)| group.0[run].value - mean));
        deviations.sort_by(f64::total_cmp);
        let drift = f64::midpoint(
            deviations[(others.len() - 1) / 2],
            deviations[others.len() / 2],
        );
        for group in &mut adjusted {
            group.0[run].value -= drift;
            // Unpair the runs. With the drift removed, a paired test gains nothing, but shares the significance level.
            group.0[run].repetition = None;
        }
    }
    let [before, after] = &adjusted;
    let mut effect = Effect::between(before, after, criteria)?;
    // Both groups now contain the error of the median. With equal noise, it has this share of their variance.
    let share = MEDIAN_VARIANCE_RATIO / (others.len() as f64 + MEDIAN_VARIANCE_RATIO);
    effect
        .error
        .discount_shared_error(&before.values(), &after.values(), share);
    Some(effect)
}
