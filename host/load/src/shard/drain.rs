//! The drain period: how long a phase waits for in-flight responses after sending its last request.

use std::time::{Duration, Instant};

use crate::plan::PhasePlan;

/// Maximum drain period after the user has interrupted the run.
const AFTER_STOP: Duration = Duration::from_secs(3);

/// The drain period of a phase.
#[derive(Debug)]
pub(super) struct Draining {
    /// With `None`, each request has until its deadline.
    longest: Option<Duration>,
    /// Planned end of a phase that has a duration and no total. The drain period lasts at least until then.
    planned_end: Option<Instant>,
    /// When the remaining in-flight requests are abandoned.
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

    /// Starts the drain period after the last request was sent as planned.
    pub(super) fn begin(&mut self, now: Instant) {
        let from = self.planned_end.map_or(now, |end| end.max(now));
        self.end_after(from, self.longest);
    }

    /// Starts the drain period after the phase ended early. The rest of the phase's duration is skipped.
    pub(super) fn cut_short(&mut self, now: Instant) {
        self.end_after(now, self.longest);
    }

    /// Shortens the drain period after the user has interrupted the run.
    pub(super) fn hurry(&mut self, now: Instant) {
        self.end_after(now, Some(AFTER_STOP));
    }

    /// Sets the end of the drain period, unless an earlier end is already set.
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
