//! Fits a straight line to a time series, whose neighbouring samples are correlated.
//!
//! The usual interval of a regression assumes independent samples, and is far too narrow for a sawtooth. The method of batch
//! means fits the line to the means of a few long batches instead, which are almost independent.

use super::line_fit::{Level, LineFit};

/// Fewer batches are longer, and so less correlated. Also the minimum number of samples.
pub const BATCHES: usize = 5;
const ALPHA_PER_TAIL: f64 = 0.025;

/// A slope with its 95% confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Trend {
    pub slope: f64,
    pub low: f64,
    pub high: f64,
}

impl Trend {
    /// `samples` has pairs of `x` and `y`, in the order of time. Returns `None` if they are too few, or if `x` is constant.
    pub fn fit(samples: &[(f64, f64)]) -> Option<Self> {
        if samples.len() < BATCHES {
            return None;
        }
        let boundary = |batch: usize| batch * samples.len() / BATCHES;
        let batches = (0..BATCHES).map(|batch| &samples[boundary(batch)..boundary(batch + 1)]);
        let fit = fit_means(batches)?;
        // A sawtooth whose period is close to a batch can put the means on a line. The single samples still show its noise.
        let single_margin = fit_means(samples.chunks(1))?.margin(ALPHA_PER_TAIL);
        let margin = fit.margin(ALPHA_PER_TAIL).max(single_margin);
        Some(Self {
            slope: fit.slope,
            low: fit.slope - margin,
            high: fit.slope + margin,
        })
    }

    /// Like [`Self::fit`], but fits only the second half of a series whose rise has stopped: the slope of that half is
    /// significantly lower than that of the whole series, and less than half of it.
    pub fn fit_lasting(samples: &[(f64, f64)]) -> Option<Self> {
        let whole = Self::fit(samples)?;
        let has_stopped = |late: &Self| {
            whole.slope > 0.0 && late.high < whole.slope && late.slope < whole.slope / 2.0
        };
        let late = Self::fit(&samples[samples.len() / 2..]);
        Some(late.filter(has_stopped).unwrap_or(whole))
    }
}

fn fit_means<'a>(batches: impl Iterator<Item = &'a [(f64, f64)]>) -> Option<LineFit> {
    let means = batches.map(|batch| {
        let count = batch.len() as f64;
        Level {
            x: batch.iter().map(|(x, _)| x).sum::<f64>() / count,
            values: vec![batch.iter().map(|(_, y)| y).sum::<f64>() / count],
            scale: 1.0,
        }
    });
    LineFit::new(&Vec::from_iter(means))
}

#[cfg(test)]
mod tests {
    use std::hash::{DefaultHasher, Hash as _, Hasher as _};

    use super::*;

    const SAMPLES: u32 = 100;
    const TRIALS: u32 = 1000;

    /// A reproducible random number between 0 and 1.
    fn uniform(trial: u32, index: u32) -> f64 {
        let mut hasher = DefaultHasher::new();
        (trial, index).hash(&mut hasher);
        hasher.finish() as f64 / u64::MAX as f64
    }

    fn sawtooth(trial: u32) -> Vec<f64> {
        let (period, phase) = (3.0 + 20.0 * uniform(trial, 0), uniform(trial, 1));
        Vec::from_iter((0..SAMPLES).map(|x| (f64::from(x) / period + phase).fract()))
    }

    fn autoregressive(trial: u32) -> Vec<f64> {
        let values = (0..SAMPLES).scan(0.0, |value, index| {
            *value = 0.8 * *value + uniform(trial, index) - 0.5;
            Some(*value)
        });
        values.collect()
    }

    #[test]
    fn interval_covers_the_slope_of_correlated_series() {
        let noises: [fn(u32) -> Vec<f64>; 2] = [sawtooth, autoregressive];
        for noise in noises {
            for slope in [0.0, 0.1] {
                let covers = |trial: &u32| {
                    let xs = (0..SAMPLES).map(f64::from);
                    let samples = xs.zip(noise(*trial)).map(|(x, y)| (x, slope * x + y));
                    let trend = Trend::fit_lasting(&Vec::from_iter(samples)).unwrap();
                    (trend.low..=trend.high).contains(&slope)
                };
                let covered = (0..TRIALS).filter(covers).count();
                assert!(covered >= 900, "slope {slope}: {covered} of {TRIALS}");
            }
        }
    }

    #[test]
    fn rise_that_stops_has_the_slope_of_its_end() {
        for (plateau, slopes) in [(20.0, 0.0..0.01), (55.0, 0.0..0.1), (100.0, 0.99..1.01)] {
            let samples = (0..SAMPLES).map(f64::from).map(|x| (x, x.min(plateau)));
            let trend = Trend::fit_lasting(&Vec::from_iter(samples)).unwrap();
            assert!(slopes.contains(&trend.slope), "{plateau}: {trend:?}");
        }
    }
}
