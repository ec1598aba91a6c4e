//! The drain period: how long a phase waits for in-flight responses after sending its last request.

use std::time::{Duration, Instant};

use crate::config::PhaseConfig;

/// Maximum drain period after the user has interrupted the run.
const INTERRUPT_GRACE_PERIOD: Duration = Duration::from_secs(3);

/// The drain period of a phase.
#[derive(Debug)]
pub(super) struct DrainPeriod {
    /// With `None`, each request has until its deadline.
    timeout: Option<Duration>,
    /// Planned end of a phase that has a duration and no total. The drain period lasts at least until then.
    planned_end: Option<Instant>,
    /// When the remaining in-flight requests are abandoned.
    end: Option<Instant>,
}

impl DrainPeriod {
    pub(super) fn new(timeout: Option<Duration>, phase: &PhaseConfig, start: Instant) -> Self {
        let duration = phase.duration.filter(|_| phase.total.is_none());
        Self {
            timeout,
            planned_end: duration.and_then(|duration| start.checked_add(duration)),
            end: None,
        }
    }

    /// Starts the drain period after the last request was sent as planned.
    pub(super) fn start(&mut self, now: Instant) {
        let from = self.planned_end.map_or(now, |end| end.max(now));
        self.end_after(from, self.timeout);
    }

    /// Starts the drain period after the phase ended early. The rest of the phase's duration is skipped.
    pub(super) fn start_early(&mut self, now: Instant) {
        self.end_after(now, self.timeout);
    }

    /// Shortens the drain period after the user has interrupted the run.
    pub(super) fn interrupt(&mut self, now: Instant) {
        self.end_after(now, Some(INTERRUPT_GRACE_PERIOD));
    }

    /// Sets the end of the drain period, unless an earlier end is already set.
    fn end_after(&mut self, from: Instant, timeout: Option<Duration>) {
        let end = timeout.and_then(|timeout| from.checked_add(timeout));
        self.end = self.end.into_iter().chain(end).min();
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    pub(super) fn end(&self) -> Option<Instant> {
        self.end
    }

    pub(super) fn has_planned_end(&self) -> bool {
        self.planned_end.is_some()
    }

    /// True if watches are still held open. A phase with a duration holds them until its planned end.
    pub(super) fn holds_watches(&self, now: Instant) -> bool {
        self.planned_end.is_some_and(|end| now < end)
    }
}

#[cfg(test)]
mod tests;
