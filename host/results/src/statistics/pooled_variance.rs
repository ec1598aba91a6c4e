//! Pools the variance of several variants, as a two-way analysis of variance does. Its tests assume equal variances.

use std::iter::zip;

use super::sampling_error::StdError;

/// With fewer remaining degrees of freedom, blocking costs more power than it gains.
const MIN_BLOCKED_DF: usize = 4;

/// The variance of a single run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PooledVariance {
    value: f64,
    df: usize,
}

impl PooledVariance {
    /// All groups must have the same length. If `is_paired`, the values at each index form a block, whose drift is
    /// removed. Returns `None` for single runs, and if Bartlett's test finds that more than two variances differ.
    pub(crate) fn new(groups: &[Vec<f64>], is_paired: bool) -> Option<Self> {
        let runs = groups.first().map(Vec::len).filter(|runs| *runs > 1)?;
        let (count, df) = (groups.len() as f64, runs - 1);
        let is_blocked = is_paired && (groups.len() - 1) * df >= MIN_BLOCKED_DF;
        let means = Vec::from_iter(
            groups
                .iter()
                .map(|group| group.iter().sum::<f64>() / runs as f64),
        );
        let mut squares = vec![0.0; groups.len()];
        for run in 0..runs {
            let deviations = zip(groups, &means).map(|(group, mean)| group[run] - mean);
            let drift = f64::from(is_blocked) * deviations.clone().sum::<f64>() / count;
            for (sum, deviation) in zip(&mut squares, deviations) {
                *sum += (deviation - drift).powi(2);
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
        (!is_unequal).then_some(Self {
            value: total / df as f64,
            df,
        })
    }

    /// The standard error of the difference of two groups of `runs` values, whose own variance is `pair`.
    pub(crate) fn std_error(self, pair: Self, runs: usize) -> StdError {
        // Bartlett's test misses moderate differences, so a noisy pair keeps half of its excess variance.
        let variance = self.value.max(f64::midpoint(self.value, pair.value));
        StdError {
            value: (2.0 * variance / runs as f64).sqrt(),
            df: self.df,
        }
    }
}
