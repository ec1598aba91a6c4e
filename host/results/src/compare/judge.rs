//! Tests whether a metric changed significantly, with a t-test on its values in several runs.

use super::{Measure, Verdict};
use crate::statistics::{share_above, student_t, welch};

/// Without a tolerance, a metric counts as equivalent if its confidence interval lies within this relative change.
const SAME: f64 = 0.05;
/// Smaller relative changes are ignored, even if they are significant.
const NOTHING: f64 = 0.01;
/// Probability in each tail outside the 95 % confidence interval.
const OUTSIDE: f64 = 0.025;
/// Number of runs per side to recommend if there is only one.
const ADVISED: usize = 5;
/// Maximum number of runs per side to recommend; more would take too long.
const MOST_RUNS: usize = 100;

/// The values of one metric, one per run, on the measure's scale.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples {
    values: Vec<f64>,
    /// Lower bound of the standard deviation. With few requests, the error ratio has a sampling error even if all runs
    /// agree.
    deviation: f64,
    /// Maximum bias caused by send lag: the true value may be better than the mean by this much.
    late: f64,
}

impl Samples {
    pub(super) fn add(&mut self, value: f64, deviation: f64, late: f64) {
        self.late = (self.late * self.len() as f64 + late) / (self.len() + 1) as f64;
        self.values.push(value);
        self.deviation = self.deviation.max(deviation);
    }

    /// Averages several metrics, separately for each run. All metrics must have values from the same runs.
    pub(super) fn means<'a>(numbers: impl Iterator<Item = &'a Self>) -> Self {
        let (mut sums, mut late, mut count) = (Vec::new(), 0.0, 0.0);
        for number in numbers {
            late += number.late;
            sums.resize(number.len(), 0.0);
            for (sum, value) in sums.iter_mut().zip(&number.values) {
                *sum += value;
            }
            count += 1.0;
        }
        Self {
            values: sums.into_iter().map(|sum: f64| sum / count).collect(),
            deviation: 0.0,
            late: late / count,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub(super) fn mean(&self) -> f64 {
        self.values.iter().sum::<f64>() / self.len() as f64
    }

    fn squares(&self) -> f64 {
        let mean = self.mean();
        self.values.iter().map(|value| (value - mean).powi(2)).sum()
    }
}

/// The result of a significance test. `critical_value` is on the measure's scale; `interval` is a relative change.
pub(super) struct Judged {
    pub(super) verdict: Verdict,
    pub(super) interval: Option<(f64, f64)>,
    pub(super) limit: f64,
}

/// How the two samples are related.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sides {
    /// Two separate sets of runs, whose variances may differ.
    Apart,
    /// Adjacent segments of one series. The variance of the longer segment is assumed to apply to the shorter segment
    /// too.
    Neighbours,
}

/// Compares a metric before and after a change. `alpha` is the one-sided significance level: the probability of a false
/// regression, and that of a false improvement.
pub(super) fn judge(
    before: &Samples,
    after: &Samples,
    sides: Sides,
    measure: Measure,
    risk: f64,
    tolerance: Option<f64>,
) -> Judged {
    let unjudged = |verdict| Judged {
        verdict,
        interval: None,
        limit: before.mean(),
    };
    if after.is_empty() {
        return unjudged(Verdict::Gone);
    }
    if before.squares() == 0.0 && after.squares() == 0.0 && before.mean() == after.mean() {
        // All values are equal, for example because nothing ever failed.
        return unjudged(Verdict::Same);
    }
    let (runs, others) = (before.len().min(after.len()), before.len().max(after.len()));
    if others == 1 {
        return unjudged(Verdict::CannotTell(Some(ADVISED - 1)));
    }
    let rule = Rule::new(measure, risk, tolerance);
    let evidence = Evidence::of(before, after, sides, measure);
    let Evidence {
        worse_by,
        error,
        degrees,
        ..
    } = evidence;
    let verdict = rule.verdict(worse_by, error, degrees);
    let verdict = verdict.unwrap_or_else(|| {
        let may_be_worse = rule.is_certain(worse_by.1 - rule.width, error, degrees);
        if before.late + after.late > 0.0 && may_be_worse {
            return Verdict::Late;
        }
        // A history cannot be extended with past runs, so do not recommend more runs.
        if sides == Sides::Neighbours {
            return Verdict::CannotTell(None);
        }
        let would_tell = |runs: &usize| {
            let error = evidence.error_of(*runs, *runs);
            rule.verdict(worse_by, error, 2 * runs - 2).is_some()
        };
        let runs_needed = (runs + 1..=MOST_RUNS).find(would_tell);
        Verdict::CannotTell(runs_needed.map(|needed| needed - runs))
    });
    let sign = measure.sign();
    let half = rule.half(verdict, error, degrees);
    let [one, other] = [worse_by.0 - half, worse_by.1 + half].map(|end| measure.part(sign * end));
    let worse = rule.width + student_t(degrees, risk) * error + after.late;
    Judged {
        verdict,
        interval: Some((one.min(other), one.max(other))),
        limit: before.mean() + sign * worse,
    }
}

