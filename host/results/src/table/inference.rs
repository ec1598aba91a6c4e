//! Estimates the cells of one column, and tests their changes against the baseline.
//!
//! Variants with the same repetitions form a randomised complete block design. A two-way analysis of variance removes
//! the drift between repetitions, and pools the variance of all these variants.

use std::collections::BTreeMap;

use run_result::experiment::{Bound, Cell, Change, Interval, Row, RunStatus, Verdict};

use super::columns::Sample;
use crate::{
    compare::{
        Measure,
        significance::{ALPHA_PER_TAIL, EQUIVALENCE_MARGIN, MATERIAL_ERROR_INCREASE, MIN_EFFECT},
    },
    statistics::{estimate, t_critical, welch_satterthwaite},
};

/// With fewer remaining degrees of freedom, blocking costs more power than it gains.
const MIN_BLOCKED_DF: usize = 4;

/// The values of one cell, on the column's scale.
#[derive(Default)]
struct Group {
    values: Vec<f64>,
    repetitions: Vec<Option<usize>>,
    mean: f64,
    min_std_dev: f64,
    /// How far the true mean may be below and above `mean`, because of send lag or bounds.
    bias: [f64; 2],
}

/// The variance of a single run, and its degrees of freedom.
type Variance = (f64, usize);

pub(super) struct ColumnTest {
    pub(super) measure: Measure,
    pub(super) is_logarithmic: bool,
    /// The one-sided significance level of each cell.
    pub(super) alpha: f64,
    pub(super) tolerance: Option<f64>,
}

impl ColumnTest {
    /// Appends a cell to each row. `samples` has an entry for each run of each row. Returns true if a cell may hide a regression.
    pub(super) fn add_cells(&self, rows: &mut [Row], samples: &[Vec<Option<&Sample>>]) -> bool {
        let (cells, groups): (Vec<Cell>, Vec<Group>) = rows
            .iter()
            .zip(samples)
            .map(|(row, samples)| self.summarise(row, samples))
            .unzip();
        let mut designs: BTreeMap<_, Vec<&Group>> = BTreeMap::new();
        for group in groups
            .iter()
            .filter(|group| self.is_logarithmic && group.values.len() > 1)
        {
            designs.entry(&group.repetitions).or_default().push(group);
        }
        let pools: BTreeMap<_, _> = designs
            .into_iter()
            .map(|(key, groups)| (key, residual_variance(&groups)))
            .collect();
        let mut may_hide_regression = false;
        for ((row, mut cell), group) in rows.iter_mut().zip(cells).zip(&groups) {
            if let Some(baseline) = row.baseline_row.map(|index| &groups[index])
                && (baseline.mean + group.mean).is_finite()
            {
                let pool = pools.get(&group.repetitions).copied().flatten();
                let (change, is_unresolved) = self.test(baseline, group, pool);
                cell.change = Some(change);
                may_hide_regression |= is_unresolved;
            }
            row.cells.push(cell);
        }
        may_hide_regression
    }

    fn unscaled(&self, value: f64) -> f64 {
        if self.is_logarithmic {
            value.exp()
        } else {
            value
        }
    }

    fn summarise(&self, row: &Row, samples: &[Option<&Sample>]) -> (Cell, Group) {
        let (mut cell, mut group) = (Cell::default(), Group::default());
        let count = samples.iter().flatten().count() as f64;
        for (run, sample) in row.runs.iter().zip(samples) {
            cell.values.push(sample.map(|sample| sample.measured.value));
            let Some(sample) = sample else {
                if matches!(run.status, RunStatus::Ok | RunStatus::Failed) {
                    let runs = if count > 0.0 { "not every" } else { "no" };
                    cell.reason = Some(format!("{runs} run has a matching value"));
                }
                continue;
            };
            let value = sample.measured.value;
            group.values.push(if self.is_logarithmic {
                value.ln()
            } else {
                value
            });
            group.repetitions.push(run.repetition);
            group.min_std_dev = group.min_std_dev.max(sample.min_std_dev);
            group.bias[usize::from(self.measure.sign() < 0.0)] += sample.lag_bias / count;
            cell.reason = cell.reason.or_else(|| sample.measured.caveat.clone());
            cell.bound = Bound::combine(cell.bound, sample.measured.bound);
        }
        match cell.bound {
            Some(Bound::AtMost) => group.bias[0] = f64::INFINITY,
            Some(Bound::AtLeast) => group.bias[1] = f64::INFINITY,
            Some(Bound::Partial) => group.bias = [f64::INFINITY; 2],
            None => {}
        }
        let estimate = estimate(&group.values);
        group.mean = estimate.map_or(f64::NAN, |estimate| estimate.mean);
        cell.estimate = estimate.map(|estimate| self.unscaled(estimate.mean));
        if let Some(margin) = estimate.and_then(|estimate| estimate.ci95)
            && cell.bound.is_none()
        {
            let ends = [-margin, margin].map(|margin| self.unscaled(group.mean + margin));
            cell.interval = interval(match self.measure {
                Measure::ErrorRatio => ends.map(|end| end.clamp(0.0, 1.0)),
                _ => ends,
            });
        }
        (cell, group)
    }

