//! The values of one metric in a set of runs, with their bounds.
//!
//! Values are on the scale of the test, which is usually logarithmic, so a small difference is about a relative change.
//! A *gate* is a comparison that can fail a CI job. A run is *lagged* if its load generator was late.

use std::time::Duration;

use kperf_report::{LoadGeneratorStatus, Report};
use run_result::experiment::Bound;

use super::effect::MIN_OUTLIER_CHANGE;
use crate::{
    estimate::{Estimate, GeneratorEffect, Uncertainty},
    statistics::sampling_error::Ratios,
    threshold::{MissingKind, MissingWork},
};

/// Runs vary by more than this fraction, so narrower bounds do not block a gate.
const NEGLIGIBLE_WIDTH: f64 = 0.05;
/// Fewer runs cannot show that another run is an outlier.
const MIN_REGULAR_RUNS: usize = 3;
/// The minimum distance of an outlier from the other runs, as a multiple of their range.
const MIN_OUTLIER_DISTANCE: f64 = 3.0;
/// Lag that has multiplied a value by more than this factor can hide a large regression, even if both sides have it.
const MAX_SHARED_LAG_FACTOR: f64 = 3.0;
pub(crate) const LAG_REMEDY: &str =
    "free a CPU core for each load generator thread, or lower the rate";

/// The indices of the two ends of error bounds.
const BELOW: usize = 0;
const ABOVE: usize = 1;

/// The value of a metric in one run, on the scale of the test.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sample {
    pub(crate) value: f64,
    /// The measured value, if it is too close to 0 for the logarithmic scale. `value` is then a substitute.
    pub(crate) substituted: Option<f64>,
    /// The smallest change that the resolution of the value cannot explain.
    pub(crate) min_effect: f64,
    /// Set if `value` is only a bound. It is not a part of `error_bounds`, because bounds of one kind are comparable.
    pub(crate) bound: Option<Bound>,
    /// How far the true value may be below and above `value`.
    pub(crate) error_bounds: [f64; 2],
    /// Whether the bounds make a gate inconclusive if they allow a regression. The resolution of a histogram or a
    /// search does not: like noise, it is present in every run.
    pub(crate) is_blocking: bool,
    /// Whether the load generator is the only reason for wide bounds.
    pub(crate) is_lagged: bool,
    /// The denominator of an error ratio.
    pub(crate) trials: Option<f64>,
    /// The work that a latency lacks. It is not a part of `error_bounds`.
    pub(crate) missing: Option<MissingWork>,
    /// For a cost per object, the share of the objects that did not finish. They may not have incurred their cost.
    pub(crate) incomplete_share: f64,
    pub(crate) repetition: Option<usize>,
    /// The index of the run among the runs of all sides or rows.
    pub(crate) run: usize,
}

impl Sample {
    /// Sets the value and its bounds. Send lag blocks a gate only if the load generator `is_saturated`.
    pub(crate) fn with_estimate(
        self,
        estimate: &Estimate,
        is_logarithmic: bool,
        is_saturated: bool,
    ) -> Self {
        let [lower, value, upper] = [estimate.lower, estimate.value, estimate.upper].map(|value| {
            if is_logarithmic {
                value.max(0.0).ln()
            } else {
                value
            }
        });
        let is_material = is_wide(estimate) && !is_resolution(estimate);
        let is_lagged = is_material && is_caused_by_generator(estimate);
        Self {
            value,
            error_bounds: [value - lower, upper - value],
            is_blocking: is_material && (is_saturated || !is_lagged),
            is_lagged,
            // Both are factors, which a linear scale cannot express.
            missing: self.missing.filter(|_| is_logarithmic),
            incomplete_share: self.incomplete_share * f64::from(is_logarithmic),
            ..self
        }
    }

    /// Averages several metrics of one run.
    pub(super) fn mean(samples: &[Self]) -> Self {
        let mean =
            |field: fn(&Self) -> f64| samples.iter().map(field).sum::<f64>() / samples.len() as f64;
        Self {
            value: mean(|sample| sample.value),
            error_bounds: [
                mean(|sample| sample.error_bounds[BELOW]),
                mean(|sample| sample.error_bounds[ABOVE]),
            ],
            is_blocking: samples.iter().any(|sample| sample.is_blocking),
            is_lagged: samples.iter().any(|sample| sample.is_lagged),
            missing: samples
                .iter()
                .filter_map(|sample| sample.missing)
                .reduce(MissingWork::combine),
            // Only latencies are averaged, so the remaining fields describe the run.
            ..samples.first().copied().unwrap_or_default()
        }
    }
}

pub(crate) fn is_wide(estimate: &Estimate) -> bool {
    estimate.upper - estimate.lower > NEGLIGIBLE_WIDTH * estimate.value.abs()
}

