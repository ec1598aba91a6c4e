//! Distinguishes replayed events from live events after a gap between two watches.
//!
//! The server first replays all missed events in a burst. The resource version that was current when the watch opened
//! marks the end of the replay: an event with a higher version happened while the watch was open. The resource versions
//! of one resource are increasing integers (KEP-5504).

use std::time::{Duration, Instant};

use super::object_store::UpdateSource;

/// An event that is delayed by at most this duration counts as live.
pub(crate) const MAX_LIVE_DELAY: Duration = Duration::from_millis(50);
/// How long events count as replayed if the server's resource version is unknown.
const ASSUMED_REPLAY_DURATION: Duration = Duration::from_secs(3);

/// The catch-up state of a watch that was opened after a gap.
#[derive(Debug)]
pub(crate) struct CatchUp {
    opened: Instant,
    /// The server's resource version after the watch opened, if known.
    version_at_open: Option<u64>,
    /// The time at which the latest replayed event was received.
    last_replayed_at: Instant,
    /// True once a live event has been received.
    is_live: bool,
}

impl CatchUp {
    pub(crate) fn new(opened: Instant, version_at_open: Option<u64>) -> Self {
        Self {
            opened,
            version_at_open,
            last_replayed_at: opened,
            is_live: false,
        }
    }

    /// Classifies an event as replayed or live. Only for a live event is the receive time the time of the event.
    pub(crate) fn classify(&mut self, version: &str, received: Instant) -> UpdateSource {
        let is_replayed = match (self.version_at_open, version.parse::<u64>()) {
            (Some(version_at_open), Ok(version)) => version <= version_at_open,
            _ => received < self.opened + ASSUMED_REPLAY_DURATION,
        };
        if is_replayed {
            self.last_replayed_at = received;
            return UpdateSource::Resumed;
        }
        // Events that happened during the replay were queued behind it, for at most the duration of the replay.
        let delay = self.last_replayed_at.saturating_duration_since(self.opened);
        if delay > MAX_LIVE_DELAY && received < self.last_replayed_at + delay {
            return UpdateSource::Resumed;
        }
        self.is_live = true;
        UpdateSource::Live
    }

    /// True once the server has replayed all missed events.
    pub(crate) fn is_complete(&self, now: Instant) -> bool {
        self.is_live || now >= self.last_replayed_at + ASSUMED_REPLAY_DURATION
    }
}

#[cfg(test)]
mod tests;
