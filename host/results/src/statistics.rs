//! Confidence intervals for small samples, based on Student's t distribution.

pub(crate) mod line_fit;
pub(crate) mod pooled_variance;
pub(crate) mod sampling_error;
pub mod trend;

use serde::{Deserialize, Serialize};
use statrs::distribution::{ContinuousCDF as _, StudentsT};

/// The sample mean of one metric, with its confidence interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SampleMean {
    pub samples: u64,
    pub mean: f64,
    /// Half-width of the 95 % confidence interval of the mean; `None` for a single sample.
    pub ci95: Option<f64>,
    pub min: f64,
    pub max: f64,
}

/// Estimates the mean; `None` if there are no samples.
pub fn estimate(samples: &[f64]) -> Option<SampleMean> {
    let (mean, variance) = mean_and_variance_of_mean(samples)?;
    let ci95 = variance.map(|variance| t_critical(samples.len() - 1, 0.025) * variance.sqrt());
    Some(SampleMean {
        samples: samples.len() as u64,
        mean,
        ci95,
        min: samples.iter().copied().fold(f64::INFINITY, f64::min),
        max: samples.iter().copied().fold(f64::NEG_INFINITY, f64::max),
    })
}

/// The difference between the mean of one sample and a multiple of the mean of another.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MeanDifference {
    /// Mean of the first sample minus `factor` times the mean of the second.
    pub value: f64,
    /// Half-width of the 95 % confidence interval (Welch); `None` if either sample has a single value.
    pub ci95: Option<f64>,
}

impl MeanDifference {
    /// True if the confidence interval excludes zero; `None` without an interval.
    pub fn is_significant(&self) -> Option<bool> {
        self.ci95.map(|margin| self.value.abs() > margin)
    }
}

/// Mean of `a` minus `factor` times the mean of `b`; `None` if either is empty.
pub fn mean_difference(a: &[f64], b: &[f64], factor: f64) -> Option<MeanDifference> {
    let (mean_a, _) = mean_and_variance_of_mean(a)?;
    let (mean_b, _) = mean_and_variance_of_mean(b)?;
    let welch = welch_satterthwaite(a, b, factor);
    Some(MeanDifference {
        value: mean_a - factor * mean_b,
        ci95: welch.map(|(std_error, df)| t_critical(df, 0.025) * std_error),
    })
}

/// Standard error and degrees of freedom of [`mean_difference`], by the Welch-Satterthwaite equation. The degrees of
/// freedom are rounded down, which can only widen the interval. `None` if either sample has fewer than two values.
pub fn welch_satterthwaite(a: &[f64], b: &[f64], factor: f64) -> Option<(f64, usize)> {
    let (_, variance_a) = mean_and_variance_of_mean(a)?;
    let (_, variance_b) = mean_and_variance_of_mean(b)?;
    let (variance_a, variance_b) = (variance_a?, factor.powi(2) * variance_b?);
    let variance = variance_a + variance_b;
    if variance <= 0.0 {
        return Some((0.0, 1));
    }
    let df = variance.powi(2)
        / (variance_a.powi(2) / (a.len() as f64 - 1.0)
            + variance_b.powi(2) / (b.len() as f64 - 1.0));
    Some((variance.sqrt(), (df as usize).max(1)))
}

/// The sample mean and, with at least two values, the variance of the mean (the squared standard error).
fn mean_and_variance_of_mean(samples: &[f64]) -> Option<(f64, Option<f64>)> {
    if samples.is_empty() {
        return None;
    }
    let mean = samples.iter().sum::<f64>() / samples.len() as f64;
    Some((mean, (samples.len() > 1).then(|| variance_of_mean(samples))))
}

/// Needs at least two values.
fn variance_of_mean(values: &[f64]) -> f64 {
    sum_of_squares(values) / (values.len() * (values.len() - 1)) as f64
}

fn sum_of_squares(values: &[f64]) -> f64 {
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    values.iter().map(|value| (value - mean).powi(2)).sum()
}

/// Above this many degrees of freedom, the t distribution equals the normal distribution to the printed precision.
const MAX_DEGREES_OF_FREEDOM: usize = 10_000;

/// `None` without degrees of freedom.
fn students_t(df: usize) -> Option<StudentsT> {
    StudentsT::new(0.0, 1.0, df.min(MAX_DEGREES_OF_FREEDOM) as f64).ok()
}

/// Survival function of Student's t distribution: P(T > `t`), for at least one degree of freedom.
pub fn t_survival(t: f64, df: usize) -> f64 {
    // `statrs` panics on NaN.
    let distribution = students_t(df).filter(|_| !t.is_nan());
    distribution.map_or(f64::NAN, |distribution| distribution.sf(t))
}

/// One-sided critical value of Student's t distribution: the `t` with P(T > t) = `alpha`. `alpha` must be below 0.5.
pub fn t_critical(df: usize, alpha: f64) -> f64 {
    students_t(df).map_or(f64::INFINITY, |distribution| {
        -distribution.inverse_cdf(alpha)
    })
}

#[cfg(test)]
mod tests;
