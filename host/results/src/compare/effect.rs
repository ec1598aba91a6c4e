//! The procedure that `compare` and tables share: estimates a change from two sets of runs, and tests it.
//!
//! A difference has two kinds of uncertainty:
//!
//! - The sampling error comes from the variation between runs. More runs reduce it.
//! - The range comes from the bounds of inexact samples, for example after send lag, and from missing work: requests or
//!   objects that have no latency. More runs do not reduce it.
//!
//! A regression must be significant for the whole range. Bounds *block* a gate if they make it inconclusive whenever
//! they allow a regression. Ranges are `[low, high]`, and error bounds are the distances `[below, above]` from a value.

use run_result::experiment::Bound;

use super::{
    Measure,
    looks::{MAX_REPETITIONS, Stopping},
    samples::Samples,
};
use crate::{statistics::sampling_error::SamplingError, threshold::MissingKind};

/// Without a tolerance, a metric counts as equivalent if its confidence interval lies within this relative change.
pub(super) const EQUIVALENCE_MARGIN: f64 = 0.05;
/// Smaller relative changes are ignored, even if they are significant.
const MIN_EFFECT: f64 = 0.01;
/// The resident memory of identical processes differs by up to this fraction. The runs of one side usually read the same
/// process, so their variance does not show that.
const MEMORY_VARIATION: f64 = 0.1;
/// A smaller share of failed or missing work does not distort the other metrics.
pub(super) const MATERIAL_ERROR_INCREASE: f64 = 0.01;
/// A run had an outage if its error ratio exceeds that of every run of the baseline by more than this difference.
const OUTAGE_ERROR_INCREASE: f64 = 0.5;
/// With fewer requests, a few ordinary failures would look like an outage.
const MIN_OUTAGE_TRIALS: f64 = 10.0;
/// A run that differs from the other runs by a smaller fraction is not reported as an outlier.
pub(super) const MIN_OUTLIER_CHANGE: f64 = 0.25;
/// Probability in each tail outside the 95 % confidence interval.
pub(crate) const ALPHA_PER_TAIL: f64 = 0.025;
/// Maximum number of runs per side to recommend; more would take too long.
pub(crate) const MAX_RECOMMENDED_RUNS: usize = 100;
/// Fewer runs estimate the variance too roughly to give up.
pub(crate) const MIN_RUNS_FOR_FORECAST: usize = 5;
/// The factor by which a forecast of the sampling error may be wrong.
const FORECAST_ERROR: f64 = 1.5;

/// The prospect of a gate that has not ruled out a regression, if it had [`MAX_REPETITIONS`] runs per side.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Forecast {
    /// True if not even equal variants would pass.
    pub(crate) is_futile: bool,
    /// True if the measured change would be a significant regression.
    pub(crate) would_fail: bool,
    /// The tolerance at which the gate would probably pass. Infinite if a bound is open.
    pub(crate) tolerance: f64,
}

/// The criteria for a change. Differences are on the scale of the samples.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Criteria {
    pub(crate) measure: Measure,
    pub(crate) is_logarithmic: bool,
    /// The one-sided significance level: the probability of a false regression, and that of a false improvement.
    pub(crate) alpha: f64,
    /// The significance level of the test whether one side lacks more work than the other.
    pub(crate) missing_work_alpha: f64,
    /// The largest regression that is accepted.
    pub(crate) tolerance: f64,
    /// Differences up to this margin count as equivalent.
    pub(crate) equivalence_margin: f64,
    /// Smaller differences are ignored, even if they are significant.
    min_effect: f64,
    has_tolerance: bool,
    /// The regression that a pass has to rule out. `None` if the metric fails only when it is significantly worse.
    pass_margin: Option<f64>,
    /// The one-sided significance level at which a regression is ruled out. A pass needs all of these tests, so their
    /// number needs no correction (intersection-union test).
    pub(crate) pass_alpha: f64,
    /// The value that relative changes refer to, if the values have no logarithm.
    linear_reference: Option<f64>,
    /// True if neither direction is better, so that every change counts against the tolerance.
    pub(crate) is_two_sided: bool,
    /// True if the error ratio has a tolerance, so that failures do not block the gate of a latency.
    pub(crate) tolerates_failures: bool,
}

