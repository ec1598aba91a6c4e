//! The sampling error of the difference between two sets of runs.
//!
//! A regression never rests on equal variances alone, because a few runs cannot confirm them.

use std::iter::zip;

use super::{sum_of_squares, t_critical, t_survival, variance_of_mean, welch_satterthwaite};

/// With fewer pairs, a paired test loses more degrees of freedom than it gains by removing the drift.
const MIN_PAIRS: usize = 5;
/// Stands in for the normal distribution: the critical values differ by less than 0.5%.
const NORMAL_DF: usize = 1000;
/// The 95th percentile of the standard normal distribution.
const Z_95: f64 = 1.645;

/// The `factor` of [`welch_satterthwaite`] for a plain difference of two means.
const UNSCALED: f64 = 1.0;

/// A standard error, and the degrees of freedom of its t distribution.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct StdError {
    pub(super) value: f64,
    pub(super) df: usize,
}

/// The error ratios of a set of runs.
#[derive(Debug)]
pub(crate) struct Ratios {
    pub(crate) values: Vec<f64>,
    /// The number of requests or iterations behind each value.
    pub(crate) trials: Vec<f64>,
}

/// One or more tests of the same difference, which share the significance level equally (Bonferroni correction).
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SamplingError {
    tests: Vec<StdError>,
    /// Tests with stronger assumptions. They cannot show a difference, but can call for more runs.
    optimistic_tests: Vec<StdError>,
}

impl SamplingError {
    /// Welch's t-test. If the values form enough pairs, also the paired t-test, which is unaffected by drift.
    /// Returns `None` unless both sets have two values.
    pub(crate) fn of_means(a: &[f64], b: &[f64], is_paired: bool) -> Option<Self> {
        let (value, df) = welch_satterthwaite(a, b, UNSCALED)?;
        // A small set whose runs happen to agree would borrow the degrees of freedom of a large set. For sets of the
        // same size, both standard errors are equal.
        let value = value.max(pooled(a, b).value);
        let paired = (is_paired && a.len() >= MIN_PAIRS).then(|| paired(a, b));
        let with_paired = |test| [test].into_iter().chain(paired).collect();
        Some(Self {
            tests: with_paired(StdError { value, df }),
            optimistic_tests: with_paired(pooled(a, b)),
        })
    }

    /// The score test for two proportions, with the variance between the runs if that is larger. If the runs differ by
    /// more than their counts explain (overdispersion), they are the only evidence, and Welch's test applies.
    pub(crate) fn of_ratios(before: &Ratios, after: &Ratios) -> Option<Self> {
        let (_, welch_df) = welch_satterthwaite(&before.values, &after.values, UNSCALED)?;
        let binomial = StdError {
            value: binomial_std_error(before, after),
            df: NORMAL_DF,
        };
        let test = StdError {
            value: binomial
                .value
                .max((before.variance() + after.variance()).sqrt()),
            df: match before.is_overdispersed() || after.is_overdispersed() {
                true => welch_df,
                false => NORMAL_DF,
            },
        };
        // Bursts of errors are an unlikely explanation if several runs, and more than a quarter, are worse than the baseline ever was.
        let ceiling = before.ceiling();
        let worse = after.values.iter().filter(|ratio| **ratio > ceiling);
        let is_consistent = worse.count() > 1.max(after.values.len() / 4);
        Some(Self {
            tests: vec![test],
            optimistic_tests: Vec::from_iter(is_consistent.then_some(binomial)),
        })
    }

    /// Student's t-test, for a set that is too small for a variance of its own. Its standard error is never below that
    /// of Welch's test, or below `min_std_error`. One set must have two values.
    pub(crate) fn with_shared_variance(a: &[f64], b: &[f64], min_std_error: f64) -> Self {
        let welch = welch_satterthwaite(a, b, UNSCALED).map_or(0.0, |(value, _)| value);
        let mut test = pooled(a, b);
        test.value = test.value.max(welch).max(min_std_error);
        Self {
            tests: vec![test],
            optimistic_tests: Vec::new(),
        }
    }

    /// The test of [`Self::of_ratios`] if both sets have two values, and that of [`Self::with_shared_variance`].
    pub(crate) fn of_ratio_segments(before: &Ratios, after: &Ratios) -> Self {
        let floor = binomial_std_error(before, after);
        let mut error = Self::with_shared_variance(&before.values, &after.values, floor);
        if let Some(counts) = Self::of_ratios(before, after) {
            error.tests.extend(counts.tests);
        }
        error
    }

    pub(crate) fn add_optimistic_test(&mut self, test: StdError) {
        self.optimistic_tests.push(test);
    }

