//! Keeps a search from taking a burst for the capacity.
//!
//! A token bucket passes any rate until it is empty, and it refills between steps. But a step that falls behind ends at the
//! throughput that the system sustains. So a pass above that throughput counts only if its step was *long*: long enough to use
//! up the burst. An overloaded system can also be slower than a loaded one, and then the long step passes.
//!
//! Once a long step has failed, the search tries a rate just below the sustained throughput, and then one above it. A smaller
//! overload would need a longer step, so these rates can be further apart than the precision of the search.

use crate::{
    rate_bisection::{RateSearch, StepOutcome},
    steps::NextStep,
    throughput::Throughput,
};

/// The relative error of a measured throughput.
const THROUGHPUT_ERROR: f64 = 0.02;
/// Until a long step has failed, a pass may exceed the throughput by this fraction, because a busy machine lowers a throughput.
const NOISE_TOLERANCE: f64 = 0.05;
/// A long step lasts this multiple of the time that the burst lasts, plus the usual length of a step.
const BURST_FACTOR: f64 = 1.5;
/// The overload of a long step is chosen so that the burst lasts this long, within `MIN_OVERLOAD` and `MAX_OVERLOAD`.
const TARGET_BURST_SECONDS: f64 = 20.0;
const MIN_OVERLOAD: f64 = 0.04;
const MAX_OVERLOAD: f64 = 0.1;
/// A step at this multiple of its throughput takes so long to drain that a retry is expensive.
const HEAVY_OVERLOAD: f64 = 4.0;
/// A bucket that no step has seen full is assumed to take at most this many steps of the usual length to fill.
const MAX_REFILL_STEPS: f64 = 2.0;
/// A token bucket repeats its throughput within this fraction, but a stall does not.
const REPEAT_TOLERANCE: f64 = 0.1;

/// The facts of a [`StepResult`](crate::steps::StepResult) that decide the next step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FinishedStep {
    pub(crate) rate: f64,
    pub(crate) is_long: bool,
    /// The duration of the step, including the time without arrivals, such as the deletes of a batch.
    pub(crate) seconds: f64,
    pub(crate) passed: bool,
    /// Whether a stall cannot explain a failure.
    pub(crate) is_final: bool,
    pub(crate) is_incomplete: bool,
    pub(crate) throughput: Option<Throughput>,
}

impl FinishedStep {
    fn outcome(&self) -> StepOutcome {
        let overloaded_rate = self.overloaded_rate();
        let is_heavy = overloaded_rate.is_some_and(|rate| self.rate > HEAVY_OVERLOAD * rate);
        if self.passed {
            StepOutcome::Passed
        } else if self.is_final {
            StepOutcome::FailedFinally
        } else if self.is_incomplete || is_heavy {
            StepOutcome::FailedSlowly
        } else {
            StepOutcome::Failed
        }
    }

    /// Returns the final throughput if the step failed, and fell behind its rate.
    fn overloaded_rate(&self) -> Option<f64> {
        let final_rate = self.throughput?.final_rate;
        (!self.passed && final_rate * (1.0 + THROUGHPUT_ERROR) < self.rate).then_some(final_rate)
    }
}

/// The token bucket that would explain the steps so far.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// The rate that the system is known to sustain.
    rate: f64,
    burst: f64,
    /// True if `rate` is the throughput of an overloaded step. Otherwise a long step has passed at this rate.
    is_saturated: bool,
    /// True if a long step has failed.
    is_proven: bool,
}

impl Bucket {
    /// Returns true if a step of the usual length can show that the system sustains this rate.
    fn allows(self, rate: f64) -> bool {
        let tolerance = match self.is_proven {
            true => THROUGHPUT_ERROR,
            false => NOISE_TOLERANCE,
        };
        rate <= self.rate * (1.0 + tolerance)
    }

    /// The smallest relative overload for which a long step is worth its time.
    fn min_overload(self) -> f64 {
        (self.burst / self.rate / TARGET_BURST_SECONDS).clamp(MIN_OVERLOAD, MAX_OVERLOAD)
    }
}