/// How far missing work may raise a latency, on the logarithmic scale.
#[derive(Clone, Copy, Default)]
struct IncreaseFromMissing {
    total: f64,
    /// The part that can block a gate: 0 if the work consists of failures that the user tolerates.
    blocking: f64,
}

impl Criteria {
    /// For values on the measure's own scale.
    pub(crate) fn new(measure: Measure, alpha: f64, tolerance: Option<f64>) -> Self {
        let scaled = tolerance.map(|fraction| measure.scaled_regression(fraction));
        let equivalence_margin = scaled.unwrap_or(measure.scaled_margin(EQUIVALENCE_MARGIN));
        Self {
            measure,
            is_logarithmic: measure != Measure::ErrorRatio,
            alpha,
            missing_work_alpha: alpha,
            tolerance: scaled.unwrap_or(0.0),
            equivalence_margin,
            min_effect: measure.scaled_margin(MIN_EFFECT).min(equivalence_margin),
            has_tolerance: tolerance.is_some(),
            pass_margin: None,
            pass_alpha: ALPHA_PER_TAIL,
            linear_reference: None,
            is_two_sided: false,
            tolerates_failures: false,
        }
    }

    /// For values that have no logarithm. Relative changes refer to the mean of the baseline.
    pub(crate) fn linear(measure: Measure, alpha: f64, tolerance: Option<f64>, mean: f64) -> Self {
        let margin = tolerance.unwrap_or(EQUIVALENCE_MARGIN);
        Self {
            is_logarithmic: false,
            tolerance: tolerance.unwrap_or(0.0) * mean.abs(),
            equivalence_margin: margin * mean.abs(),
            min_effect: MIN_EFFECT.min(margin) * mean.abs(),
            linear_reference: Some(mean.abs()),
            ..Self::new(measure, alpha, tolerance)
        }
    }

    /// Corrects the level at which a regression is ruled out. The caller corrects `alpha`.
    pub(crate) fn with_stopping(self, stopping: Stopping) -> Self {
        Self {
            pass_alpha: ALPHA_PER_TAIL / stopping.looks(),
            ..self
        }
    }

    /// `fraction` has the meaning of a tolerance.
    pub(crate) fn with_pass_margin(self, fraction: Option<f64>) -> Self {
        let pass_margin = fraction.map(|fraction| match self.linear_reference {
            Some(reference) => fraction * reference,
            None => self.measure.scaled_regression(fraction),
        });
        Self {
            pass_margin,
            ..self
        }
    }

    /// The regression that a pass has to rule out, with the meaning of a tolerance.
    pub(crate) fn pass_fraction(&self) -> Option<f64> {
        Some(self.to_fraction(self.pass_margin?))
    }

    /// Converts a regression on the scale of the samples to a tolerance.
    fn to_fraction(self, regression: f64) -> f64 {
        match self.linear_reference {
            Some(reference) => regression / reference.max(f64::MIN_POSITIVE),
            None => (self.measure)
                .relative_change(self.measure.sign() * regression)
                .abs(),
        }
    }

    pub(crate) fn with_alpha(self, alpha: f64) -> Self {
        Self {
            alpha,
            missing_work_alpha: alpha,
            ..self
        }
    }

    /// Ignores the changes that the way of measuring can explain.
    fn for_samples(mut self, before: &Samples, after: &Samples) -> Self {
        let is_unsampled = |side: &Samples| side.all_have_bound(Some(Bound::AtLeast));
        let is_memory = self.measure == Measure::Memory && self.is_logarithmic;
        if is_memory && !self.has_tolerance && is_unsampled(before) && is_unsampled(after) {
            self.min_effect = MEMORY_VARIATION.ln_1p();
            self.equivalence_margin = self.min_effect;
        }
        let resolution = before.mean_of(|run| run.min_effect);
        self.min_effect = resolution.max(self.min_effect);
        // No number of runs can rule out a change below the resolution.
        self.pass_margin = self.pass_margin.map(|margin| margin.max(resolution));
        self
    }

