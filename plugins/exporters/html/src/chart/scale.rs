//! Maps values to positions on an axis, and chooses round tick values.

/// Latencies get a logarithmic axis if the largest exceeds the smallest by this factor.
const MIN_LOG_RATIO: f64 = 50.0;
/// A logarithmic axis with more decades has a tick only at every second decade, or fewer.
const MAX_LOG_TICKS: usize = 7;
const MAX_TIME_STEPS: f64 = 8.0;
/// Distances between the ticks of a time axis, in seconds.
const TIME_STEPS: [u32; 17] = [
    1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200,
];
const DAY_SECONDS: f64 = 86_400.0;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Scale {
    min: f64,
    max: f64,
    pub(super) is_log: bool,
    pub(super) ticks: Vec<f64>,
}

impl Scale {
    /// Returns a linear scale that includes 0 and all values, with at most about `steps` steps between round ticks.
    pub(super) fn linear(values: impl IntoIterator<Item = f64>, steps: f64) -> Self {
        let (min, max) = bounds(values.into_iter().chain([0.0])).unwrap_or_default();
        let max = if max - min > 1e-12 { max } else { min + 1.0 };
        let step = round_step(max / steps - min / steps);
        // The tolerance keeps a rounding error from adding a step.
        let first = (min / step + 1e-9).floor() as i32;
        let last = (max / step - 1e-9).ceil() as i32;
        Self {
            min: f64::from(first) * step,
            max: f64::from(last) * step,
            is_log: false,
            ticks: (first..=last).map(|tick| f64::from(tick) * step).collect(),
        }
    }

    /// Returns a logarithmic scale if the latencies span a wide range, and otherwise a linear scale.
    pub(super) fn latency(seconds: &[f64], steps: f64) -> Self {
        match bounds(seconds.iter().copied().filter(|value| *value > 0.0)) {
            Some((min, max)) if max >= min * MIN_LOG_RATIO => {
                let first = (min.log10() + 1e-9).floor() as i32;
                let last = (max.log10() - 1e-9).ceil() as i32;
                let stride = (first..=last).count().div_ceil(MAX_LOG_TICKS).max(1);
                let exponents = (first..=last).step_by(stride);
                Self {
                    min: 10_f64.powi(first),
                    max: 10_f64.powi(last),
                    is_log: true,
                    ticks: exponents.map(|exponent| 10_f64.powi(exponent)).collect(),
                }
            }
            _ => Self::linear(seconds.iter().copied(), steps),
        }
    }

    /// Returns a scale from 0 to `seconds`, with ticks at round durations.
    pub(super) fn time(seconds: f64) -> Self {
        let max = seconds.max(1.0);
        let min_step = max / MAX_TIME_STEPS;
        let mut steps = TIME_STEPS.into_iter().map(f64::from);
        let step = steps.find(|step| *step >= min_step);
        let step = step.unwrap_or_else(|| (min_step / DAY_SECONDS).ceil() * DAY_SECONDS);
        let ticks = 0..=(max / step) as u32;
        Self {
            min: 0.0,
            max,
            is_log: false,
            ticks: ticks.map(|tick| f64::from(tick) * step).collect(),
        }
    }

    /// Returns a scale with a tick for each of `count` indices.
    pub(super) fn categories(count: usize) -> Self {
        Self {
            min: 0.0,
            max: (count.max(2) - 1) as f64,
            is_log: false,
            ticks: (0..count).map(|index| index as f64).collect(),
        }
    }

    pub(super) fn max(&self) -> f64 {
        self.max
    }

    /// Returns the position of a value, from 0 to 100. Values outside the scale are placed at its ends.
    pub(super) fn percent(&self, value: f64) -> f64 {
        let value = value.max(self.min).min(self.max);
        let fraction = if self.is_log {
            (value / self.min).ln() / (self.max / self.min).ln()
        } else {
            (value - self.min) / (self.max - self.min)
        };
        fraction * 100.0
    }
}

/// Returns the minimum and maximum of the finite values.
pub(super) fn bounds(values: impl Iterator<Item = f64>) -> Option<(f64, f64)> {
    values
        .filter(|value| value.is_finite())
        .map(|value| (value, value))
        .reduce(|(min, max), (value, _)| (min.min(value), max.max(value)))
}

/// Rounds up to 1, 2 or 5 times a power of ten.
fn round_step(step: f64) -> f64 {
    let magnitude = 10_f64.powf(step.log10().floor());
    let mut factors = [1.0, 2.0, 5.0].into_iter();
    let factor = factors.find(|factor| factor * magnitude >= step * (1.0 - 1e-9));
    factor.unwrap_or(10.0) * magnitude
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linear_scale_includes_zero_and_ends_at_round_ticks() {
        assert_eq!(
            Scale::linear([195.0, 436.0], 5.0).ticks,
            [0.0, 100.0, 200.0, 300.0, 400.0, 500.0]
        );
        let signed = Scale::linear([-3.0, 12.0, f64::NAN], 4.0);
        assert_eq!(signed.ticks, [-5.0, 0.0, 5.0, 10.0, 15.0]);
        assert_eq!(signed.percent(0.0), 25.0);
        assert_eq!(signed.percent(f64::MAX), 100.0);
        assert_eq!(Scale::linear([0.0], 1.0).ticks, [0.0, 1.0]);
        assert!(Scale::linear([f64::MIN, f64::MAX], 5.0).ticks.len() < 10);
    }

    #[test]
    fn latency_scale_is_logarithmic_only_for_a_wide_range() {
        assert!(!Scale::latency(&[0.001, 0.02], 5.0).is_log);
        let wide = Scale::latency(&[0.0, 0.002, 1.9], 5.0);
        assert!(wide.is_log);
        assert_eq!(wide.ticks.len(), 5);
        assert!((wide.percent(0.1) - 50.0).abs() < 1e-9);
        assert_eq!(wide.percent(0.0), 0.0);
    }

    #[test]
    fn time_scale_has_ticks_at_round_durations() {
        assert_eq!(Scale::time(20.3).ticks, [0.0, 5.0, 10.0, 15.0, 20.0]);
        assert_eq!(Scale::time(3600.0).ticks[1], 600.0);
        assert!(Scale::time(1.8e10).ticks.len() <= 9);
    }
}