    /// The difference on the column's scale that corresponds to a regression by `fraction`.
    fn scaled(&self, fraction: f64, baseline: &Group) -> f64 {
        match self.is_logarithmic || self.measure == Measure::ErrorRatio {
            true => self.measure.scaled_regression(fraction),
            false => fraction * baseline.mean.abs(),
        }
    }

    /// Returns the change, and whether it may hide a regression.
    fn test(&self, baseline: &Group, group: &Group, pool: Option<Variance>) -> (Change, bool) {
        let [before, after] = [baseline.mean, group.mean].map(|mean| self.unscaled(mean));
        let mut change = Change {
            absolute: after - before,
            relative: (before.min(after) > 0.0 && self.measure != Measure::ErrorRatio)
                .then(|| after / before - 1.0),
            ..Change::default()
        };
        let Some((std_error, df)) = std_error(baseline, group, pool) else {
            return (change, true);
        };
        let difference = group.mean - baseline.mean;
        let low = difference - group.bias[0] - baseline.bias[1];
        let high = difference + group.bias[1] + baseline.bias[0];
        let margin = t_critical(df, self.alpha) * std_error;
        change.interval = interval([low - margin, high + margin].map(f64::exp_m1))
            .filter(|_| self.is_logarithmic && low.is_finite());
        // Positive means worse. Without a better direction, any change counts against the tolerance.
        let is_neutral = self.measure == Measure::Value;
        let (best, worst) = match self.measure.sign() < 0.0 {
            _ if is_neutral => (low.max(-high), high.max(-low)),
            true => (-high, -low),
            false => (low, high),
        };
        let noise = margin.max(self.scaled(self.measure.scaled_margin(MIN_EFFECT), baseline));
        let tolerance = self.scaled(self.tolerance.unwrap_or(0.0), baseline);
        let critical = noise.max(tolerance + margin);
        change.exceeds_tolerance = self.tolerance.is_some() && best > critical;
        let is_masked = best <= critical && worst > critical;
        change.verdict = match best > noise {
            _ if is_masked => Verdict::NotTested,
            true if is_neutral => Verdict::Changed,
            true => Verdict::Regression,
            false if -worst > noise => Verdict::Improvement,
            false => Verdict::NotSignificant,
        };
        let worst_case = worst + t_critical(df, ALPHA_PER_TAIL) * std_error;
        let may_hide_regression = match self.measure {
            Measure::ErrorRatio => worst > MATERIAL_ERROR_INCREASE && worst_case > tolerance,
            _ if tolerance > 0.0 => worst_case > tolerance,
            _ => worst_case > self.scaled(EQUIVALENCE_MARGIN, baseline),
        };
        (change, may_hide_regression)
    }
}

/// JSON cannot represent infinity.
pub(super) fn interval([low, high]: [f64; 2]) -> Option<Interval> {
    (high - low).is_finite().then_some(Interval { low, high })
}

/// The standard error of the difference of two means, and its degrees of freedom.
fn std_error(a: &Group, b: &Group, pool: Option<Variance>) -> Option<(f64, usize)> {
    let (mut std_error, mut df) = welch_satterthwaite(&a.values, &b.values, 1.0)?;
    let weight = 1.0 / a.values.len() as f64 + 1.0 / b.values.len() as f64;
    if a.repetitions == b.repetitions
        && let Some((own, own_df)) = residual_variance(&[a, b])
    {
        let (pooled, pooled_df) = pool.unwrap_or((own, own_df));
        // Bartlett's test misses moderate differences, so a noisy pair keeps half of its excess variance.
        std_error = (pooled.max(f64::midpoint(pooled, own)) * weight).sqrt();
        df = pooled_df;
    }
    let floor = a.min_std_dev.max(b.min_std_dev) * weight.sqrt();
    Some((std_error.max(floor), df))
}

/// Pools the variance of groups with the same repetitions. Returns `None` if more than two variances differ significantly.
fn residual_variance(groups: &[&Group]) -> Option<Variance> {
    let repetitions = &groups.first()?.repetitions;
    let (count, df) = (groups.len() as f64, repetitions.len() - 1);
    let is_blocked = repetitions.is_sorted_by(|a, b| a.is_some() && a < b)
        && (groups.len() - 1) * df >= MIN_BLOCKED_DF;
    let mut squares = vec![0.0; groups.len()];
    for run in 0..repetitions.len() {
        let deviations = groups.iter().map(|group| group.values[run] - group.mean);
        let block_effect = f64::from(is_blocked) * deviations.clone().sum::<f64>() / count;
        for (sum, deviation) in squares.iter_mut().zip(deviations) {
            *sum += (deviation - block_effect).powi(2);
        }
    }
    let total: f64 = squares.iter().sum();
    let bartlett: f64 = squares
        .iter()
        .map(|sum| df as f64 * (total / count / sum).ln())
        .sum();
    // The 95th percentile of the chi-squared distribution is about two standard deviations above its mean.
    let is_unequal =
        groups.len() > 2 && bartlett > count - 1.0 + 2.0 * (2.0 * (count - 1.0)).sqrt();
    let df = df * (groups.len() - usize::from(is_blocked));
    (!is_unequal).then_some((total / df as f64, df))
}
