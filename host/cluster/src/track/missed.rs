//! Distinguishes replayed events from live events after a gap between two watches.
//!
//! The server first replays all missed events in a burst. The resource version that was current when the watch opened
//! marks the end of the replay: an event with a higher version happened while the watch was open. The resource versions
//! of one resource are increasing integers (KEP-5504).

use std::time::{Duration, Instant};

use super::ledger::Origin;

/// An event that is delayed by at most this duration counts as live.
pub(crate) const TOLERATED: Duration = Duration::from_millis(50);
/// How long events count as replayed if the server's resource version is unknown.
const UNKNOWN_FOR: Duration = Duration::from_secs(3);

/// The catch-up state of a watch that was opened after a gap.
#[derive(Debug)]
pub(crate) struct Missed {
    opened: Instant,
    /// The server's resource version after the watch opened, if known.
    newest: Option<u64>,
    /// The time at which the latest replayed event was received.
    last_old: Instant,
    /// True once a live event has been received.
    is_live: bool,
}

impl Missed {
    pub(crate) fn new(opened: Instant, newest: Option<u64>) -> Self {
        Self {
            opened,
            newest,
            last_old: opened,
            is_live: false,
        }
    }

    /// Classifies an event as replayed or live. Only for a live event is the receive time the time of the event.
    pub(crate) fn origin(&mut self, revision: &str, received: Instant) -> Origin {
        let old = match (self.newest, revision.parse::<u64>()) {
            (Some(newest), Ok(revision)) => revision <= newest,
            _ => received < self.opened + UNKNOWN_FOR,
        };
        if old {
            self.last_old = received;
            return Origin::Resumed;
        }
        // Events that happened during the replay were queued behind it, for at most the duration of the replay.
        let delay = self.last_old.saturating_duration_since(self.opened);
        if delay > TOLERATED && received < self.last_old + delay {
            return Origin::Resumed;
        }
        self.is_live = true;
        Origin::Live
    }

    /// True once the server has replayed all missed events.
    pub(crate) fn is_over(&self, now: Instant) -> bool {
        self.is_live || now >= self.last_old + UNKNOWN_FOR
    }
}

#[cfg(test)]
mod tests;