    /// How far missing work may raise the latency of `side`.
    fn max_increase_from_missing(&self, side: &Samples, other: &Samples) -> IncreaseFromMissing {
        let increase = side.max_increase_from_missing();
        // If the other side lacks as much work, the remaining samples are comparable.
        if increase == 0.0 || !side.is_censored() && !self.lacks_more_work(side, other) {
            return IncreaseFromMissing::default();
        }
        let is_tolerated =
            self.tolerates_failures && side.missing_kinds().all(|kind| kind == MissingKind::Failed);
        IncreaseFromMissing {
            total: increase,
            blocking: if is_tolerated { 0.0 } else { increase },
        }
    }

    fn lacks_more_work(&self, side: &Samples, other: &Samples) -> bool {
        let Some((side, other)) = side.missing_ratios().zip(other.missing_ratios()) else {
            return true;
        };
        let excess = side.mean() - other.mean();
        excess > MATERIAL_ERROR_INCREASE
            && SamplingError::of_ratios(&other, &side).is_none_or(|error| {
                error.is_significant(excess, self.missing_work_alpha)
                    || error.may_be_significant(excess, self.missing_work_alpha)
            })
    }

    /// Converts the range of a difference to the best and the worst case, where positive means worse.
    fn severity(&self, [low, high]: [f64; 2]) -> [f64; 2] {
        match self.measure.sign() < 0.0 {
            _ if self.is_two_sided => [low.max(-high), high.max(-low)],
            true => [-high, -low],
            false => [low, high],
        }
    }
}

/// The reason why a gate can neither fail nor pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InconclusiveReason {
    /// Most of the work failed in some runs. The test would take that for noise.
    Outage,
    /// Some values within the bounds of the samples are a significant regression, and others are not.
    Bounds,
    /// The regression is significant only if the runs of both sides vary equally, or without an outlier.
    UnknownVariance,
}

/// How the runs differ in their kind of bound. Values that all have the same kind, such as "at least", are comparable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BoundMismatch {
    /// No run before the change is exact. A baseline that was never sampled is lower even if nothing has changed.
    InexactBaseline,
    /// The memory is exact in every run before the change, and a lower bound in every run after it.
    UnsampledCandidate,
    /// Any other mix.
    SomeRuns,
}

impl BoundMismatch {
    fn detect(before: &Samples, after: &Samples, measure: Measure) -> Option<Self> {
        let is_unsampled = measure == Measure::Memory && after.all_have_bound(Some(Bound::AtLeast));
        before.has_mixed_bounds(after).then(|| {
            if before.0.iter().all(|run| run.bound.is_some()) {
                Self::InexactBaseline
            } else if is_unsampled && before.all_have_bound(None) {
                Self::UnsampledCandidate
            } else {
                Self::SomeRuns
            }
        })
    }
}

/// True if the error ratio of a run after the change is far above that of every run before it. Always false for other
/// measures, whose samples have no trials.
fn has_outage(before: &Samples, after: &Samples, tolerance: f64) -> bool {
    let highest_ratio = before.values().into_iter().fold(0.0, f64::max);
    after.0.iter().any(|run| {
        run.trials >= Some(MIN_OUTAGE_TRIALS)
            && run.value - highest_ratio > OUTAGE_ERROR_INCREASE.max(tolerance)
    })
}

/// The change from one set of runs to another.
#[derive(Clone, Debug)]
pub(crate) struct Effect {
    pub(crate) criteria: Criteria,
    /// The difference of the means, after minus before.
    pub(crate) difference: f64,
    /// The lowest and the highest difference that the bounds of the samples allow.
    range: [f64; 2],
    /// The same range, from only the bounds that can block a gate.
    blocking_range: [f64; 2],
    /// The same range, without the failures that the user tolerates.
    untolerated_range: [f64; 2],
    /// How the difference of a cost per object changes if only the finished objects have incurred the cost.
    incomplete_shift: f64,
    /// True if missing samples widen the range.
    pub(crate) has_missing_samples: bool,
    /// True if the change exceeds the tolerance once the variance of an outlier no longer hides it.
    is_hidden_by_outlier: bool,
    /// The runs whose variance hides a regression. Several outliers may be noise, so they do not block a gate.
    pub(crate) outliers: Vec<usize>,
    has_outage: bool,
    /// True if all runs have the same value, or if no run after the change has an error.
    is_noiseless: bool,
    /// How the kinds of bounds differ between the runs, if they do.
    mismatch: Option<BoundMismatch>,
    pub(crate) error: SamplingError,
    /// The size of the smaller set.
    runs: usize,
}

