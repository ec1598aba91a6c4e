//! The [`RateLimiter`] decides which arrival is sent next. Arrivals whose scheduled time has passed wait in a bounded
//! backlog.
//!
//! An *arrival* is the scheduled send of one request. It is *released* at its scheduled time, or at the end of its *tick*,
//! which is a period whose arrivals are sent together. It is then *admitted* to the backlog or dropped, and finally
//! *acquired* by a client. In a *replay*, the source of the requests provides the times.
//!
//! The rate limiter is pure logic: the caller passes the time and the number of idle clients. The backlog is stored as
//! index ranges, so even a million arrivals need little memory. When the backlog is full, the newest arrivals are
//! dropped, as in a server's queue, so that the longest waits are still measured.

use std::{collections::VecDeque, ops::Range};

use super::schedule::{Arrivals, Replay};

/// The rate limiter of one shard in one phase.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    /// `None` in a closed loop, where a request is sent whenever a client is idle.
    arrivals: Option<Arrivals>,
    /// Maximum number of arrivals that this shard sends.
    max_arrivals: u64,
    duration_ns: u64,
    /// True while the phase must wait for the end of its duration, even after the last arrival. With a variable rate, that
    /// arrival may be long before the end, as in a final pause.
    awaits_end: bool,
    tick_ns: u64,
    max_backlog: u64,
    /// Index of the first arrival whose scheduled time has not been reached.
    next_index: u64,
    backlog: VecDeque<Range<u64>>,
    backlog_len: u64,
    scheduled: u64,
    dropped: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arrival {
    pub(crate) scheduled_ns: u64,
    /// The earliest time at which the request could be sent. Any further delay is the engine's send lag.
    pub(crate) earliest_send_ns: u64,
}

/// One shard's share of the limits of a phase.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShardLimits {
    pub(crate) total: u64,
    pub(crate) duration_ns: u64,
    pub(crate) tick_ns: u64,
    pub(crate) max_backlog: u64,
}

impl RateLimiter {
    pub(crate) fn new(arrivals: Option<Arrivals>, limits: ShardLimits) -> Self {
        Self {
            awaits_end: matches!(arrivals, Some(Arrivals::Variable(_)))
                && limits.duration_ns < u64::MAX,
            arrivals,
            max_arrivals: limits.total,
            duration_ns: limits.duration_ns,
            tick_ns: limits.tick_ns,
            max_backlog: limits.max_backlog,
            next_index: 0,
            backlog: VecDeque::new(),
            backlog_len: 0,
            scheduled: 0,
            dropped: 0,
        }
    }

    /// Returns true if a rate or the source determines the arrival times, and false in a closed loop.
    pub(crate) fn has_schedule(&self) -> bool {
        self.arrivals.is_some()
    }

    pub(crate) fn replay_mut(&mut self) -> Option<&mut Replay> {
        match &mut self.arrivals {
            Some(Arrivals::Replay(replay)) => Some(replay),
            _ => None,
        }
    }

