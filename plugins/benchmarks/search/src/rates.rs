//! Chooses the rate of the next step, by doubling and then bisection.
//!
//! Every machine stalls occasionally, which looks like overload. So a failed rate is retried immediately. Before it
//! counts as the upper bound, it is retried once more between two attempts at the highest passing rate: if that rate
//! fails too, the failure is attributed to noise.

/// The lowest rate to try. A threshold that fails at 1 req/s does not depend on the rate.
const LOWEST: f64 = 1.0;
/// Consecutive failures of a rate before lower rates are tried.
const MISSES_AT_ONCE: u32 = 2;
/// Failures that confirm a rate as the upper bound.
const MISSES: u32 = 3;
/// The maximum number of additional failures that are required if rates both pass and fail.
const MORE_MISSES: u32 = 3;
/// After this many consecutive failures, a rate that passed earlier no longer counts as passing.
const RELAPSES: u32 = 8;
/// A search that stops early has a result if its bounds are within this relative difference, even if the user requested
/// a higher precision.
const CLOSE: f64 = 0.1;
/// Maximum number of steps in a search.
const MOST_TRIES: u32 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Came {
    /// All thresholds passed.
    Held,
    /// A threshold failed.
    Missed,
    /// A threshold failed, and a retry would not change that.
    MissedForGood,
}

#[derive(Clone, Debug)]
pub(crate) struct Rates {
    from: f64,
    to: f64,
    /// The maximum relative difference between the bounds of the result.
    precision: f64,
    /// True when searching for a count, which must be an integer.
    is_whole: bool,
    /// The rates that passed, in ascending order.
    held: Vec<f64>,
    /// The failed rates above all passing rates, each with its number of failures.
    missed: Vec<(f64, u32)>,
    /// How often a rate passed in one attempt and failed in another.
    surprises: u32,
    /// Consecutive failures of the highest passing rate.
    relapses: u32,
    /// True if the highest passing rate passed again after the last failure of another rate.
    is_checked: bool,
    tries: u32,
}

impl Rates {
    pub(crate) fn new(from: f64, to: f64, precision: f64) -> Self {
        Self {
            from: rounded(from.min(to), precision),
            to: rounded(to, precision),
            precision,
            is_whole: false,
            held: Vec::new(),
            missed: Vec::new(),
            surprises: 0,
            relapses: 0,
            is_checked: false,
            tries: 0,
        }
    }

    pub(crate) fn whole(self) -> Self {
        Self {
            from: self.from.round().max(1.0),
            to: self.to.round().max(1.0),
            is_whole: true,
            ..self
        }
    }

    pub(crate) fn highest_held(&self) -> Option<f64> {
        self.held.last().copied()
    }

    /// Returns the lowest failed rate above the highest passing rate.
    pub(crate) fn lowest_missed(&self) -> Option<f64> {
        self.lowest().map(|(rate, _)| rate)
    }

    fn lowest(&self) -> Option<(f64, u32)> {
        let missed = self.missed.iter().copied();
        missed.min_by(|(one, _), (other, _)| one.total_cmp(other))
    }

    /// Returns true if the bounds are a usable result although there is no time left to confirm them.
    pub(crate) fn is_close(&self) -> bool {
        // A single failure may be noise. A rate that passed but has failed since is not a valid bound either.
        let bounds = self.highest_held().zip(self.lowest());
        bounds.is_some_and(|(held, (missed, misses))| {
            self.relapses == 0
                && misses >= MISSES_AT_ONCE
                && missed / held <= 1.0 + self.precision.max(CLOSE)
        })
    }

    /// Returns true if the search has reached the maximum number of steps without converging.
    pub(crate) fn is_restless(&self) -> bool {
        self.tries >= MOST_TRIES
    }

    pub(crate) fn note(&mut self, rate: f64, came: Came) {
        self.tries += 1;
        let is_highest = self.highest_held() == Some(rate);
        if came == Came::Held {
            let misses = self.missed.len();
            self.missed.retain(|(missed, _)| *missed > rate);
            self.surprises += u32::from(self.missed.len() < misses);
            self.relapses = 0;
            self.is_checked = is_highest;
            if !is_highest {
                self.held.push(rate);
            }
            return;
        }
        self.is_checked = false;
        if is_highest {
            self.surprises += 1;
            self.relapses += 1;
            if self.relapses < RELAPSES && came == Came::Missed {
                return;
            }
            self.relapses = 0;
            // The server has become slower, so nearby rates may no longer pass either.
            self.held.retain(|held| *held <= rate / 2.0);
        }
        let times = if came == Came::Missed { 1 } else { u32::MAX };
        match self
            .missed
            .iter_mut()
            .find(|(missed, _)| missed.total_cmp(&rate).is_eq())
        {
            Some((_, misses)) => *misses = misses.saturating_add(times),
            None => self.missed.push((rate, times)),
        }
    }

    /// Returns the next rate to try, or `None` if the search has converged or cannot find a result.
    pub(crate) fn next(&self) -> Option<f64> {
        if self.is_restless() {
            return None;
        }
        let Some((missed, misses)) = self.lowest() else {
            return self.new_rate();
        };
        if misses < MISSES_AT_ONCE {
            return Some(missed);
        }
        if let Some(rate) = self.new_rate() {
            return Some(rate);
        }
        let held = self.highest_held()?;
        let enough = MISSES + self.surprises.min(MORE_MISSES);
        match misses {
            u32::MAX => None,
            _ if !self.is_checked => Some(held),
            _ => (misses < enough).then_some(missed),
        }
    }

    /// Returns an untried rate that narrows the bounds, if there is one.
    fn new_rate(&self) -> Option<f64> {
        let next = match (self.highest_held(), self.lowest_missed()) {
            (None, None) => self.from,
            (Some(held), None) if held < self.to => (held * 2.0).min(self.to),
            (None, Some(missed)) if missed > LOWEST => (missed / 4.0).max(LOWEST),
            (Some(held), Some(missed)) if missed / held > 1.0 + self.precision => {
                (held * missed).sqrt()
            }
            _ => return None,
        };
        let next = rounded(next, self.precision);
        let next = if self.is_whole { next.round() } else { next };
        let is_new = self.highest_held() != Some(next) && self.lowest_missed() != Some(next);
        is_new.then_some(next)
    }
}

/// Rounds to three significant digits for readability, or to more if `precision` requires them.
fn rounded(rate: f64, precision: f64) -> f64 {
    // The logarithm for 0.001 may be slightly above 3.
    let after_first = (-precision.log10() - 1e-9).ceil().max(2.0);
    let digits = rate.log10().floor() - after_first;
    // Use integer powers of ten, because floats represent negative powers only approximately.
    if digits >= 0.0 {
        let unit = 10_f64.powf(digits);
        (rate / unit).round() * unit
    } else {
        let per_unit = 10_f64.powf(-digits);
        (rate * per_unit).round() / per_unit
    }
}

#[cfg(test)]
mod tests;