/// The test of a candidate change point, which splits a series into two segments.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Division {
    /// True if the segments differ significantly, and by more than the tolerance.
    pub(super) is_change: bool,
    /// True if send lag may mask such a difference.
    pub(super) is_late: bool,
    /// Difference of the means in standard errors, assuming a standard deviation of 1.
    pub(super) distance: f64,
}

impl Division {
    /// Reaches the same decision as [`t_test`], but much faster.
    pub(super) fn of(
        before: &Samples,
        after: &Samples,
        measure: Measure,
        risk: f64,
        tolerance: Option<f64>,
    ) -> Self {
        let rule = Rule::new(measure, risk, tolerance);
        let evidence = Evidence::of(before, after, Sides::Neighbours, measure);
        let (least, most) = evidence.worse_by;
        let is_certain = |by: f64| rule.is_certain(by, evidence.error, evidence.degrees);
        let is_something = least.abs().max(most.abs()) >= rule.nothing;
        let is_change = is_something && (is_certain(least - rule.width) || is_certain(-most));
        let difference = (after.mean() - before.mean()).abs();
        let error = (1.0 / before.len() as f64 + 1.0 / after.len() as f64).sqrt();
        Self {
            is_change,
            is_late: !is_change && least < most && is_certain(most - rule.width),
            distance: difference / error,
        }
    }
}

/// An estimated difference and its uncertainty, on the measure's scale.
struct Evidence {
    /// Pooled standard deviation of a single run.
    deviation: f64,
    /// Lower and upper bound of the difference, where positive means worse. The bounds differ by the possible bias from
    /// send lag.
    worse_by: (f64, f64),
    error: f64,
    degrees: usize,
}

impl Evidence {
    /// Neither side may be empty, and one side must have at least two values.
    fn of(before: &Samples, after: &Samples, sides: Sides, measure: Measure) -> Self {
        let change = measure.sign() * (after.mean() - before.mean());
        // Assume equal variances: a few runs cannot show a difference in variance.
        let degrees = before.len() + after.len() - 2;
        let squares = before.squares() + after.squares();
        let floor = before.deviation.max(after.deviation);
        let evidence = Self {
            deviation: (squares / degrees as f64).sqrt().max(floor),
            worse_by: (change - after.late, change + before.late),
            error: 0.0,
            degrees,
        };
        let pooled = evidence.error_of(before.len(), after.len());
        // With unequal sample sizes, a low variance in the larger sample must not hide a high variance in the smaller
        // sample.
        let (error, degrees) = match welch(&before.values, &after.values, 1.0) {
            Some((error, _)) if sides == Sides::Neighbours => (error.max(pooled), degrees),
            Some((error, degrees)) if before.len() != after.len() => (error.max(pooled), degrees),
            _ => (pooled, degrees),
        };
        Self {
            error,
            degrees,
            ..evidence
        }
    }

    /// Standard error of the difference of the means for these sample sizes.
    fn error_of(&self, before: usize, after: usize) -> f64 {
        self.deviation * (1.0 / before as f64 + 1.0 / after as f64).sqrt()
    }
}

/// The criteria for a verdict. Differences are on the measure's scale.
struct Rule {
    risk: f64,
    /// The largest regression that is accepted.
    width: f64,
    /// Differences up to this margin count as equivalent.
    same: f64,
    /// Smaller differences are ignored, even if they are significant.
    nothing: f64,
}

impl Rule {
    fn new(measure: Measure, risk: f64, tolerance: Option<f64>) -> Self {
        Self {
            risk,
            width: measure.width(tolerance.unwrap_or(0.0)),
            same: tolerance.map_or(measure.usual(SAME), |tolerance| measure.width(tolerance)),
            nothing: measure.usual(NOTHING),
        }
    }

    /// Returns `None` if the test is inconclusive. `regression_bounds` bounds the difference, where positive means
    /// worse.
    fn verdict(&self, worse_by: (f64, f64), error: f64, degrees: usize) -> Option<Verdict> {
        let far = worse_by.0.abs().max(worse_by.1.abs());
        let farthest = far + student_t(degrees, OUTSIDE) * error;
        let is_certain = |by| self.is_certain(by, error, degrees);
        if far < self.nothing && farthest <= self.same {
            Some(Verdict::Same)
        } else if is_certain(worse_by.0 - self.width) {
            Some(Verdict::Worse)
        } else if is_certain(-worse_by.1) {
            Some(Verdict::Better)
        } else {
            (farthest <= self.same).then_some(Verdict::Same)
        }
    }

    /// One-sided t-test: true if `difference` is significantly greater than zero.
    fn is_certain(&self, by: f64, error: f64, degrees: usize) -> bool {
        by > 0.0 && share_above(by / error, degrees) < self.risk
    }

    /// Half-width of the confidence interval on which the verdict is based.
    fn half(&self, verdict: Verdict, error: f64, degrees: usize) -> f64 {
        let outside = match verdict {
            Verdict::Same => OUTSIDE,
            _ => self.risk,
        };
        student_t(degrees, outside) * error
    }
}

#[cfg(test)]
mod tests;