/// A pass that does not count, because its step may have ended within a burst.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnconfirmedPass {
    pub(crate) rate: f64,
    pub(crate) sustained_rate: f64,
}

pub(crate) struct SustainedSearch {
    /// The bisection before its first step.
    initial: RateSearch,
    step_seconds: f64,
    steps: Vec<FinishedStep>,
}

impl SustainedSearch {
    pub(crate) fn new(initial: RateSearch, step_seconds: f64) -> Self {
        Self {
            initial,
            step_seconds,
            steps: Vec::new(),
        }
    }

    pub(crate) fn record(&mut self, mut step: FinishedStep) {
        let is_repeated = |rate: f64| {
            let mut earlier = self.steps.iter().filter_map(FinishedStep::overloaded_rate);
            earlier.any(|earlier| (earlier / rate - 1.0).abs() <= REPEAT_TOLERANCE)
        };
        let is_throttled = step.is_long && step.overloaded_rate().is_some_and(is_repeated);
        step.is_final |= is_throttled;
        // A rate that passes, and is then throttled in a long step, shows a burst. The earlier long passes missed that burst.
        let has_passed = (self.steps.iter()).any(|other| other.passed && other.rate == step.rate);
        if is_throttled && has_passed {
            for earlier in self.steps.iter_mut().filter(|earlier| earlier.passed) {
                earlier.is_long = false;
            }
        }
        self.steps.push(step);
    }

    /// Returns the bisection of the steps that count.
    pub(crate) fn bounds(&self) -> RateSearch {
        let bucket = self.bucket();
        self.replay(|step| !step.passed || step.is_long || allows(bucket, step.rate))
    }

    /// Returns the highest pass between the bounds.
    pub(crate) fn unconfirmed_pass(&self) -> Option<UnconfirmedPass> {
        let (bounds, sustained_rate) = (self.bounds(), self.bucket()?.rate);
        let (lower, upper) = (bounds.highest_passed(), bounds.lowest_failed()?);
        let rate = (self.steps.iter())
            .filter(|step| step.passed && Some(step.rate) > lower && step.rate < upper)
            .map(|step| step.rate)
            .reduce(f64::max)?;
        Some(UnconfirmedPass {
            rate,
            sustained_rate,
        })
    }

    /// Returns `None` if the search has converged or cannot find a result.
    pub(crate) fn next(&self) -> Option<NextStep> {
        let bounds = self.bounds();
        let Some(bucket) = self.bucket() else {
            return bounds.next().map(NextStep::usual);
        };
        let unconfirmed = self.unconfirmed_pass().map(|pass| pass.rate);
        let is_burst_likely = bucket.is_proven || unconfirmed.is_some();
        let rate = match is_burst_likely {
            true => bounds.next_with(rate_for_burst(bucket, &bounds, unconfirmed)),
            false => bounds.next(),
        }?;
        // The retry of a rate that has failed in steps of the usual length needs no longer step.
        let mut tries = self.steps.iter().filter(|step| step.rate == rate);
        let needs_length = match tries.next_back() {
            Some(last) => last.passed || last.is_long,
            None => is_burst_likely,
        };
        let is_long = needs_length && !bucket.allows(rate);
        let burst_seconds = bucket.burst / (rate - bucket.rate);
        Some(NextStep {
            rate,
            long_seconds: is_long.then_some(BURST_FACTOR * burst_seconds + self.step_seconds),
        })
    }

    fn replay(&self, counts: impl Fn(&FinishedStep) -> bool) -> RateSearch {
        let mut bisection = self.initial.clone();
        for step in self.steps.iter().filter(|step| counts(step)) {
            bisection.record(step.rate, step.outcome());
        }
        bisection
    }