pub(crate) fn is_caused_by_generator(estimate: &Estimate) -> bool {
    let mut reasons = estimate.reasons.iter();
    reasons.all(|reason| {
        matches!(
            reason,
            Uncertainty::SendLag { .. }
                | Uncertainty::StreamWait
                | Uncertainty::CredentialWait
                | Uncertainty::UndeliveredLoad
        )
    })
}

/// True if the self-check found no problem. A rare late request is then a part of the variation between runs, which the
/// test allows for. The self-check does not cover the pauses that bulk operations record.
pub(crate) fn has_only_jitter(report: &Report) -> bool {
    /// Every busy machine has shorter pauses.
    const MIN_PAUSE: Duration = Duration::from_millis(250);
    report.load_generator_status() == Some(LoadGeneratorStatus::Ok)
        && GeneratorEffect::on_objects(report)
            .is_none_or(|effect| !effect.was_paused_for(MIN_PAUSE))
}

pub(crate) fn is_saturated(report: &Report) -> bool {
    report.load_generator_status() == Some(LoadGeneratorStatus::Saturated)
}

/// True if the bounds are due only to the resolution of the measurement.
fn is_resolution(estimate: &Estimate) -> bool {
    // The range must be closed on its worse side.
    estimate.reasons.iter().all(|reason| match reason {
        Uncertainty::HistogramBucket | Uncertainty::TimestampResolution | Uncertainty::IdleTime => {
            estimate.upper.is_finite()
        }
        Uncertainty::SearchPrecision => estimate.lower > 0.0,
        Uncertainty::ConfidenceInterval { .. } => true,
        _ => false,
    })
}

/// True if `valid` runs can stand for `total` runs: at least two, and at least half.
pub(crate) fn is_quorum(valid: usize, total: usize) -> bool {
    valid >= 2 && 2 * valid >= total
}

/// One sample for each run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Samples(pub(crate) Vec<Sample>);

impl Samples {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn values(&self) -> Vec<f64> {
        self.0.iter().map(|sample| sample.value).collect()
    }

    /// NaN without samples.
    pub(crate) fn mean(&self) -> f64 {
        self.mean_of(|sample| sample.value)
    }

    pub(super) fn mean_of(&self, field: impl Fn(&Sample) -> f64) -> f64 {
        self.0.iter().map(field).sum::<f64>() / self.len() as f64
    }

    /// The arithmetic mean of the measured values, if one of them has no logarithm.
    pub(super) fn mean_without_substitutes(&self) -> Option<f64> {
        let has_substitute = self.0.iter().any(|sample| sample.substituted.is_some());
        has_substitute
            .then(|| self.mean_of(|sample| sample.substituted.unwrap_or(sample.value.exp())))
    }

    pub(super) fn all_have_bound(&self, bound: Option<Bound>) -> bool {
        self.0.iter().all(|sample| sample.bound == bound)
    }

    /// True if the samples of both sets differ in their kind of bound.
    pub(super) fn has_mixed_bounds(&self, other: &Self) -> bool {
        let bound = self.0.first().and_then(|sample| sample.bound);
        !self.all_have_bound(bound) || !other.all_have_bound(bound)
    }

    /// Whether a bound allows the true mean to be lower, and whether one allows it to be higher.
    pub(super) fn open_ends(&self) -> [bool; 2] {
        [Bound::AtLeast, Bound::AtMost].map(|closed| {
            let mut bounds = self.0.iter().filter_map(|sample| sample.bound);
            bounds.any(|bound| bound != closed)
        })
    }

    /// How far the true mean may be below and above [`Self::mean`].
    pub(super) fn error_bounds(&self) -> [f64; 2] {
        [BELOW, ABOVE].map(|end| self.mean_of(|sample| sample.error_bounds[end]))
    }

    pub(super) fn blocking_error_bounds(&self) -> [f64; 2] {
        [BELOW, ABOVE].map(|end| {
            self.mean_of(|sample| {
                if sample.is_blocking {
                    sample.error_bounds[end]
                } else {
                    0.0
                }
            })
        })
    }

    /// The part of [`Self::blocking_error_bounds`] that is due to send lag, and that `other` has too.
    pub(super) fn shared_lag_bounds(&self, other: &Self) -> [f64; 2] {
        [BELOW, ABOVE].map(|end| {
            let lag = |sample: &Sample| match sample.error_bounds[end] {
                bound if sample.is_blocking && sample.is_lagged && bound.is_finite() => bound,
                _ => 0.0,
            };
            self.mean_of(lag)
                .min(other.mean_of(lag))
                .min(MAX_SHARED_LAG_FACTOR.ln())
        })
    }

    /// `None` unless every sample is a ratio of counts.
    pub(super) fn ratios(&self) -> Option<Ratios> {
        let trials = self.0.iter().map(|sample| sample.trials);
        Some(Ratios {
            trials: trials.collect::<Option<_>>()?,
            values: self.values(),
        })
    }