impl Effect {
    /// Returns `None` unless both sets have two runs.
    pub(crate) fn between(before: &Samples, after: &Samples, criteria: Criteria) -> Option<Self> {
        let mut effect = Self::of_all_runs(before, after, criteria)?;
        // Returns the outliers if the change exceeds the tolerance without them.
        let hiding_outliers = |max_count, min_distance| {
            let [(old, old_outliers), (new, new_outliers)] = [before, after]
                .map(|runs| runs.split_outliers(criteria.measure.sign(), max_count, min_distance));
            let outliers = [old_outliers, new_outliers].concat();
            (!outliers.is_empty() && Self::of_all_runs(&old, &new, criteria)?.exceeds_tolerance())
                .then_some(outliers)
        };
        if !effect.exceeds_tolerance() {
            let (single_run, any_distance) = (1, 0.0);
            effect.is_hidden_by_outlier = hiding_outliers(single_run, any_distance).is_some();
            let min_distance = criteria.measure.scaled_margin(MIN_OUTLIER_CHANGE);
            let any_count = usize::MAX;
            effect.outliers = hiding_outliers(any_count, min_distance).unwrap_or_default();
        }
        effect.has_outage = has_outage(before, after, criteria.tolerance);
        Some(effect)
    }

    fn of_all_runs(before: &Samples, after: &Samples, criteria: Criteria) -> Option<Self> {
        let error = match before.ratios().zip(after.ratios()) {
            Some((before, after)) => SamplingError::of_ratios(&before, &after),
            None => SamplingError::of_means(
                &before.values(),
                &after.values(),
                before.is_paired_with(after),
            ),
        };
        Some(Self::new(before, after, criteria, error?))
    }

    /// Assumes that the variance of the larger set applies to the smaller set too, as for the segments of one series.
    /// Neither set may be empty, and one must have two runs.
    pub(crate) fn with_shared_variance(
        before: &Samples,
        after: &Samples,
        criteria: Criteria,
    ) -> Self {
        let error = match before.ratios().zip(after.ratios()) {
            Some((before, after)) => SamplingError::of_ratio_segments(&before, &after),
            None => SamplingError::with_shared_variance(&before.values(), &after.values(), 0.0),
        };
        Self::new(before, after, criteria, error)
    }

