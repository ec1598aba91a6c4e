//! Chooses the rate of the next step, by doubling and then bisection.
//!
//! A rate counts as failing while more of its tries have failed than passed. Its *margin* is the difference.
//!
//! Every machine stalls occasionally, which looks like overload, so failures are retried:
//!
//! 1. A failing rate is retried immediately, until it has `MARGIN_TO_BISECT`.
//! 2. Once the bounds are close, the lowest failing rate is retried until it has `MARGIN_TO_CONFIRM`. The highest passing
//!    rate must pass again before and after each of these tries, which shows that the machine was not stalled.
//!
//! Two outcomes are exceptions. `FailedSlowly` skips rule 1, and needs only `MARGIN_TO_BISECT` in rule 2. `FailedFinally` is not
//! retried.

/// The lowest rate to try. A threshold that fails at 1 req/s does not depend on the rate.
const MIN_RATE: f64 = 1.0;
/// The margin that a failing rate needs before lower rates are tried.
const MARGIN_TO_BISECT: u32 = 2;
/// The margin that confirms a failing rate as the upper bound.
const MARGIN_TO_CONFIRM: u32 = 3;
/// The maximum additional margin that is required if rates both pass and fail.
const MAX_EXTRA_MARGIN: u32 = 3;
/// A failing rate is not retried after this many tries. A rate that passes half of its tries may never reach a margin.
const MAX_TRIES: u32 = 13;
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
    /// The step took so long to fail that a retry is expensive.
    FailedSlowly,
    /// A stall cannot explain the failure, so the rate needs no retry.
    FailedFinally,
}

/// The outcomes of all tries at one rate.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    rate: f64,
    passes: u32,
    failures: u32,
    last_outcome: Option<StepOutcome>,
}

impl Tally {
    fn add(&mut self, outcome: StepOutcome) {
        self.last_outcome = Some(outcome);
        match outcome {
            StepOutcome::Passed => self.passes += 1,
            StepOutcome::Failed | StepOutcome::FailedSlowly | StepOutcome::FailedFinally => {
                self.failures += 1
            }
        }
    }

    /// A tie counts as passing, because a stall can fail a try but cannot pass one.
    fn is_failing(&self) -> bool {
        self.failures > self.passes || self.is_confirmed()
    }

    fn is_confirmed(&self) -> bool {
        self.last_outcome == Some(StepOutcome::FailedFinally)
    }

    /// Returns true if this failing rate must be retried to reach `margin`.
    fn needs_retry(&self, margin: u32) -> bool {
        !self.is_confirmed()
            && self.failures < self.passes + margin
            && self.failures + self.passes < MAX_TRIES
    }
}

#[derive(Clone, Debug)]
pub(crate) struct RateSearch {
    from: f64,
    to: f64,
    /// The maximum relative difference between the bounds of the result.
    precision: f64,
    /// True when searching for a count, which must be an integer.
    is_integer: bool,
    /// The rates that were tried, in ascending order.
    tallies: Vec<Tally>,
    /// True if the highest passing rate passed again after the last failure of any rate.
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
            tallies: Vec::new(),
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

    /// Returns the highest passing rate below all failing rates.
    pub(crate) fn highest_passed(&self) -> Option<f64> {
        self.lower_bound().map(|tally| tally.rate)
    }

    /// Returns the lowest failing rate.
    pub(crate) fn lowest_failed(&self) -> Option<f64> {
        self.upper_bound().map(|tally| tally.rate)
    }

    fn lower_bound(&self) -> Option<&Tally> {
        let tallies = self.tallies.iter();
        tallies.take_while(|tally| !tally.is_failing()).last()
    }

    fn upper_bound(&self) -> Option<&Tally> {
        self.tallies.iter().find(|tally| tally.is_failing())
    }

