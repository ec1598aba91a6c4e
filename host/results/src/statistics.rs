//! Statistics of a few samples, with confidence intervals.

use serde::{Deserialize, Serialize};

/// Mean of the samples of one metric, with its uncertainty.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Estimate {
    pub samples: u64,
    pub mean: f64,
    /// Half the width of the 95 % confidence interval of the mean; missing for a single sample.
    pub ci95: Option<f64>,
    pub min: f64,
    pub max: f64,
}

/// Estimates the mean; none if there are no samples.
pub fn estimate(samples: &[f64]) -> Option<Estimate> {
    let (mean, variance) = mean_and_error(samples)?;
    let ci95 = variance.map(|variance| student_t(samples.len() - 1, 0.025) * variance.sqrt());
    Some(Estimate {
        samples: samples.len() as u64,
        mean,
        ci95,
        min: samples.iter().copied().fold(f64::INFINITY, f64::min),
        max: samples.iter().copied().fold(f64::NEG_INFINITY, f64::max),
    })
}

/// Difference between the mean of some samples and a fraction of the mean of others.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Difference {
    /// Mean of the first samples minus `part` times the mean of the second.
    pub value: f64,
    /// Half the width of the 95 % confidence interval (Welch); missing if one side has a single sample.
    pub ci95: Option<f64>,
}

impl Difference {
    /// True if zero is outside the confidence interval, so that the sign is certain; none without an interval.
    pub fn is_certain(&self) -> Option<bool> {
        self.ci95.map(|half| self.value.abs() > half)
    }
}

/// Mean of `a` minus `part` times the mean of `b`. None if either has no samples.
pub fn difference(a: &[f64], b: &[f64], part: f64) -> Option<Difference> {
    let (mean_a, _) = mean_and_error(a)?;
    let (mean_b, _) = mean_and_error(b)?;
    let welch = welch(a, b, part);
    Some(Difference {
        value: mean_a - part * mean_b,
        ci95: welch.map(|(error, degrees)| student_t(degrees, 0.025) * error),
    })
}

/// Standard error and degrees of freedom of [`difference`], after Welch and Satterthwaite. The degrees are rounded down, which
/// can only make the interval wider. None if one side has fewer than two samples.
pub fn welch(a: &[f64], b: &[f64], part: f64) -> Option<(f64, usize)> {
    let (_, of_a) = mean_and_error(a)?;
    let (_, of_b) = mean_and_error(b)?;
    let (of_a, of_b) = (of_a?, part.powi(2) * of_b?);
    let sum = of_a + of_b;
    if sum <= 0.0 {
        return Some((0.0, 1));
    }
    let degrees = sum.powi(2)
        / (of_a.powi(2) / (a.len() as f64 - 1.0) + of_b.powi(2) / (b.len() as f64 - 1.0));
    Some((sum.sqrt(), (degrees as usize).max(1)))
}

/// Mean of the samples, and the variance of that mean, if there are at least two samples.
fn mean_and_error(samples: &[f64]) -> Option<(f64, Option<f64>)> {
    if samples.is_empty() {
        return None;
    }
    let count = samples.len() as f64;
    let mean = samples.iter().sum::<f64>() / count;
    let variance = (samples.len() > 1).then(|| {
        let squares: f64 = samples.iter().map(|sample| (sample - mean).powi(2)).sum();
        squares / (count - 1.0) / count
    });
    Some((mean, variance))
}

/// With more degrees of freedom, the normal distribution gives the same printed digits.
const MOST_DEGREES: usize = 10_000;

/// Probability that Student's t distribution exceeds `t`, for at least one degree of freedom (Abramowitz and Stegun, Handbook
/// of Mathematical Functions, 26.7.3 and 26.7.4).
pub fn share_above(t: f64, degrees: usize) -> f64 {
    let degrees = degrees.min(MOST_DEGREES);
    let angle = (t.abs() / (degrees as f64).sqrt()).atan();
    let (sin, cos) = angle.sin_cos();
    let is_odd = degrees % 2 == 1;
    let (mut term, mut sum) = (if is_odd { cos } else { 1.0 }, 0.0);
    for step in (0..degrees / 2).map(|step| step as f64) {
        sum += term;
        let (above, below) = if is_odd {
            (2.0 * step + 2.0, 2.0 * step + 3.0)
        } else {
            (2.0 * step + 1.0, 2.0 * step + 2.0)
        };
        term *= above / below * cos * cos;
    }
    let between = if is_odd {
        (angle + sin * sum) * std::f64::consts::FRAC_2_PI
    } else {
        sin * sum
    };
    let above = (1.0 - between) / 2.0;
    if t < 0.0 { 1.0 - above } else { above }
}

/// The value that Student's t distribution exceeds with the probability `above`, which must be below a half.
pub fn student_t(degrees: usize, above: f64) -> f64 {
    let (mut low, mut high) = (0.0, 1.0);
    while share_above(high, degrees) > above && high < 1e9 {
        (low, high) = (high, high * 2.0);
    }
    for _ in 0..60 {
        let middle = f64::midpoint(low, high);
        if share_above(middle, degrees) > above {
            low = middle;
        } else {
            high = middle;
        }
    }
    high
}

#[cfg(test)]
mod tests;
