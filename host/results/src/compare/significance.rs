//! Tests whether a metric changed significantly, with a t-test on its values in several runs.

use super::{Measure, Verdict};
use crate::statistics::{t_critical, t_survival, welch_satterthwaite};

/// Without a tolerance, a metric counts as equivalent if its confidence interval lies within this relative change.
pub(crate) const EQUIVALENCE_MARGIN: f64 = 0.05;
/// Smaller relative changes are ignored, even if they are significant.
pub(crate) const MIN_EFFECT: f64 = 0.01;
/// An inconclusive error ratio may hide a regression only if its mean rose by more than this absolute difference, or
/// by more than a smaller tolerance. In short runs, a single failure widens the interval beyond the equivalence margin.
pub(crate) const MATERIAL_ERROR_INCREASE: f64 = 0.01;
/// Probability in each tail outside the 95 % confidence interval.
pub(crate) const ALPHA_PER_TAIL: f64 = 0.025;
/// Number of runs per side to recommend if there is only one.
const RECOMMENDED_RUNS: usize = 5;
/// Maximum number of runs per side to recommend; more would take too long.
const MAX_RECOMMENDED_RUNS: usize = 100;

/// The values of one metric, one per run, on the measure's scale.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples {
    values: Vec<f64>,
    /// Lower bound of the standard deviation. With few requests, the error ratio has a sampling error even if all runs
    /// agree.
    min_std_dev: f64,
    /// Maximum bias caused by send lag: the true value may be better than the mean by this much.
    lag_bias: f64,
}

impl Samples {
    pub(super) fn add(&mut self, value: f64, min_std_dev: f64, lag_bias: f64) {
        self.lag_bias = (self.lag_bias * self.len() as f64 + lag_bias) / (self.len() + 1) as f64;
        self.values.push(value);
        self.min_std_dev = self.min_std_dev.max(min_std_dev);
    }

    /// Averages several metrics, separately for each run. All metrics must have values from the same runs.
    pub(super) fn means<'a>(metrics: impl Iterator<Item = &'a Self>) -> Self {
        let (mut sums, mut lag_bias, mut count) = (Vec::new(), 0.0, 0.0);
        for metric in metrics {
            lag_bias += metric.lag_bias;
            sums.resize(metric.len(), 0.0);
            for (sum, value) in sums.iter_mut().zip(&metric.values) {
                *sum += value;
            }
            count += 1.0;
        }
        Self {
            values: sums.into_iter().map(|sum: f64| sum / count).collect(),
            min_std_dev: 0.0,
            lag_bias: lag_bias / count,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub(super) fn mean(&self) -> f64 {
        self.values.iter().sum::<f64>() / self.len() as f64
    }

    fn sum_of_squares(&self) -> f64 {
        let mean = self.mean();
        self.values.iter().map(|value| (value - mean).powi(2)).sum()
    }
}

/// The result of a significance test. `critical_value` is on the measure's scale; `interval` is a relative change.
pub(super) struct TestResult {
    pub(super) verdict: Verdict,
    pub(super) interval: Option<(f64, f64)>,
    pub(super) critical_value: f64,
    /// True if the test is inconclusive, and the 95 % interval includes a regression beyond the equivalence margin.
    /// The error ratio must also have risen; see [`MATERIAL_ERROR_INCREASE`].
    pub(super) may_hide_regression: bool,
}

/// How the two samples are related.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sampling {
    /// Two separate sets of runs, whose variances may differ.
    Independent,
    /// Adjacent segments of one series. The variance of the longer segment is assumed to apply to the shorter segment
    /// too.
    AdjacentSegments,
}