    /// The number of arrivals that are released up to `now_ns`. 0 in a closed loop.
    fn released(&self, now_ns: u64) -> u64 {
        let Some(arrivals) = &self.arrivals else {
            return 0;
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
        arrivals.count_until(now_ns).min(self.max_arrivals)
    }

    /// The number of arrivals that wait for a client. Includes those that are not admitted yet, because nothing admits
    /// arrivals while all clients are busy.
    pub(crate) fn backlog(&self, now_ns: u64, idle_clients: u64) -> u64 {
        let unadmitted = self.released(now_ns).saturating_sub(self.next_index);
        let waiting = self.backlog_len.saturating_add(unadmitted);
        waiting.saturating_sub(idle_clients).min(self.max_backlog)
    }

    /// Moves the arrivals scheduled up to `now_ns` to the backlog, or drops them if it is full. Arrivals that the
    /// `idle_clients` can take do not count against the backlog limit.
    fn admit(&mut self, now_ns: u64, idle_clients: u64) {
        self.awaits_end &= now_ns < self.duration_ns;
        let reached = self.released(now_ns);
        if reached <= self.next_index {
            return;
        }
        let new = reached - self.next_index;
        let capacity = self
            .max_backlog
            .saturating_add(idle_clients)
            .saturating_sub(self.backlog_len);
        let admitted = new.min(capacity);
        if admitted > 0 {
            let end = self.next_index + admitted;
            match self.backlog.back_mut() {
                Some(last) if last.end == self.next_index => last.end = end,
                _ => self.backlog.push_back(self.next_index..end),
            }
        }
        self.backlog_len += admitted;
        self.scheduled += new;
        self.dropped += new - admitted;
        self.next_index = reached;
        if self.backlog.is_empty() {
            self.prune_replay();
        }
    }

    /// Admits the arrivals that are released by now, and returns true if an arrival can be sent.
    pub(crate) fn is_ready(&mut self, now_ns: u64, idle_clients: u64) -> bool {
        if self.arrivals.is_none() {
            return self.next_index < self.max_arrivals && now_ns < self.duration_ns;
        }
        self.admit(now_ns, idle_clients);
        // An arrival scheduled before the end of the phase may be sent shortly after the end, until the phase calls
        // `end`.
        self.backlog_len > 0
    }

    /// Takes the oldest ready arrival, for a client that has been idle since `idle_since_ns`. Call [`Self::is_ready`]
    /// first.
    pub(crate) fn acquire(&mut self, now_ns: u64, idle_since_ns: u64) -> Option<Arrival> {
        if self.arrivals.is_none() {
            if self.next_index >= self.max_arrivals {
                return None;
            }
            self.next_index += 1;
            self.scheduled += 1;
            return Some(Arrival {
                scheduled_ns: now_ns,
                earliest_send_ns: idle_since_ns,
            });
        }
        let range = self.backlog.front_mut()?;
        let index = range.start;
        range.start += 1;
        if range.is_empty() {
            self.backlog.pop_front();
        }
        self.backlog_len -= 1;
        let scheduled_ns = self.arrivals.as_ref()?.scheduled_ns(index)?;
        self.prune_replay();
        Some(Arrival {
            scheduled_ns,
            earliest_send_ns: scheduled_ns.max(idle_since_ns),
        })
    }

    /// Frees the replay times of arrivals that have left the backlog.
    fn prune_replay(&mut self) {
        let oldest = self
            .backlog
            .front()
            .map_or(self.next_index, |range| range.start);
        if let Some(arrivals) = &mut self.arrivals {
            arrivals.prune_before(oldest);
        }
    }

    /// When the next arrival will be released. Returns `None` in a closed loop, after the last arrival, and while the
    /// source has not provided the next time. Stages and Poisson arrivals end with a release at the end of the duration.
    pub(crate) fn next_release_ns(&self) -> Option<u64> {
        if self.next_index >= self.max_arrivals {
            return None;
        }
        let scheduled = self.arrivals.as_ref()?.scheduled_ns(self.next_index)?;
        if scheduled >= self.duration_ns {
            return self.awaits_end.then_some(self.duration_ns);
        }
        let tick_end = match self.tick_ns {
            0 => scheduled,
            tick => scheduled.div_ceil(tick).saturating_mul(tick),
        };
        Some(if tick_end >= self.duration_ns {
            scheduled
        } else {
            tick_end
        })
    }

    /// True if no arrivals are left.
    pub(crate) fn is_exhausted(&self) -> bool {
        if self.backlog_len > 0 {
            return false;
        }
        if self.next_index >= self.max_arrivals {
            return true;
        }
        match &self.arrivals {
            None => false,
            Some(arrivals) => match arrivals.scheduled_ns(self.next_index) {
                Some(scheduled) => scheduled >= self.duration_ns && !self.awaits_end,
                None => match arrivals {
                    Arrivals::Rate(_) | Arrivals::Variable(_) => false,
                    Arrivals::Replay(replay) => replay.is_ended(),
                },
            },
        }
    }

    /// Returns true if the source has not provided the time of the next arrival yet.
    pub(crate) fn needs_replay_times(&self) -> bool {
        match &self.arrivals {
            Some(Arrivals::Replay(replay))
                if !replay.is_ended() && self.next_index < self.max_arrivals =>
            {
                replay.scheduled_ns(self.next_index).is_none()
            }
            _ => false,
        }
    }

    /// Returns the end of the schedule, or `u64::MAX` if the schedule has no end.
    pub(crate) fn schedule_end_ns(&self) -> u64 {
        self.duration_ns
    }

    /// Moves the end of the schedule to `now_ns`, if that is earlier. Earlier arrivals can still be sent.
    pub(crate) fn end_schedule(&mut self, now_ns: u64) {
        self.duration_ns = self.duration_ns.min(now_ns);
    }

    /// Drops all unsent arrivals that were scheduled up to `now_ns`.
    pub(crate) fn drop_backlog(&mut self, now_ns: u64) {
        // Include the arrivals of the current tick.
        self.tick_ns = 0;
        self.admit(now_ns, 0);
        self.dropped += self.backlog_len;
        self.backlog.clear();
        self.backlog_len = 0;
        self.prune_replay();
    }

    /// Stops sending at `now_ns`, and drops the backlog.
    pub(crate) fn end(&mut self, now_ns: u64) {
        self.drop_backlog(now_ns);
        self.max_arrivals = self.max_arrivals.min(self.next_index);
    }

    /// Stops sending because the source has no more requests. The backlog is not counted, because its arrivals never
    /// had a request.
    pub(crate) fn on_source_exhausted(&mut self) {
        self.scheduled -= self.backlog_len;
        self.backlog.clear();
        self.backlog_len = 0;
        self.max_arrivals = self.max_arrivals.min(self.next_index);
    }

    /// The number of arrivals scheduled so far, and how many of them were dropped.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.scheduled, self.dropped)
    }
}

#[cfg(test)]
mod tests;