    /// An error that both values of each pair share is in the variance of both sets, but cancels in their difference.
    /// Removes the covariance of the pairs, up to the fraction `max_share` of the variance.
    pub(crate) fn discount_shared_error(&mut self, a: &[f64], b: &[f64], max_share: f64) {
        let paired = paired(a, b).value;
        for test in &mut self.tests {
            test.value = paired
                .max(test.value * (1.0 - max_share).sqrt())
                .min(test.value);
        }
    }

    /// The distance from the difference to a one-sided confidence bound.
    pub(crate) fn margin(&self, alpha: f64) -> f64 {
        let alpha = alpha / self.tests.len() as f64;
        let margins = self
            .tests
            .iter()
            .map(|test| t_critical(test.df, alpha) * test.value);
        margins.fold(f64::INFINITY, f64::min)
    }

    /// True if `difference` exceeds [`Self::margin`], which takes much longer to compute.
    pub(crate) fn is_significant(&self, difference: f64, alpha: f64) -> bool {
        let alpha = alpha / self.tests.len() as f64;
        self.tests
            .iter()
            .any(|test| test.rejects(difference, alpha))
    }

    /// True if one of the optimistic tests finds the difference significant.
    pub(crate) fn may_be_significant(&self, difference: f64, alpha: f64) -> bool {
        let mut tests = self.optimistic_tests.iter();
        tests.any(|test| test.rejects(difference, alpha))
    }

    /// The expected error if each set grew from `runs` to `total` runs. `runs` must be at least 2.
    pub(crate) fn projected(&self, runs: usize, total: usize) -> Self {
        let tests = self.tests.iter().map(|test| StdError {
            value: test.value * (runs as f64 / total as f64).sqrt(),
            df: (test.df * (total - 1) / (runs - 1)).min(NORMAL_DF),
        });
        Self {
            tests: tests.collect(),
            optimistic_tests: Vec::new(),
        }
    }
}

impl StdError {
    fn rejects(self, difference: f64, alpha: f64) -> bool {
        difference > 0.0 && t_survival(difference / self.value, self.df) < alpha
    }
}

impl Ratios {
    pub(crate) fn mean(&self) -> f64 {
        self.values.iter().sum::<f64>() / self.values.len() as f64
    }

    /// The highest ratio. If the errors come in bursts, the range of the ratios is added as a margin.
    fn ceiling(&self) -> f64 {
        let highest = self.values.iter().copied().fold(0.0, f64::max);
        let lowest = self.values.iter().copied().fold(highest, f64::min);
        if self.is_overdispersed() {
            highest + (highest - lowest)
        } else {
            highest
        }
    }

    fn failures(&self) -> f64 {
        zip(&self.values, &self.trials)
            .map(|(ratio, trials)| ratio * trials)
            .sum()
    }

    /// The variance of the mean ratio, if every trial fails independently with this probability.
    fn binomial_variance(&self, probability: f64) -> f64 {
        let weights: f64 = self.trials.iter().map(|trials| trials.recip()).sum();
        probability * (1.0 - probability) * weights / (self.trials.len() as f64).powi(2)
    }

    fn expected_variance(&self) -> f64 {
        self.binomial_variance(self.failures() / self.trials.iter().sum::<f64>())
    }

    fn variance(&self) -> f64 {
        variance_of_mean(&self.values).max(self.expected_variance())
    }

    /// Pearson's chi-squared test at 5%, with the approximation of Wilson and Hilferty.
    fn is_overdispersed(&self) -> bool {
        let spread = 2.0 / (9.0 * (self.values.len() - 1) as f64);
        let critical_ratio = (1.0 - spread + Z_95 * spread.sqrt()).powi(3);
        variance_of_mean(&self.values) > critical_ratio * self.expected_variance()
    }
}

/// The standard error of the difference, if all trials of both sets fail independently with the same probability.
fn binomial_std_error(a: &Ratios, b: &Ratios) -> f64 {
    let probability = (a.failures() + b.failures()) / a.trials.iter().chain(&b.trials).sum::<f64>();
    (a.binomial_variance(probability) + b.binomial_variance(probability)).sqrt()
}

fn paired(a: &[f64], b: &[f64]) -> StdError {
    let differences: Vec<f64> = zip(a, b).map(|(a, b)| a - b).collect();
    StdError {
        value: variance_of_mean(&differences).sqrt(),
        df: a.len() - 1,
    }
}

fn pooled(a: &[f64], b: &[f64]) -> StdError {
    let df = a.len() + b.len() - 2;
    let variance = (sum_of_squares(a) + sum_of_squares(b)) / df as f64;
    StdError {
        value: (variance / a.len() as f64 + variance / b.len() as f64).sqrt(),
        df,
    }
}

#[cfg(test)]
mod tests;