/// Compares a metric before and after a change. `alpha` is the one-sided significance level: the probability of a false
/// regression, and that of a false improvement.
pub(super) fn t_test(
    before: &Samples,
    after: &Samples,
    sampling: Sampling,
    measure: Measure,
    alpha: f64,
    tolerance: Option<f64>,
) -> TestResult {
    let untested = |verdict| TestResult {
        verdict,
        interval: None,
        critical_value: before.mean(),
        may_hide_regression: matches!(verdict, Verdict::Inconclusive(_)),
    };
    if after.is_empty() {
        return untested(Verdict::Missing);
    }
    if before.sum_of_squares() == 0.0
        && after.sum_of_squares() == 0.0
        && before.mean() == after.mean()
    {
        // All values are equal, for example because nothing ever failed.
        return untested(Verdict::Equivalent);
    }
    let (min_runs, max_runs) = (before.len().min(after.len()), before.len().max(after.len()));
    if max_runs == 1 {
        return untested(Verdict::Inconclusive(Some(RECOMMENDED_RUNS - 1)));
    }
    let rule = DecisionRule::new(measure, alpha, tolerance);
    let effect = EffectEstimate::from_samples(before, after, sampling, measure);
    let EffectEstimate {
        regression_bounds,
        std_error,
        df,
        ..
    } = effect;
    let verdict = rule.verdict(regression_bounds, std_error, df);
    let worst_case = regression_bounds.1 + t_critical(df, ALPHA_PER_TAIL) * std_error;
    let is_material = measure != Measure::ErrorRatio
        || regression_bounds.1 > MATERIAL_ERROR_INCREASE.min(tolerance.unwrap_or(f64::INFINITY));
    let may_hide_regression =
        verdict.is_none() && is_material && worst_case > rule.equivalence_margin;
    let verdict = verdict.unwrap_or_else(|| {
        let may_be_regression =
            rule.is_significant(regression_bounds.1 - rule.tolerance, std_error, df);
        if before.lag_bias + after.lag_bias > 0.0 && may_be_regression {
            return Verdict::MaskedBySendLag;
        }
        // A history cannot be extended with past runs, so do not recommend more runs.
        if sampling == Sampling::AdjacentSegments {
            return Verdict::Inconclusive(None);
        }
        let is_sufficient = |runs: &usize| {
            let std_error = effect.std_error_for(*runs, *runs);
            rule.verdict(regression_bounds, std_error, 2 * runs - 2)
                .is_some()
        };
        let runs_needed = (min_runs + 1..=MAX_RECOMMENDED_RUNS).find(is_sufficient);
        Verdict::Inconclusive(runs_needed.map(|needed| needed - min_runs))
    });
    let sign = measure.sign();
    let margin = rule.margin_of_error(verdict, std_error, df);
    let [a, b] = [regression_bounds.0 - margin, regression_bounds.1 + margin]
        .map(|bound| measure.relative_change(sign * bound));
    let critical_difference = rule.tolerance + t_critical(df, alpha) * std_error + after.lag_bias;
    TestResult {
        verdict,
        interval: Some((a.min(b), a.max(b))),
        critical_value: before.mean() + sign * critical_difference,
        may_hide_regression,
    }
}

/// The test of a candidate change point, which splits a series into two segments.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct SplitTest {
    /// True if the segments differ significantly, and by more than the tolerance.
    pub(super) is_significant: bool,
    /// True if send lag may mask such a difference.
    pub(super) is_masked: bool,
    /// Difference of the means in standard errors, assuming a standard deviation of 1.
    pub(super) distance: f64,
}

impl SplitTest {
    /// Reaches the same decision as [`t_test`], but much faster.
    pub(super) fn new(
        before: &Samples,
        after: &Samples,
        measure: Measure,
        alpha: f64,
        tolerance: Option<f64>,
    ) -> Self {
        let rule = DecisionRule::new(measure, alpha, tolerance);
        let effect =
            EffectEstimate::from_samples(before, after, Sampling::AdjacentSegments, measure);
        let (low, high) = effect.regression_bounds;
        let exceeds_noise =
            |difference: f64| rule.is_significant(difference, effect.std_error, effect.df);
        let has_min_effect = low.abs().max(high.abs()) >= rule.min_effect;
        let is_significant =
            has_min_effect && (exceeds_noise(low - rule.tolerance) || exceeds_noise(-high));
        let difference = (after.mean() - before.mean()).abs();
        let std_error = (1.0 / before.len() as f64 + 1.0 / after.len() as f64).sqrt();
        Self {
            is_significant,
            is_masked: !is_significant && low < high && exceeds_noise(high - rule.tolerance),
            distance: difference / std_error,
        }
    }
}