    /// Returns true if the lowest failing rate may have failed only because of a transient fault.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.upper_bound()
            .is_some_and(|upper| upper.needs_retry(MARGIN_TO_BISECT))
    }

    /// Returns the narrowest range that is a result if the search ends now. A bound that is still in doubt is replaced
    /// by the next wider one, so a single further try does not void a range.
    pub(crate) fn established_range(&self) -> Option<(f64, f64)> {
        let passing = self.tallies.iter().take_while(|tally| !tally.is_failing());
        let lower = passing
            .filter(|tally| tally.last_outcome == Some(StepOutcome::Passed))
            .last()?;
        let upper = (self.tallies.iter())
            .find(|tally| tally.is_failing() && !tally.needs_retry(MARGIN_TO_BISECT))?;
        let is_close = upper.rate / lower.rate <= 1.0 + self.precision.max(FALLBACK_PRECISION);
        let is_adjacent = self.is_integer && upper.rate - lower.rate <= 1.0;
        (is_close || is_adjacent).then_some((lower.rate, upper.rate))
    }

    /// Returns true if the search has reached the maximum number of steps without converging.
    pub(crate) fn is_unstable(&self) -> bool {
        self.step_count >= MAX_STEPS
    }

    pub(crate) fn record(&mut self, rate: f64, outcome: StepOutcome) {
        self.step_count += 1;
        let previous_highest = self.highest_passed();
        let position = self
            .tallies
            .binary_search_by(|tally| tally.rate.total_cmp(&rate));
        let index = position.unwrap_or_else(|index| {
            let tally = Tally {
                rate,
                ..Tally::default()
            };
            self.tallies.insert(index, tally);
            index
        });
        if let Some(tally) = self.tallies.get_mut(index) {
            tally.add(outcome);
        }
        let keeps_lower_bound =
            outcome == StepOutcome::Passed && self.highest_passed() == previous_highest;
        let repeats_lower_bound = previous_highest == Some(rate);
        self.is_rechecked = keeps_lower_bound && (self.is_rechecked || repeats_lower_bound);
    }

    /// Returns the next rate to try, or `None` if the search has converged or cannot find a result.
    pub(crate) fn next(&self) -> Option<f64> {
        self.next_with(self.untried_rate())
    }

    /// Like [`Self::next`], but the caller chooses the rate that narrows the bounds. With `None`, only retries remain.
    pub(crate) fn next_with(&self, untried_rate: Option<f64>) -> Option<f64> {
        if self.is_unstable() {
            return None;
        }
        let Some(upper) = self.upper_bound() else {
            return untried_rate;
        };
        let is_expensive = upper.last_outcome == Some(StepOutcome::FailedSlowly);
        if self.is_unconfirmed() && !is_expensive {
            return Some(upper.rate);
        }
        if untried_rate.is_some() {
            return untried_rate;
        }
        // The bounds cannot be narrowed further, so only their confirmation remains.
        if upper.is_confirmed() {
            return None;
        }
        let lower = self.lower_bound()?;
        if !self.is_rechecked {
            return Some(lower.rate);
        }
        // Mixed results at the bounds show only that the capacity is near. At any other rate, they are noise.
        let is_noisy = self.tallies.iter().any(|tally| {
            tally.passes.min(tally.failures) > 0 && !(lower.rate..=upper.rate).contains(&tally.rate)
        });
        let margin = match is_expensive {
            true => MARGIN_TO_BISECT,
            false if !is_noisy => MARGIN_TO_CONFIRM,
            false => MARGIN_TO_CONFIRM + self.outvoted_tries().min(MAX_EXTRA_MARGIN),
        };
        upper.needs_retry(margin).then_some(upper.rate)
    }

    /// Counts the tries that contradict the majority at their rate, as a measure of the noise.
    fn outvoted_tries(&self) -> u32 {
        let tallies = self.tallies.iter();
        tallies.map(|tally| tally.passes.min(tally.failures)).sum()
    }

    /// Returns an untried rate that narrows the bounds, if there is one.
    pub(crate) fn untried_rate(&self) -> Option<f64> {
        let next = match (self.highest_passed(), self.lowest_failed()) {
            (None, None) => self.from,
            (Some(passed), None) if passed < self.to => (passed * 2.0).min(self.to),
            (None, Some(failed)) if failed > MIN_RATE => (failed / 4.0).max(MIN_RATE),
            (Some(passed), Some(failed)) if failed / passed > 1.0 + self.precision => {
                (passed * failed).sqrt()
            }
            _ => return None,
        };
        let next = self.round(next);
        let is_new = self.highest_passed() != Some(next) && self.lowest_failed() != Some(next);
        is_new.then_some(next)
    }

    pub(crate) fn round(&self, rate: f64) -> f64 {
        let rate = round_rate(rate, self.precision);
        if self.is_integer { rate.round() } else { rate }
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
