//! The [`RateLimiter`] decides which arrival is sent next. Arrivals whose scheduled time has passed wait in a bounded
//! backlog.
//!
//! The rate limiter is pure logic: the caller passes the time and the number of idle clients. The backlog is stored as
//! index ranges, so even a million arrivals need little memory. When the backlog is full, the newest arrivals are
//! dropped, as in a server's queue, so that the longest waits are still measured.

use std::{collections::VecDeque, ops::Range};

use super::schedule::{Arrivals, Replay};

/// The rate limiter of one shard in one phase.
#[derive(Debug)]
pub(crate) struct Dispatch {
    /// `None` in a closed loop, where a request is sent whenever a client is idle.
    arrivals: Option<Arrivals>,
    /// Maximum number of arrivals that this shard sends.
    limit: u64,
    duration_ns: u64,
    tick_ns: u64,
    max_backlog: u64,
    /// Index of the first arrival whose scheduled time has not been reached.
    next: u64,
    waiting: VecDeque<Range<u64>>,
    waiting_len: u64,
    came_due: u64,
    dropped: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arrival {
    pub(crate) intended_ns: u64,
    /// The earliest time at which the request could be sent. Any further delay is the engine's send lag.
    pub(crate) possible_ns: u64,
}

/// One shard's share of the limits of a phase.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) total: u64,
    pub(crate) duration_ns: u64,
    pub(crate) tick_ns: u64,
    pub(crate) max_backlog: u64,
}

impl Dispatch {
    pub(crate) fn new(arrivals: Option<Arrivals>, limits: Limits) -> Self {
        Self {
            arrivals,
            limit: limits.total,
            duration_ns: limits.duration_ns,
            tick_ns: limits.tick_ns,
            max_backlog: limits.max_backlog,
            next: 0,
            waiting: VecDeque::new(),
            waiting_len: 0,
            came_due: 0,
            dropped: 0,
        }
    }

    pub(crate) fn replay_mut(&mut self) -> Option<&mut Replay> {
        match &mut self.arrivals {
            Some(Arrivals::Replay(replay)) => Some(replay),
            _ => None,
        }
    }

    /// Moves the arrivals scheduled up to `now_ns` to the backlog, or drops them if it is full. Arrivals that the
    /// `idle_clients` can take do not count against the backlog limit.
    fn note_due(&mut self, now_ns: u64, free: u64) {
        let Some(arrivals) = &self.arrivals else {
            return;
        };
        // With ticks, an arrival is released at the end of its tick.
        let now_ns = match self.tick_ns {
            0 => now_ns,
            // The phase ends before its last tick does, so arrivals in that tick are released at their own time.
            tick if (now_ns / tick + 1).saturating_mul(tick) >= self.duration_ns => now_ns,
            tick => now_ns / tick * tick,
        };
        // An arrival exactly at the end of the phase does not belong to it.
        let now_ns = now_ns.min(self.duration_ns.saturating_sub(1));
        let due = arrivals.due(now_ns).min(self.limit);
        if due <= self.next {
            return;
        }
        let new = due - self.next;
        let room = self
            .max_backlog
            .saturating_add(free)
            .saturating_sub(self.waiting_len);
        let admitted = new.min(room);
        if admitted > 0 {
            let end = self.next + admitted;
            match self.waiting.back_mut() {
                Some(last) if last.end == self.next => last.end = end,
                _ => self.waiting.push_back(self.next..end),
            }
        }
        self.waiting_len += admitted;
        self.came_due += new;
        self.dropped += new - admitted;
        self.next = due;
        if self.waiting.is_empty() {
            self.forget();
        }
    }

    /// Returns true if an arrival can be sent now.
    pub(crate) fn is_due(&mut self, now_ns: u64, free: u64) -> bool {
        if self.arrivals.is_none() {
            return self.next < self.limit && now_ns < self.duration_ns;
        }
        self.note_due(now_ns, free);
        // An arrival scheduled before the end of the phase may be sent shortly after the end, until the phase calls
        // `end`.
        self.waiting_len > 0
    }

