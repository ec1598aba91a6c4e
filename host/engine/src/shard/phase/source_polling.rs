//! Decides when to poll a source that currently has no requests. An outcome always causes a poll; this module
//! covers a source that becomes ready without an outcome, for example because it reads a clock.
//!
//! Times are in nanoseconds since the start of the phase.

const MIN_INTERVAL_NS: u64 = 1_000_000;
/// A poll costs tens of microseconds of CPU time, mostly for waking the thread.
const MAX_INTERVAL_NS: u64 = 32_000_000;
/// The interval is the time that the source has been idle divided by this number, so it grows exponentially.
const BACKOFF_DIVISOR: u64 = 8;

/// When the source's next request is needed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Demand {
    /// As soon as the source has a request.
    Immediate,
    /// At the next arrival of the phase's rate. Earlier arrivals may still be waiting for the source.
    NextArrival { due_ns: u64 },
    /// Not before `due_ns`, according to the source's own schedule. Fetching starts `lead_ns` earlier.
    Scheduled { due_ns: u64, lead_ns: u64 },
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SourcePolling {
    last_poll_ns: u64,
    /// Since when the source has neither returned a request nor received an outcome.
    idle_since_ns: u64,
}

impl SourcePolling {
    /// Records a poll. `was_idle` is true if the previous poll was empty, and no outcome has arrived since.
    pub(super) fn on_poll(&mut self, now_ns: u64, was_idle: bool) {
        self.last_poll_ns = now_ns;
        if !was_idle {
            self.idle_since_ns = now_ns;
        }
    }

    pub(super) fn next_poll_ns(self, demand: Demand) -> u64 {
        let back_off = |since_ns: u64| {
            let idle_ns = self.last_poll_ns.saturating_sub(since_ns);
            self.last_poll_ns + (idle_ns / BACKOFF_DIVISOR).min(MAX_INTERVAL_NS)
        };
        let poll_ns = match demand {
            Demand::Immediate => back_off(self.idle_since_ns),
            Demand::NextArrival { due_ns } => back_off(self.idle_since_ns).min(due_ns),
            Demand::Scheduled { due_ns, lead_ns } if self.last_poll_ns < due_ns => {
                due_ns.saturating_sub(lead_ns.max(MIN_INTERVAL_NS))
            }
            Demand::Scheduled { due_ns, .. } => back_off(self.idle_since_ns.max(due_ns)),
        };
        poll_ns.max(self.last_poll_ns + MIN_INTERVAL_NS)
    }
}

#[cfg(test)]
mod tests;
