//! How long a phase waits for the last answers after it has sent its last request.

use std::time::{Duration, Instant};

use crate::plan::PhasePlan;

/// Longest wait after the user has stopped the run.
const AFTER_STOP: Duration = Duration::from_secs(3);

/// The running wait for the last answers of a phase.
#[derive(Debug)]
pub(super) struct Draining {
    /// None = wait for each answer until its request's deadline.
    longest: Option<Duration>,
    /// Planned end of a phase that has a duration and no total. The wait lasts at least until then.
    planned_end: Option<Instant>,
    /// When requests without an answer are given up.
    end: Option<Instant>,
}

impl Draining {
    pub(super) fn new(longest: Option<Duration>, plan: &PhasePlan, start: Instant) -> Self {
        let duration = plan.duration.filter(|_| plan.total.is_none());
        Self {
            longest,
            planned_end: duration.and_then(|duration| start.checked_add(duration)),
            end: None,
        }
    }

    /// Starts the wait after the last request was sent as planned.
    pub(super) fn begin(&mut self, now: Instant) {
        let from = self.planned_end.map_or(now, |end| end.max(now));
        self.end_after(from, self.longest);
    }

    /// Starts the wait after the phase was ended early: the rest of its duration is skipped.
    pub(super) fn cut_short(&mut self, now: Instant) {
        self.end_after(now, self.longest);
    }

    /// Shortens the wait after the user has stopped the run.
    pub(super) fn hurry(&mut self, now: Instant) {
        self.end_after(now, Some(AFTER_STOP));
    }

    /// The earliest end so far is kept.
    fn end_after(&mut self, from: Instant, longest: Option<Duration>) {
        let end = longest.and_then(|longest| from.checked_add(longest));
        self.end = self.end.into_iter().chain(end).min();
    }

    pub(super) fn end(&self) -> Option<Instant> {
        self.end
    }

    /// True if watches are still held open. A phase with a duration holds them until its planned end.
    pub(super) fn holds_watches(&self, now: Instant) -> bool {
        self.planned_end.is_some_and(|end| now < end)
    }
}

#[cfg(test)]
mod tests;