    /// Takes the oldest ready arrival, for a client that has been idle since `idle_since_ns`. Call [`Self::is_ready`]
    /// first.
    pub(crate) fn take(&mut self, now_ns: u64, free_since_ns: u64) -> Option<Arrival> {
        if self.arrivals.is_none() {
            if self.next >= self.limit {
                return None;
            }
            self.next += 1;
            self.came_due += 1;
            return Some(Arrival {
                intended_ns: now_ns,
                possible_ns: free_since_ns,
            });
        }
        let range = self.waiting.front_mut()?;
        let index = range.start;
        range.start += 1;
        if range.is_empty() {
            self.waiting.pop_front();
        }
        self.waiting_len -= 1;
        let intended_ns = self.arrivals.as_ref()?.intended_ns(index)?;
        self.forget();
        Some(Arrival {
            intended_ns,
            possible_ns: intended_ns.max(free_since_ns),
        })
    }

    /// Frees the replay times of arrivals that have left the backlog.
    fn forget(&mut self) {
        let oldest = self.waiting.front().map_or(self.next, |range| range.start);
        if let Some(arrivals) = &mut self.arrivals {
            arrivals.forget_before(oldest);
        }
    }

    /// When the next arrival will be released. Returns `None` in a closed loop, after the last arrival, and while the
    /// source has not provided the next time.
    pub(crate) fn next_release_ns(&self) -> Option<u64> {
        if self.next >= self.limit {
            return None;
        }
        let intended = self.arrivals.as_ref()?.intended_ns(self.next)?;
        if intended >= self.duration_ns {
            return None;
        }
        let tick_end = match self.tick_ns {
            0 => intended,
            tick => intended.div_ceil(tick).saturating_mul(tick),
        };
        Some(if tick_end >= self.duration_ns {
            intended
        } else {
            tick_end
        })
    }

    /// True if no arrivals are left.
    pub(crate) fn is_exhausted(&self) -> bool {
        if self.waiting_len > 0 {
            return false;
        }
        if self.next >= self.limit {
            return true;
        }
        match &self.arrivals {
            None => false,
            Some(arrivals) => match arrivals.intended_ns(self.next) {
                Some(intended) => intended >= self.duration_ns,
                None => match arrivals {
                    Arrivals::Rate(_) => false,
                    Arrivals::Replay(replay) => replay.is_ended(),
                },
            },
        }
    }

    /// Returns true if the source has not provided the time of the next arrival yet.
    pub(crate) fn lacks_times(&self) -> bool {
        match &self.arrivals {
            Some(Arrivals::Replay(replay)) if !replay.is_ended() && self.next < self.limit => {
                replay.intended_ns(self.next).is_none()
            }
            _ => false,
        }
    }

    /// Drops all unsent arrivals that were scheduled up to `now_ns`.
    pub(crate) fn drop_due(&mut self, now_ns: u64) {
        // Include the arrivals of the current tick.
        self.tick_ns = 0;
        self.note_due(now_ns, 0);
        self.dropped += self.waiting_len;
        self.waiting.clear();
        self.waiting_len = 0;
        self.forget();
    }

    /// Stops sending at `now_ns`, and drops the backlog.
    pub(crate) fn end(&mut self, now_ns: u64) {
        self.drop_due(now_ns);
        self.limit = self.limit.min(self.next);
    }

    /// Stops sending because the source has no more requests. The backlog is not counted, because its arrivals never
    /// had a request.
    pub(crate) fn end_of_requests(&mut self) {
        self.came_due -= self.waiting_len;
        self.waiting.clear();
        self.waiting_len = 0;
        self.limit = self.limit.min(self.next);
    }

    /// The number of arrivals scheduled so far, and how many of them were dropped.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.came_due, self.dropped)
    }
}

#[cfg(test)]
mod tests;
