//! Chooses a pause between reads while slow, large responses trickle in. An API server compresses a list 4 KiB at a time, and
//! waking up for each piece would cost several times as much as reading it.
//!
//! A socket's buffer that fills up would slow the server down. So the pause begins short, grows while little arrives during
//! it, and is halved as soon as a read is large.

use std::time::Duration;

/// A shorter pause saves too few wake-ups.
const SHORTEST: Duration = Duration::from_micros(100);
const LONGEST: Duration = Duration::from_millis(2);
/// Half of the window with which Linux begins a connection.
const LARGE_BYTES: usize = 32 << 10;
/// The pause takes at most this fraction of the time of fast responses: in a closed loop, the next request waits for its end.
const PART_OF_FAST: u32 = 32;

#[derive(Clone, Copy, Debug)]
pub(super) struct Trickle {
    pause: Duration,
    /// True if the last reads came after a pause.
    has_paused: bool,
}

impl Trickle {
    pub(super) const fn new() -> Self {
        Self {
            pause: SHORTEST,
            has_paused: false,
        }
    }

    /// Lets a pause that has become too short be tried again after some answers.
    pub(super) fn note_answer(&mut self) {
        if self.pause < SHORTEST {
            self.grow();
        }
    }

    /// The next pause, of at most `limit`. `largest_read` is that since the last call, and `fast` the time of fast responses.
    pub(super) fn next(
        &mut self,
        largest_read: usize,
        fast: Duration,
        limit: Duration,
    ) -> Option<Duration> {
        let is_trickling = (1..=LARGE_BYTES).contains(&largest_read);
        if self.has_paused && is_trickling {
            self.grow();
        } else if self.has_paused && largest_read > 0 {
            self.pause /= 2;
        }
        self.pause = self
            .pause
            .min((fast / PART_OF_FAST).clamp(SHORTEST, LONGEST));
        let pause = self.pause.min(fast / PART_OF_FAST).min(limit);
        self.has_paused = is_trickling && pause >= SHORTEST;
        self.has_paused.then_some(pause)
    }

    fn grow(&mut self) {
        self.pause += self.pause / 16;
    }
}

#[cfg(test)]
mod tests;
