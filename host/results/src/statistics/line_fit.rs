//! Fits a straight line to repeated measurements whose noise grows with their size.

use super::{t_critical, variance_of_mean};

/// The measurements at one value of the independent variable.
#[derive(Debug)]
pub(crate) struct Level {
    pub(crate) x: f64,
    pub(crate) values: Vec<f64>,
    /// A typical value. The standard deviation is expected to be proportional to it.
    pub(crate) scale: f64,
}

/// A weighted least squares fit, with weights of 1/variance.
#[derive(Debug)]
pub(crate) struct LineFit {
    pub(crate) slope: f64,
    pub(crate) intercept: f64,
    /// Estimates of the slope's variance, with their degrees of freedom.
    variances: Vec<(f64, usize)>,
}

impl LineFit {
    /// Needs at least three values. Returns `None` if a scale is 0, or if all levels have the same `x`.
    pub(crate) fn new(levels: &[Level]) -> Option<Self> {
        let sum = |term: &dyn Fn(f64, f64) -> f64| -> f64 {
            let weighted = |level: &Level| {
                level.values.iter().map(|y| term(level.x, *y)).sum::<f64>() / level.scale.powi(2)
            };
            levels.iter().map(weighted).sum()
        };
        let total_weight = sum(&|_, _| 1.0);
        let (mean_x, mean_y) = (sum(&|x, _| x) / total_weight, sum(&|_, y| y) / total_weight);
        let spread = sum(&|x, _| (x - mean_x).powi(2));
        let slope = sum(&|x, y| (x - mean_x) * (y - mean_y)) / spread;
        let mut fit = Self {
            slope,
            intercept: mean_y - slope * mean_x,
            variances: Vec::new(),
        };
        let df = levels.iter().map(|level| level.values.len()).sum::<usize>() - 2;
        let from_residuals = sum(&|x, y| fit.residual(x, y).powi(2)) / spread / df as f64;
        fit.variances.push((from_residuals, df));
        fit.variances
            .extend(variance_from_repetitions(levels, mean_x, spread));
        slope.is_finite().then_some(fit)
    }

    pub(crate) fn residual(&self, x: f64, y: f64) -> f64 {
        y - self.intercept - self.slope * x
    }

    /// The distance from the slope to its one-sided confidence bound, by the more cautious estimate of the variance.
    pub(crate) fn margin(&self, alpha: f64) -> f64 {
        let margins = self
            .variances
            .iter()
            .map(|(variance, df)| t_critical(*df, alpha) * variance.sqrt());
        margins.fold(0.0, f64::max)
    }
}

/// The slope is a weighted sum of the levels' means, so their own variances give its variance even if the noise is not
/// proportional (Welch-Satterthwaite). Returns `None` if a level has a single value.
fn variance_from_repetitions(levels: &[Level], mean_x: f64, spread: f64) -> Option<(f64, usize)> {
    let (mut variance, mut denominator) = (0.0, 0.0);
    for level in levels {
        let count = Some(level.values.len()).filter(|count| *count > 1)? as f64;
        let coefficient = count * (level.x - mean_x) / level.scale.powi(2) / spread;
        let term = coefficient.powi(2) * variance_of_mean(&level.values);
        variance += term;
        denominator += term.powi(2) / (count - 1.0);
    }
    Some((variance, ((variance.powi(2) / denominator) as usize).max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are from `WLS` of statsmodels.
    #[test]
    fn matches_weighted_least_squares() {
        let levels = [
            (10.0, [20.0, 21.0, 19.0]),
            (100.0, [108.0, 113.0, 111.0]),
            (1000.0, [1020.0, 990.0, 1050.0]),
        ];
        let levels = levels.map(|(x, values)| Level {
            x,
            values: values.to_vec(),
            scale: values.iter().product::<f64>().cbrt(),
        });
        let fit = LineFit::new(&levels).unwrap();
        assert!((fit.slope - 1.009_012).abs() < 1e-6, "{fit:?}");
        assert!((fit.intercept - 9.905_726).abs() < 1e-6, "{fit:?}");
        let (variance, df) = fit.variances[0];
        assert!((t_critical(df, 0.025) * variance.sqrt() - 0.036_243).abs() < 1e-6);
        // The variances of the levels give a wider interval here.
        assert!((fit.margin(0.025) - 0.040_237).abs() < 1e-6, "{fit:?}");
    }
}