    fn new(before: &Samples, after: &Samples, criteria: Criteria, error: SamplingError) -> Self {
        let criteria = criteria.for_samples(before, after);
        let difference = after.mean() - before.mean();
        let mismatch = BoundMismatch::detect(before, after, criteria.measure);
        let [before_may_be_lower, before_may_be_higher] = before.open_ends();
        let [after_may_be_lower, after_may_be_higher] = after.open_ends();
        // Bounds of different kinds are not comparable, so they leave that end of the range open.
        let widening = |is_open: bool| match is_open && mismatch.is_some() {
            true => f64::INFINITY,
            false => 0.0,
        };
        let below = widening(after_may_be_lower || before_may_be_higher);
        let above = widening(after_may_be_higher || before_may_be_lower);
        let before_missing = criteria.max_increase_from_missing(before, after);
        let after_missing = criteria.max_increase_from_missing(after, before);
        let shift = after.increase_per_finished_object() - before.increase_per_finished_object();
        // Lag that both sides have alike is like noise: it hides no more in one side than it adds to the other.
        let [shared_below, shared_above] = before.shared_lag_bounds(after);
        // The difference is lowest if the true values are low after the change and high before it, and vice versa.
        let range = |bounds: fn(&Samples) -> [f64; 2], extra_below: f64, extra_above: f64| {
            let [before_below, before_above] = bounds(before);
            let [after_below, after_above] = bounds(after);
            let low = difference - after_below - before_above - extra_below + shift.min(0.0);
            [low, difference + after_above + extra_above + before_below]
        };
        let mut values = before.0.iter().chain(&after.0).map(|run| run.value);
        let first = values.next();
        let has_no_errors = criteria.measure == Measure::ErrorRatio && after.mean() == 0.0;
        Self {
            criteria,
            difference,
            is_noiseless: has_no_errors || values.all(|value| Some(value) == first),
            range: range(
                Samples::error_bounds,
                below + before_missing.total,
                above + after_missing.total + shift.max(0.0),
            ),
            // Finishing more objects must not block a gate.
            blocking_range: range(
                Samples::blocking_error_bounds,
                before_missing.blocking - shared_above,
                after_missing.blocking + shift.min(0.0) - shared_below,
            ),
            untolerated_range: range(
                Samples::error_bounds,
                below + before_missing.blocking,
                above + after_missing.blocking,
            ),
            incomplete_shift: shift,
            has_missing_samples: before_missing.total + after_missing.total + shift.abs() > 0.0,
            outliers: Vec::new(),
            is_hidden_by_outlier: false,
            has_outage: false,
            mismatch,
            error,
            runs: before.len().min(after.len()),
        }
    }

    /// True if `change` exceeds `limit` significantly.
    fn exceeds(&self, change: f64, limit: f64) -> bool {
        change >= self.criteria.min_effect
            && self
                .error
                .is_significant(change - limit, self.criteria.alpha)
    }

    /// True if the change is significantly worse than the tolerance, for all values within the bounds.
    pub(crate) fn exceeds_tolerance(&self) -> bool {
        let [best, _] = self.criteria.severity(self.range);
        self.exceeds(best, self.criteria.tolerance)
    }

    pub(crate) fn is_worse(&self) -> bool {
        let [best, _] = self.criteria.severity(self.range);
        self.exceeds(best, 0.0)
    }

    pub(crate) fn is_better(&self) -> bool {
        let [_, worst] = self.criteria.severity(self.range);
        self.exceeds(-worst, 0.0)
    }

    /// The largest change in either direction that [`Self::interval`] includes.
    pub(crate) fn largest_change(&self, alpha: f64) -> f64 {
        self.limit_to_possible(self.largest_within_bounds() + self.error.margin(alpha))
    }

    /// A ratio cannot change by more than 100 percentage points.
    fn limit_to_possible(&self, difference: f64) -> f64 {
        match self.criteria.measure {
            Measure::ErrorRatio => difference.clamp(-1.0, 1.0),
            _ => difference,
        }
    }

    fn largest_within_bounds(&self) -> f64 {
        self.range[1].max(-self.range[0])
    }

    /// True if the 95 % interval lies within the equivalence margin.
    pub(crate) fn is_equivalent(&self) -> bool {
        let headroom = self.criteria.equivalence_margin - self.largest_within_bounds();
        let alpha = self.criteria.pass_alpha;
        self.error.is_significant(headroom, alpha) || self.largest_change(alpha) == 0.0
    }

    /// True if the bounds alone leave room for a change beyond the equivalence margin, and more runs do not help.
    pub(crate) fn is_limited_by_bounds(&self) -> bool {
        let is_wide = (self.range[1] - self.range[0]) / 2.0 > self.criteria.equivalence_margin;
        (is_wide || self.incomplete_shift.abs() > MIN_EFFECT) && self.additional_runs().is_none()
    }

    /// True if the resolution of the values could explain the change, however many runs show it.
    pub(super) fn is_below_resolution(&self) -> bool {
        self.criteria.min_effect > self.difference.abs().max(self.criteria.equivalence_margin)
    }

