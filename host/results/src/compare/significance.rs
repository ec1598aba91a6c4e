//! Turns the change of a metric into the verdict of its row.

use super::{
    ALPHA, Cause, Stopping, Verdict,
    effect::{Criteria, Effect, Forecast, InconclusiveReason},
    samples::Samples,
};

/// Number of runs per side to recommend if there is only one.
const RECOMMENDED_RUNS: usize = 5;

/// The result of a significance test. `critical_value` is on the measure's scale; `interval` is a relative change.
pub(super) struct TestResult {
    pub(super) verdict: Verdict,
    pub(super) interval: Option<(f64, f64)>,
    pub(super) critical_value: f64,
    /// See [`Row::pass_margin`](super::Row::pass_margin).
    pub(super) pass_margin: Option<f64>,
    /// True if the test is inconclusive, and does not rule out a regression beyond `pass_margin`.
    pub(super) may_hide_regression: bool,
    pub(super) forecast: Option<Forecast>,
    pub(super) outliers: Vec<usize>,
}

/// How the two samples are related.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sampling {
    /// Two separate sets of runs, whose variances may differ.
    Independent(Stopping),
    /// Adjacent segments of one series. A change is detected with the variance that both segments share, and a
    /// regression is then confirmed with the variance of each.
    AdjacentSegments,
}

/// Compares a metric before and after a change.
pub(super) fn test(
    before: &Samples,
    after: &Samples,
    sampling: Sampling,
    criteria: Criteria,
) -> TestResult {
    let criteria = match sampling {
        Sampling::Independent(stopping) => criteria.with_stopping(stopping),
        Sampling::AdjacentSegments => criteria,
    };
    let untested = |verdict| TestResult {
        verdict,
        interval: None,
        critical_value: before.mean(),
        pass_margin: criteria.pass_fraction(),
        may_hide_regression: criteria.pass_fraction().is_some()
            && matches!(verdict, Verdict::Inconclusive(_)),
        forecast: None,
        outliers: Vec::new(),
    };
    let Some(first) = after.0.first() else {
        return untested(Verdict::Missing);
    };
    let mut samples = before.0.iter().chain(&after.0);
    let is_complete = before.max_increase_from_missing() + after.max_increase_from_missing() == 0.0;
    if is_complete
        && !before.has_mixed_bounds(after)
        && samples.all(|sample| sample.value == first.value && sample.error_bounds == [0.0; 2])
    {
        // For example, nothing ever failed.
        return untested(Verdict::Equivalent);
    }
    if before.len().max(after.len()) == 1 {
        return untested(Verdict::Inconclusive(Some(RECOMMENDED_RUNS - 1)));
    }
    let effect = match sampling {
        Sampling::Independent(_) => Effect::between(before, after, criteria),
        Sampling::AdjacentSegments => None,
    };
    let effect = effect.unwrap_or_else(|| Effect::with_shared_variance(before, after, criteria));
    // The detection has already corrected for multiple comparisons.
    let is_unconfirmed = || {
        sampling == Sampling::AdjacentSegments
            && Effect::between(before, after, criteria.with_alpha(ALPHA))
                .is_some_and(|effect| !effect.exceeds_tolerance())
    };
    let cause = if effect.has_missing_samples {
        Cause::MissingSamples
    } else {
        Cause::SendLag
    };
    let verdict = match effect.inconclusive_reason() {
        Some(InconclusiveReason::Outage) => Verdict::Masked(Cause::Outage),
        Some(InconclusiveReason::Bounds) => Verdict::Masked(cause),
        Some(InconclusiveReason::UnknownVariance) => Verdict::Unconfirmed(effect.additional_runs()),
        None if effect.exceeds_tolerance() && is_unconfirmed() => Verdict::Unconfirmed(None),
        None if effect.exceeds_tolerance() => Verdict::Regression,
        None if !effect.outliers.is_empty() => Verdict::Widened(Cause::Outliers),
        None if effect.is_better() => Verdict::Improvement,
        None if effect.is_equivalent() => Verdict::Equivalent,
        None if effect.is_below_resolution() => Verdict::Widened(Cause::Resolution),
        None if effect.is_limited_by_bounds() => Verdict::Widened(cause),
        // A history cannot be extended with past runs, so do not recommend more runs.
        None if sampling == Sampling::AdjacentSegments => Verdict::Inconclusive(None),
        None => Verdict::Inconclusive(effect.additional_runs()),
    };
    // The interval is the one on which the verdict is based.
    let alpha = match verdict {
        Verdict::Equivalent => criteria.pass_alpha,
        _ => criteria.alpha,
    };
    let interval = effect
        .interval(alpha)
        .map(|end| criteria.measure.relative_change(end));
    TestResult {
        verdict,
        interval: Some(interval.into()),
        critical_value: before.mean() + effect.critical_difference(),
        pass_margin: effect.criteria.pass_fraction(),
        may_hide_regression: verdict.is_inconclusive() && effect.may_hide_regression(),
        forecast: effect.forecast().filter(|_| verdict.is_inconclusive()),
        outliers: effect.outliers,
    }
}

/// The test of a candidate change point, which splits a series into two segments.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct SplitTest {
    /// True if the segments differ significantly, and by more than the tolerance.
    pub(super) is_significant: bool,
    /// True if send lag may mask such a difference.
    pub(super) is_masked: bool,
    /// Difference of the means in standard errors, assuming a standard deviation of 1.
    pub(super) distance: f64,
}

impl SplitTest {
    /// Detects the same changes as [`test()`], but much faster.
    pub(super) fn new(before: &Samples, after: &Samples, criteria: Criteria) -> Self {
        let effect = Effect::with_shared_variance(before, after, criteria);
        let std_error = (1.0 / before.len() as f64 + 1.0 / after.len() as f64).sqrt();
        Self {
            is_significant: effect.exceeds_tolerance() || effect.is_better(),
            is_masked: effect.inconclusive_reason().is_some(),
            distance: effect.difference.abs() / std_error,
        }
    }
}

#[cfg(test)]
mod tests;
