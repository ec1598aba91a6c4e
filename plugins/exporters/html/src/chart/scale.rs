//! Maps values to positions on an axis, and chooses round tick values.

/// Values get a logarithmic axis if the largest exceeds the smallest by this factor.
const MIN_LOG_RATIO: f64 = 20.0;
const MIN_LOG_TICKS: usize = 3;
const MAX_LOG_TICKS: usize = 7;
/// A round value is a power of ten times one of these factors.
const ROUND_FACTORS: [f64; 3] = [1.0, 2.0, 5.0];
/// Keeps a floating-point error from adding or removing a tick.
const EPSILON: f64 = 1e-9;
/// The minimum distance between the labelled levels of a factor, in percent of the axis.
const MIN_LEVEL_DISTANCE: f64 = 9.0;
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
        Self::stepped(values, steps, round_up)
    }

    /// Like [`Self::linear`], but a step of bytes is a power of two, so that the ticks are round in KiB, MiB and GiB.
    pub(super) fn linear_in(values: Vec<f64>, unit: &str, steps: f64) -> Self {
        if !unit.starts_with("bytes") {
            return Self::linear(values, steps);
        }
        Self::stepped(values, steps, |step| step.log2().ceil().exp2().max(1.0))
    }

    /// Returns a logarithmic scale if the values are positive and span a wide range, and otherwise a linear scale.
    pub(super) fn adaptive(values: Vec<f64>, unit: &str, steps: f64) -> Self {
        let (min, max) = bounds(values.iter().copied()).unwrap_or_default();
        if !is_wide_range(min, max) {
            return Self::linear_in(values, unit, steps);
        }
        let mut scale = Self::logarithmic(min, max);
        if unit.starts_with("bytes") {
            let exponents = scale.min.log2().ceil() as i32..scale.max.log2().ceil() as i32;
            let stride = exponents.len().div_ceil(MAX_LOG_TICKS).max(1);
            scale.ticks = exponents.step_by(stride).map(|n| 2_f64.powi(n)).collect();
        }
        scale
    }

    /// Returns a scale with a tick at each of the ascending values, except where labels would overlap.
    pub(super) fn levels(mut values: Vec<f64>) -> Self {
        let (min, max) = bounds(values.iter().copied()).unwrap_or_default();
        let mut scale = Self {
            min,
            max,
            is_log: is_wide_range(min, max),
            ticks: Vec::new(),
        };
        values.dedup_by(|a, b| scale.percent(*a) - scale.percent(*b) < MIN_LEVEL_DISTANCE);
        scale.ticks = values;
        scale
    }

    fn stepped(values: impl IntoIterator<Item = f64>, steps: f64, round: fn(f64) -> f64) -> Self {
        let (min, max) = bounds(values.into_iter().chain([0.0])).unwrap_or_default();
        let max = if max - min > 1e-12 { max } else { min + 1.0 };
        let step = round(max / steps - min / steps);
        let first = (min / step + EPSILON).floor() as i32;
        let last = (max / step - EPSILON).ceil() as i32;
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
            Some((min, max)) if is_wide_range(min, max) => Self::logarithmic(min, max),
            _ => Self::linear(seconds.iter().copied(), steps),
        }
    }

    /// Returns a scale between round values. Its ticks are powers of ten, unless there would be too few.
    fn logarithmic(min: f64, max: f64) -> Self {
        // Rounding an extreme value would overflow, and an infinite scale has billions of ticks.
        let (min, max) = (min.clamp(1e-12, 1e11), max.clamp(1e-11, 1e12));
        // The reciprocal of a round value is round.
        let (min, max) = (1.0 / round_up(1.0 / min), round_up(max));
        let ticks_at = |factors: &[f64]| -> Vec<f64> {
            let exponents = min.log10().floor() as i32..=max.log10().ceil() as i32;
            exponents
                .flat_map(|exponent| {
                    factors
                        .iter()
                        .map(move |factor| factor * 10_f64.powi(exponent))
                })
                .filter(|tick| (min * (1.0 - EPSILON)..=max * (1.0 + EPSILON)).contains(tick))
                .collect()
        };
        let ticks = match ticks_at(&[1.0]) {
            decades if decades.len() >= MIN_LOG_TICKS => decades,
            _ => ticks_at(&ROUND_FACTORS),
        };
        let stride = ticks.len().div_ceil(MAX_LOG_TICKS).max(1);
        Self {
            min,
            max,
            is_log: true,
            ticks: ticks.into_iter().step_by(stride).collect(),
        }
    }

    /// Returns a scale from `min` to `max` seconds, with ticks at round durations.
    pub(super) fn time(min: f64, max: f64) -> Self {
        let max = max.max(min + 1.0);
        let min_step = (max - min) / MAX_TIME_STEPS;
        let mut steps = TIME_STEPS.into_iter().map(f64::from);
        let step = steps.find(|step| *step >= min_step);
        let step = step.unwrap_or_else(|| (min_step / DAY_SECONDS).ceil() * DAY_SECONDS);
        let ticks = (min / step).ceil() as u32..=(max / step) as u32;
        Self {
            min,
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

    pub(super) fn min(&self) -> f64 {
        self.min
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

fn is_wide_range(min: f64, max: f64) -> bool {
    min > 0.0 && max >= min * MIN_LOG_RATIO
}

/// Returns the minimum and maximum of the finite values.
pub(super) fn bounds(values: impl Iterator<Item = f64>) -> Option<(f64, f64)> {
    values
        .filter(|value| value.is_finite())
        .map(|value| (value, value))
        .reduce(|(min, max), (value, _)| (min.min(value), max.max(value)))
}

/// Returns the smallest round value that is not less than `value`.
fn round_up(value: f64) -> f64 {
    let magnitude = 10_f64.powf(value.log10().floor());
    let mut factors = ROUND_FACTORS.into_iter();
    let factor = factors.find(|factor| factor * magnitude >= value * (1.0 - EPSILON));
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
        assert!(!Scale::latency(&[0.001, 0.015], 5.0).is_log);
        let wide = Scale::latency(&[0.0, 0.002, 1.9], 5.0);
        assert!(wide.is_log);
        // The scale runs from 2 ms to 2 s.
        assert_eq!(wide.ticks.len(), 3);
        assert!((wide.percent(0.02) - 100.0 / 3.0).abs() < 1e-9);
        assert_eq!(Scale::latency(&[0.012, 0.48], 5.0).ticks.len(), 6);
        assert_eq!(wide.percent(0.0), 0.0);
    }

    #[test]
    fn logarithmic_scale_clamps_extreme_values() {
        for seconds in [
            [0.001, 1.5e308],
            [1e-310, 1.0],
            [1e-310, 1e-300],
            [1e300, 1.5e308],
        ] {
            let scale = Scale::latency(&seconds, 5.0);
            assert!(scale.is_log, "{scale:?}");
            assert!((1e-13..scale.max).contains(&scale.min), "{scale:?}");
            assert!(scale.max < 1e13, "{scale:?}");
            assert!(
                (2..=MAX_LOG_TICKS).contains(&scale.ticks.len()),
                "{scale:?}"
            );
        }
    }

    #[test]
    fn time_scale_has_ticks_at_round_durations() {
        assert_eq!(Scale::time(0.0, 20.3).ticks, [0.0, 5.0, 10.0, 15.0, 20.0]);
        assert_eq!(Scale::time(0.0, 3600.0).ticks[1], 600.0);
        assert!(Scale::time(0.0, 1.8e10).ticks.len() <= 9);
    }
}