    /// `None` if the change is a regression, shows no sign of one, or has a [`BoundMismatch::InexactBaseline`].
    pub(crate) fn inconclusive_reason(&self) -> Option<InconclusiveReason> {
        let Criteria {
            alpha,
            tolerance,
            equivalence_margin,
            min_effect,
            ..
        } = self.criteria;
        let difference = self.difference + self.incomplete_shift.min(0.0);
        let [measured, _] = self.criteria.severity([difference; 2]);
        let [best, worst] = self.criteria.severity(self.blocking_range);
        if self.exceeds_tolerance() || self.mismatch == Some(BoundMismatch::InexactBaseline) {
            None
        } else if self.has_outage {
            Some(InconclusiveReason::Outage)
        } else if self.mismatch == Some(BoundMismatch::UnsampledCandidate)
            || self.exceeds(measured, tolerance)
            || self.exceeds(worst, equivalence_margin)
        {
            Some(InconclusiveReason::Bounds)
        } else {
            let is_suspect =
                best >= min_effect && self.error.may_be_significant(best - tolerance, alpha);
            (is_suspect || self.is_hidden_by_outlier).then_some(InconclusiveReason::UnknownVariance)
        }
    }

    /// True if a pass has to rule out a regression, and the runs do not.
    pub(crate) fn may_hide_regression(&self) -> bool {
        let [_, worst] = self.criteria.severity(self.untolerated_range);
        self.criteria.pass_margin.is_some_and(|margin| {
            let headroom = margin - worst;
            let rounding_error = f64::EPSILON.sqrt();
            let is_ruled_out = self.is_noiseless && headroom >= -rounding_error
                || (self.error).is_significant(headroom, self.criteria.pass_alpha);
            !is_ruled_out
        })
    }

    /// `None` unless the runs may hide a regression.
    pub(crate) fn forecast(&self) -> Option<Forecast> {
        let criteria = &self.criteria;
        let pass_margin = criteria
            .pass_margin
            .filter(|_| self.may_hide_regression())?;
        let [_, measured] = criteria.severity([self.difference; 2]);
        let [_, worst] = criteria.severity(self.untolerated_range);
        let error = (self.error).projected(self.runs.max(2), self.runs.max(MAX_REPETITIONS));
        let margin = error.margin(criteria.pass_alpha);
        // The worse end of the interval if the measured regression were only noise, and the forecast too pessimistic.
        let at_best = worst - measured.max(0.0) + margin / FORECAST_ERROR;
        let projected = Self {
            error,
            ..self.clone()
        };
        Some(Forecast {
            would_fail: projected.exceeds_tolerance(),
            is_futile: self.runs >= MIN_RUNS_FOR_FORECAST && at_best >= pass_margin,
            tolerance: criteria.to_fraction(worst.max(0.0) + margin * FORECAST_ERROR),
        })
    }

    /// The confidence interval of the difference, with the probability `alpha` in each tail.
    pub(crate) fn interval(&self, alpha: f64) -> [f64; 2] {
        let margin = self.error.margin(alpha);
        [self.range[0] - margin, self.range[1] + margin].map(|end| self.limit_to_possible(end))
    }

    /// The difference at which the change becomes a regression, or 0 if the bounds never allow that.
    pub(crate) fn critical_difference(&self) -> f64 {
        let criteria = &self.criteria;
        let (sign, [best, _]) = (criteria.measure.sign(), criteria.severity(self.range));
        let error_bound = sign * self.difference - best;
        let limit = criteria.tolerance + self.error.margin(criteria.alpha);
        match error_bound.is_finite() {
            true => sign * (limit.max(criteria.min_effect) + error_bound),
            false => 0.0,
        }
    }

    /// The number of additional runs per side that would decide the test, if the means and the variances stayed the same.
    pub(crate) fn additional_runs(&self) -> Option<usize> {
        let may_hide_regression = self.may_hide_regression();
        (1..=MAX_RECOMMENDED_RUNS.saturating_sub(self.runs)).find(|added| {
            let projected = Self {
                error: self.error.projected(self.runs.max(2), self.runs + added),
                ..self.clone()
            };
            let headroom = self.criteria.equivalence_margin - self.largest_within_bounds();
            projected.exceeds_tolerance()
                || projected.is_better()
                || may_hide_regression && !projected.may_hide_regression()
                || (projected.error).is_significant(headroom, self.criteria.pass_alpha)
        })
    }
}
