//! Chooses the rate of the next step, by doubling and then bisection.
//!
//! Every machine stalls occasionally, which looks like overload. So a failed rate is retried immediately. Before it
//! counts as the upper bound, it is retried once more between two attempts at the highest passing rate: if that rate
//! fails too, the failure is attributed to noise.

/// The lowest rate to try. A threshold that fails at 1 req/s does not depend on the rate.
const MIN_RATE: f64 = 1.0;
/// Consecutive failures of a rate before lower rates are tried.
const FAILURES_TO_BISECT: u32 = 2;
/// Failures that confirm a rate as the upper bound.
const FAILURES_TO_CONFIRM: u32 = 3;
/// The maximum number of additional failures that are required if rates both pass and fail.
const MAX_EXTRA_FAILURES: u32 = 3;
/// After this many consecutive failures, a rate that passed earlier no longer counts as passing.
const MAX_RECHECK_FAILURES: u32 = 8;
/// A search that stops early has a result if its bounds are within this relative difference, even if the user requested
/// a higher precision.
const FALLBACK_PRECISION: f64 = 0.1;
/// Maximum number of steps in a search.
const MAX_STEPS: u32 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepOutcome {
    /// All thresholds passed.
    Passed,
    /// A threshold failed.
    Failed,
    /// A threshold failed, and a retry would not change that.
    FailedPermanently,
}

#[derive(Clone, Debug)]
pub(crate) struct RateSearch {
    from: f64,
    to: f64,
    /// The maximum relative difference between the bounds of the result.
    precision: f64,
    /// True when searching for a count, which must be an integer.
    is_integer: bool,
    /// The rates that passed, in ascending order.
    passed: Vec<f64>,
    /// The failed rates above all passing rates, each with its number of failures.
    failed: Vec<(f64, u32)>,
    /// How often a rate passed in one attempt and failed in another.
    inconsistencies: u32,
    /// Consecutive failures of the highest passing rate.
    recheck_failures: u32,
    /// True if the highest passing rate passed again after the last failure of another rate.
    is_rechecked: bool,
    step_count: u32,
}

impl RateSearch {
    pub(crate) fn new(from: f64, to: f64, precision: f64) -> Self {
        Self {
            from: round_rate(from.min(to), precision),
            to: round_rate(to, precision),
            precision,
            is_integer: false,
            passed: Vec::new(),
            failed: Vec::new(),
            inconsistencies: 0,
            recheck_failures: 0,
            is_rechecked: false,
            step_count: 0,
        }
    }

    pub(crate) fn integers_only(self) -> Self {
        Self {
            from: self.from.round().max(1.0),
            to: self.to.round().max(1.0),
            is_integer: true,
            ..self
        }
    }

    pub(crate) fn highest_passed(&self) -> Option<f64> {
        self.passed.last().copied()
    }

    /// Returns the lowest failed rate above the highest passing rate.
    pub(crate) fn lowest_failed(&self) -> Option<f64> {
        self.lowest_failed_with_count().map(|(rate, _)| rate)
    }

    fn lowest_failed_with_count(&self) -> Option<(f64, u32)> {
        let failed = self.failed.iter().copied();
        failed.min_by(|(left, _), (right, _)| left.total_cmp(right))
    }

    /// Returns true if the bounds are a usable result although there is no time left to confirm them.
    pub(crate) fn is_close(&self) -> bool {
        // A single failure may be noise. A rate that passed but has failed since is not a valid bound either.
        let bounds = self.highest_passed().zip(self.lowest_failed_with_count());
        bounds.is_some_and(|(passed, (failed, failures))| {
            self.recheck_failures == 0
                && failures >= FAILURES_TO_BISECT
                && failed / passed <= 1.0 + self.precision.max(FALLBACK_PRECISION)
        })
    }

    /// Returns true if the search has reached the maximum number of steps without converging.
    pub(crate) fn is_unstable(&self) -> bool {
        self.step_count >= MAX_STEPS
    }

    pub(crate) fn record(&mut self, rate: f64, outcome: StepOutcome) {
        self.step_count += 1;
        let is_highest = self.highest_passed() == Some(rate);
        if outcome == StepOutcome::Passed {
            let failed_before = self.failed.len();
            self.failed.retain(|(failed, _)| *failed > rate);
            self.inconsistencies += u32::from(self.failed.len() < failed_before);
            self.recheck_failures = 0;
            self.is_rechecked = is_highest;
            if !is_highest {
                self.passed.push(rate);
            }
            return;
        }
        self.is_rechecked = false;
        if is_highest {
            self.inconsistencies += 1;
            self.recheck_failures += 1;
            if self.recheck_failures < MAX_RECHECK_FAILURES && outcome == StepOutcome::Failed {
                return;
            }
            self.recheck_failures = 0;
            // The server has become slower, so nearby rates may no longer pass either.
            self.passed.retain(|passed| *passed <= rate / 2.0);
        }
        let new_failures = if outcome == StepOutcome::Failed {
            1
        } else {
            u32::MAX
        };
        match self
            .failed
            .iter_mut()
            .find(|(failed, _)| failed.total_cmp(&rate).is_eq())
        {
            Some((_, failures)) => *failures = failures.saturating_add(new_failures),
            None => self.failed.push((rate, new_failures)),
        }
    }

    /// Returns the next rate to try, or `None` if the search has converged or cannot find a result.
    pub(crate) fn next(&self) -> Option<f64> {
        if self.is_unstable() {
            return None;
        }
        let Some((failed, failures)) = self.lowest_failed_with_count() else {
            return self.untried_rate();
        };
        if failures < FAILURES_TO_BISECT {
            return Some(failed);
        }
        if let Some(rate) = self.untried_rate() {
            return Some(rate);
        }
        let passed = self.highest_passed()?;
        let required_failures = FAILURES_TO_CONFIRM + self.inconsistencies.min(MAX_EXTRA_FAILURES);
        match failures {
            u32::MAX => None,
            _ if !self.is_rechecked => Some(passed),
            _ => (failures < required_failures).then_some(failed),
        }
    }

    /// Returns an untried rate that narrows the bounds, if there is one.
    fn untried_rate(&self) -> Option<f64> {
        let next = match (self.highest_passed(), self.lowest_failed()) {
            (None, None) => self.from,
            (Some(passed), None) if passed < self.to => (passed * 2.0).min(self.to),
            (None, Some(failed)) if failed > MIN_RATE => (failed / 4.0).max(MIN_RATE),
            (Some(passed), Some(failed)) if failed / passed > 1.0 + self.precision => {
                (passed * failed).sqrt()
            }
            _ => return None,
        };
        let next = round_rate(next, self.precision);
        let next = if self.is_integer { next.round() } else { next };
        let is_new = self.highest_passed() != Some(next) && self.lowest_failed() != Some(next);
        is_new.then_some(next)
    }
}

/// Rounds to three significant digits for readability, or to more if `precision` requires them.
fn round_rate(rate: f64, precision: f64) -> f64 {
    // The logarithm for 0.001 may be slightly above 3.
    let extra_digits = (-precision.log10() - 1e-9).ceil().max(2.0);
    let exponent = rate.log10().floor() - extra_digits;
    // Use integer powers of ten, because floats represent negative powers only approximately.
    if exponent >= 0.0 {
        let unit = 10_f64.powf(exponent);
        (rate / unit).round() * unit
    } else {
        let per_unit = 10_f64.powf(-exponent);
        (rate * per_unit).round() / per_unit
    }
}

#[cfg(test)]
mod tests;