    /// How far missing work may raise the mean of a latency, on the logarithmic scale.
    pub(super) fn max_increase_from_missing(&self) -> f64 {
        self.mean_of(|sample| sample.missing.unwrap_or_default().increase.ln_1p())
    }

    /// How far a cost per finished object lies above the cost per object, on the logarithmic scale.
    pub(super) fn increase_per_finished_object(&self) -> f64 {
        self.mean_of(|sample| -(1.0 - sample.incomplete_share).max(f64::EPSILON).ln())
    }

    pub(super) fn missing_kinds(&self) -> impl Iterator<Item = MissingKind> {
        self.0
            .iter()
            .filter_map(|sample| Some(sample.missing?.kind))
    }

    /// True if timeouts hide the latency in at least half of the runs. A rarer burst is a part of the noise.
    pub(super) fn is_censored(&self) -> bool {
        let censored = self
            .missing_kinds()
            .filter(|kind| *kind == MissingKind::TimedOut);
        2 * censored.count() >= self.len()
    }

    /// `None` unless every sample is a latency.
    pub(super) fn missing_ratios(&self) -> Option<Ratios> {
        let counts = self
            .0
            .iter()
            .map(|sample| sample.missing.map(|work| (work.ratio, work.planned)));
        let (values, trials) = counts.collect::<Option<_>>()?;
        Some(Ratios { values, trials })
    }

    pub(crate) fn repetitions(&self) -> Vec<Option<usize>> {
        self.0.iter().map(|sample| sample.repetition).collect()
    }

    /// True if both sets have one run of each of the same repetitions, in the same order.
    pub(crate) fn is_paired_with(&self, other: &Self) -> bool {
        self.repetitions() == other.repetitions()
            && self
                .0
                .is_sorted_by(|a, b| a.repetition.is_some() && a.repetition < b.repetition)
    }

    /// Separates the worst runs if they lie far from the majority, by more than `min_distance`. `sign` is positive if
    /// higher values are worse. Returns the remaining samples, and the run indices of at most `max_count` outliers.
    pub(super) fn split_outliers(
        &self,
        sign: f64,
        max_count: usize,
        min_distance: f64,
    ) -> (Self, Vec<usize>) {
        let mut runs = self.0.clone();
        runs.sort_by(|a, b| (sign * a.value).total_cmp(&(sign * b.value)));
        // The runs are now sorted from best to worst, and the outliers start after the first large gap.
        let is_outlier = |index: &usize| {
            let [best, previous, value] = [0, index - 1, *index].map(|run| sign * runs[run].value);
            value - previous > min_distance.max(MIN_OUTLIER_DISTANCE * (previous - best))
        };
        let majority = MIN_REGULAR_RUNS.max(self.len() / 2 + 1);
        let mut candidates = majority.max(self.len().saturating_sub(max_count))..self.len();
        let Some(first) = candidates.find(is_outlier) else {
            return (self.clone(), Vec::new());
        };
        let outliers = runs.drain(first..).map(|sample| sample.run).collect();
        (Self(runs), outliers)
    }

    /// Leaves out the runs that send lag may have distorted by more than `tolerance`, if enough other runs remain.
    /// A stall of the load generator does not describe the server, but its variance would hide a regression.
    ///
    /// A distorted run is compared with the undistorted runs:
    ///
    /// - If it agrees with one of them, it stays, and counts as exact.
    /// - If the lag can explain its distance from one of them, it is left out.
    /// - Otherwise it stays, with its bounds.
    pub(crate) fn without_lagged(&self, tolerance: f64) -> Self {
        let is_distorted = |sample: &Sample| {
            sample.is_lagged && sample.error_bounds[BELOW] + sample.error_bounds[ABOVE] > tolerance
        };
        let lag_explains_distance = |lagged: &Sample, other: &Sample| {
            let ([below, above], distance) = (lagged.error_bounds, lagged.value - other.value);
            let margin = tolerance + MIN_OUTLIER_CHANGE.ln_1p();
            (-above - margin..=below + margin).contains(&distance)
        };
        let undistorted = Vec::from_iter(self.0.iter().filter(|other| !is_distorted(other)));
        let mut usable = self.0.clone();
        for sample in usable.iter_mut().filter(|sample| is_distorted(sample)) {
            let agrees = |other: &&Sample| (sample.value - other.value).abs() <= NEGLIGIBLE_WIDTH;
            if sample.error_bounds[ABOVE].is_finite() && undistorted.iter().any(agrees) {
                sample.error_bounds = [0.0; 2];
                sample.is_blocking = false;
                sample.is_lagged = false;
            }
        }
        usable.retain(|sample| {
            !is_distorted(sample)
                || !undistorted
                    .iter()
                    .any(|other| lag_explains_distance(sample, other))
        });
        match is_quorum(usable.len(), self.len()) {
            true => Self(usable),
            false => self.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