    /// Returns `None` if no step suggests a burst.
    fn bucket(&self) -> Option<Bucket> {
        // A failure at a lower rate was outvoted, so it was a stall.
        let lowest_failed = self.replay(|_| true).lowest_failed()?;
        let (failing, passing): (Vec<&FinishedStep>, Vec<&FinishedStep>) =
            (self.steps.iter()).partition(|step| step.rate >= lowest_failed);
        let confirmed_rate = (passing.iter())
            .filter(|step| step.is_long && step.passed)
            .map(|step| step.rate)
            .reduce(f64::max);
        let proven_rate = (failing.iter())
            .filter(|step| step.is_long && !step.passed)
            .map(|step| step.rate)
            .reduce(f64::min);
        // A long step that fails supersedes the heavier overloads, and one that passes refutes every lower throughput.
        let saturated_rate = (failing.iter())
            .filter(|step| proven_rate.is_none_or(|rate| step.rate <= rate))
            .filter_map(|step| step.overloaded_rate())
            .filter(|rate| Some(*rate) >= confirmed_rate)
            .reduce(f64::min);
        let rate = saturated_rate.or(confirmed_rate)?;
        let refill = saturated_rate.map_or(0.0, |rate| self.refill(rate));
        Some(Bucket {
            rate,
            burst: self.largest_burst(rate).max(refill),
            is_saturated: saturated_rate.is_some(),
            is_proven: proven_rate.is_some(),
        })
    }

    /// Returns the most work that a step handled beyond `rate`. A long step would multiply any error of `rate`.
    fn largest_burst(&self, rate: f64) -> f64 {
        let bursts = (self.steps.iter().filter(|step| !step.is_long)).filter_map(|step| {
            let throughput = step.throughput?;
            Some(match step.passed {
                // A small backlog passes too, so a long step must outlast all arrivals.
                true => (step.rate - rate) * throughput.seconds,
                false => throughput.excess_over(rate),
            })
        });
        bursts.fold(0.0, f64::max)
    }

    /// Returns the tokens that a bucket has gained since the last overload emptied it. No step may have seen that many.
    fn refill(&self, rate: f64) -> f64 {
        let mut gained = 0.0;
        for step in &self.steps {
            let Some(throughput) = step.throughput else {
                continue;
            };
            gained = match step.overloaded_rate() {
                Some(_) => rate * (step.seconds - throughput.seconds).max(0.0),
                None => gained + (rate * step.seconds - throughput.count).max(0.0),
            };
        }
        gained.min(MAX_REFILL_STEPS * self.step_seconds * rate)
    }
}

fn allows(bucket: Option<Bucket>, rate: f64) -> bool {
    bucket.is_none_or(|bucket| bucket.allows(rate))
}

/// Returns the rate that narrows the bounds of a system with a burst, if there is one.
fn rate_for_burst(bucket: Bucket, bounds: &RateSearch, unconfirmed: Option<f64>) -> Option<f64> {
    let (lower, upper) = (bounds.highest_passed(), bounds.lowest_failed()?);
    let overload = bucket.min_overload();
    let just_below = bounds.round(bucket.rate * (1.0 - THROUGHPUT_ERROR / 2.0));
    let just_above = bounds.round(bucket.rate * (1.0 + overload));
    let has_room_above = just_above * (1.0 + overload / 2.0) < upper;
    if let Some(rate) = unconfirmed.filter(|_| !bucket.is_proven && has_room_above) {
        // Confirm the pass.
        return Some(rate.max(just_above));
    }
    let bisected = bounds.untried_rate()?;
    if bucket.allows(upper) {
        // The thresholds fail below the sustained rate, so the burst does not matter.
        Some(bisected)
    } else if lower.is_none_or(|lower| lower * (1.0 + THROUGHPUT_ERROR) < just_below) {
        // The sustained rate has yet to pass.
        Some(just_below)
    } else if !has_room_above {
        // Only a small burst leaves time for a narrower range.
        (bucket.burst <= (bisected - bucket.rate) * TARGET_BURST_SECONDS).then_some(bisected)
    } else if bucket.is_saturated {
        // One long step should fail, and end the search.
        Some(just_above)
    } else {
        // The sustained rate is unknown, so bisect with long steps.
        Some(bisected.max(just_above))
    }
}

#[cfg(test)]
mod tests;
