//! Chooses a pause between reads while slow, large responses arrive in small chunks. An API server compresses a list 4
//! KiB at a time, and waking up for each chunk would cost several times as much as reading it. The same applies
//! to the events of watches.
//!
//! A full socket buffer would slow the server down. The pause therefore starts short, grows while little data arrives
//! during it, and is halved after a large read.

use std::time::Duration;

/// A shorter pause saves too few wake-ups.
const MIN_PAUSE: Duration = Duration::from_micros(100);
const MAX_PAUSE: Duration = Duration::from_millis(5);
/// Half of Linux's initial TCP receive window.
const LARGE_READ_BYTES: usize = 32 << 10;
/// The pause is at most the latency of fast responses divided by this number, because in a closed loop the pause delays
/// the next request.
const FAST_LATENCY_DIVISOR: u32 = 32;
/// A sudden burst can fill the socket's buffer and stall the server until the pause ends. A pause above this length is therefore
/// limited to the latency divided by [`LONG_PAUSE_DIVISOR`].
const LONG_PAUSE: Duration = Duration::from_millis(2);
const LONG_PAUSE_DIVISOR: u32 = 128;

#[derive(Clone, Copy, Debug)]
pub(super) struct AdaptivePause {
    pause: Duration,
    /// True if the last reads came after a pause.
    has_paused: bool,
}

impl AdaptivePause {
    pub(super) const fn new() -> Self {
        Self {
            pause: MIN_PAUSE,
            has_paused: false,
        }
    }

    /// The next pause, of at most `limit`. `largest_read` is the size of the largest read since the last call, and
    /// `fast_latency` is the latency of fast responses.
    pub(super) fn next(
        &mut self,
        largest_read: usize,
        fast_latency: Duration,
        limit: Duration,
    ) -> Option<Duration> {
        let is_small_read = (1..=LARGE_READ_BYTES).contains(&largest_read);
        if self.has_paused && is_small_read {
            self.pause += self.pause / 16;
        } else if self.has_paused && largest_read > 0 {
            self.pause /= 2;
        } else if self.pause < MIN_PAUSE && is_small_read {
            // Retry after about 200 small reads.
            self.pause += self.pause / 256;
        }
        let max_pause = max_pause(fast_latency);
        self.pause = self.pause.min(max_pause.max(MIN_PAUSE));
        let pause = self.pause.min(max_pause).min(limit);
        self.has_paused = is_small_read && pause >= MIN_PAUSE;
        self.has_paused.then_some(pause)
    }

    /// Called if the thread skips the pause that [`Self::next`] returned.
    pub(super) fn cancel(&mut self) {
        self.has_paused = false;
    }
}

fn max_pause(fast_latency: Duration) -> Duration {
    let limit = (fast_latency / LONG_PAUSE_DIVISOR).clamp(LONG_PAUSE, MAX_PAUSE);
    limit.min(fast_latency / FAST_LATENCY_DIVISOR)
}

#[cfg(test)]
mod tests;