/// An estimated difference and its uncertainty, on the measure's scale.
struct EffectEstimate {
    /// Pooled standard deviation of a single run.
    std_dev: f64,
    /// Lower and upper bound of the difference, where positive means worse. The bounds differ by the possible bias from
    /// send lag.
    regression_bounds: (f64, f64),
    std_error: f64,
    df: usize,
}

impl EffectEstimate {
    /// Neither side may be empty, and one side must have at least two values.
    fn from_samples(
        before: &Samples,
        after: &Samples,
        sampling: Sampling,
        measure: Measure,
    ) -> Self {
        let change = measure.sign() * (after.mean() - before.mean());
        // Assume equal variances: a few runs cannot show a difference in variance.
        let df = before.len() + after.len() - 2;
        let sum_of_squares = before.sum_of_squares() + after.sum_of_squares();
        let floor = before.min_std_dev.max(after.min_std_dev);
        let effect = Self {
            std_dev: (sum_of_squares / df as f64).sqrt().max(floor),
            regression_bounds: (change - after.lag_bias, change + before.lag_bias),
            std_error: 0.0,
            df,
        };
        let pooled = effect.std_error_for(before.len(), after.len());
        // With unequal sample sizes, a low variance in the larger sample must not hide a high variance in the smaller
        // sample.
        let (std_error, df) = match welch_satterthwaite(&before.values, &after.values, 1.0) {
            Some((std_error, _)) if sampling == Sampling::AdjacentSegments => {
                (std_error.max(pooled), df)
            }
            Some((std_error, df)) if before.len() != after.len() => (std_error.max(pooled), df),
            _ => (pooled, df),
        };
        Self {
            std_error,
            df,
            ..effect
        }
    }

    /// Standard error of the difference of the means for these sample sizes.
    fn std_error_for(&self, before: usize, after: usize) -> f64 {
        self.std_dev * (1.0 / before as f64 + 1.0 / after as f64).sqrt()
    }
}

/// The criteria for a verdict. Differences are on the measure's scale.
struct DecisionRule {
    alpha: f64,
    /// The largest regression that is accepted.
    tolerance: f64,
    /// Differences up to this margin count as equivalent.
    equivalence_margin: f64,
    /// Smaller differences are ignored, even if they are significant.
    min_effect: f64,
}

impl DecisionRule {
    fn new(measure: Measure, alpha: f64, tolerance: Option<f64>) -> Self {
        Self {
            alpha,
            tolerance: measure.scaled_regression(tolerance.unwrap_or(0.0)),
            equivalence_margin: tolerance
                .map_or(measure.scaled_margin(EQUIVALENCE_MARGIN), |tolerance| {
                    measure.scaled_regression(tolerance)
                }),
            min_effect: measure.scaled_margin(MIN_EFFECT),
        }
    }

    /// Returns `None` if the test is inconclusive. `regression_bounds` bounds the difference, where positive means
    /// worse.
    fn verdict(&self, regression_bounds: (f64, f64), std_error: f64, df: usize) -> Option<Verdict> {
        let magnitude = regression_bounds.0.abs().max(regression_bounds.1.abs());
        let upper_bound = magnitude + t_critical(df, ALPHA_PER_TAIL) * std_error;
        let is_significant = |difference| self.is_significant(difference, std_error, df);
        if magnitude < self.min_effect && upper_bound <= self.equivalence_margin {
            Some(Verdict::Equivalent)
        } else if is_significant(regression_bounds.0 - self.tolerance) {
            Some(Verdict::Regression)
        } else if is_significant(-regression_bounds.1) {
            Some(Verdict::Improvement)
        } else {
            (upper_bound <= self.equivalence_margin).then_some(Verdict::Equivalent)
        }
    }

    /// One-sided t-test: true if `difference` is significantly greater than zero.
    fn is_significant(&self, difference: f64, std_error: f64, df: usize) -> bool {
        difference > 0.0 && t_survival(difference / std_error, df) < self.alpha
    }

    /// Half-width of the confidence interval on which the verdict is based.
    fn margin_of_error(&self, verdict: Verdict, std_error: f64, df: usize) -> f64 {
        let tail_probability = match verdict {
            Verdict::Equivalent => ALPHA_PER_TAIL,
            _ => self.alpha,
        };
        t_critical(df, tail_probability) * std_error
    }
}

#[cfg(test)]
mod tests;
