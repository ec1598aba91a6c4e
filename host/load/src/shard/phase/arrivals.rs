//! Assigns the rate limiter's arrivals to idle clients, and keeps requests prefetched for them.

use std::time::{Duration, Instant};

use super::Phase;
use crate::{
    pace::dispatch::Arrival,
    request::SourceError,
    shard::feed::{FetchedRequest, MAX_PREFETCH},
};

/// Delay before a source without requests is polled again, unless an outcome arrives first.
const ASK_AGAIN: Duration = Duration::from_millis(1);
/// A call to the source that takes at most this long does not make a request late.
const QUICK_CALL: Duration = Duration::from_millis(1);

/// An arrival, with the request to send for it.
pub(super) struct Claimed {
    pub(super) fetched: FetchedRequest,
    pub(super) arrival: Arrival,
    pub(super) at: Instant,
}

/// Tracks whether the release of arrivals is waiting for an idle client or for requests from the source.
pub(super) struct PacerState {
    /// True if a ready arrival is waiting for an idle client.
    pub(super) needs_client: bool,
    /// When the source was last polled for requests.
    asked: Instant,
    /// Since when requests have been ready. Arrivals scheduled before this time had to wait for the source.
    fed_since_ns: u64,
}

impl PacerState {
    pub(super) fn new(start: Instant) -> Self {
        Self {
            needs_client: false,
            asked: start,
            fed_since_ns: 0,
        }
    }
}

impl Phase {
    /// Assigns ready arrivals to idle clients.
    pub(in crate::shard) fn release(&mut self) {
        while let Some(me) = self.clients.peek_idle()
            && let Some(claimed) = self.claim(me)
        {
            self.clients.pop_idle();
            self.start(me, claimed);
        }
    }

    /// Takes a ready arrival from the rate limiter, with a request to send for it. `oldest_idle` is the client that has
    /// been idle the longest.
    pub(super) fn claim(&mut self, longest_free: u32) -> Option<Claimed> {
        if self.is_over() {
            return None;
        }
        let mut at = Instant::now();
        let mut now_ns = self.clock.at_ns(at);
        if !self
            .dispatch
            .is_due(now_ns, self.clients.idle_count() as u64)
        {
            self.close_if_exhausted();
            return None;
        }
        if self.feed.is_empty() && !self.feed.is_over() {
            let had_failed = self.feed.has_failed();
            if !self.feed.is_dry() {
                self.refill();
                // In a closed loop, a request is scheduled as soon as it can be sent, which is after the refill.
                at = Instant::now();
                now_ns = self.clock.at_ns(at);
            }
            // Few requests are prefetched from a source that reacts to outcomes, so clients that become idle together
            // must fetch more.
            let is_in_time = self.feed.wants_outcomes()
                && !self.feed.is_empty()
                && self.feed.last_call() < QUICK_CALL;
            if !had_failed && !is_in_time {
                self.recorder.counters.feed_starved += 1;
            }
        }
        let Some(fetched) = self.feed.take() else {
            self.close_if_exhausted();
            return None;
        };
        let free_since_ns = self.clients.get(longest_free)?.free_since_ns;
        let Some(mut arrival) = self.dispatch.take(now_ns, free_since_ns) else {
            self.feed.untake(fetched);
            return None;
        };
        let wait_ns = free_since_ns.saturating_sub(arrival.intended_ns);
        self.totals.longest_wait_ns = self.totals.longest_wait_ns.max(wait_ns);
        // Waiting for the source is counted as `feed_starved`, not as lag.
        arrival.possible_ns = arrival.possible_ns.max(self.pacer.fed_since_ns);
        if self.is_feed_low() {
            self.signals.pacer.notify_one();
        }
        self.close_if_exhausted();
        Some(Claimed {
            fetched,
            arrival,
            at,
        })
    }

    /// Sends the ready requests and prefetches more. Must be called again at the returned time, or when signalled.
    pub(in crate::shard) fn release_and_refill(&mut self) -> Option<Instant> {
        self.release();
        if let Err(error) = self.tell_source() {
            self.fail(error);
        }
        let now = Instant::now();
        self.pacer.needs_client = self.clients.idle_count() == 0;
        let next_ns = self.dispatch.next_release_ns();
        let next = next_ns
            .filter(|_| !self.pacer.needs_client)
            .filter(|_| !self.feed.is_empty())
            .map(|ns| self.clock.moment(ns));
        if self.feed.is_dry() {
            let again = self.pacer.asked + ASK_AGAIN;
            if now < again {
                return Some(next.map_or(again, |next| next.min(again)));
            }
        } else {
            let replay = self.dispatch.replay_mut();
            let fetch_by = replay.and_then(|replay| self.feed.fetch_by_ns(replay));
            let fetch_by = fetch_by
                .filter(|_| !self.pacer.needs_client)
                .map(|ns| self.clock.moment(ns));
            if !self.is_feed_low() && fetch_by.is_none_or(|by| by > now) {
                return next.into_iter().chain(fetch_by).min();
            }
            // Refill only if there is enough time before the next release; otherwise refill after it.
            let done = now + self.feed.last_call();
            let has_time = next.is_none_or(|next| next <= now || next > done);
            if !has_time && self.feed.len() > 4 {
                return next;
            }
        }
        self.refill();
        Some(now)
    }

    /// Passes outcomes to the source when the buffer is full, or when the source's next arrival time may depend on
    /// them.
    fn tell_source(&mut self) -> Result<(), SourceError> {
        if !self.dispatch.lacks_times() {
            return self.feed.send_outcomes_if_many();
        }
        self.feed.send_outcomes()?;
        self.reschedule()?;
        self.close_if_exhausted();
        Ok(())
    }

    fn is_feed_low(&self) -> bool {
        self.feed.is_below(self.clients.len().min(MAX_PREFETCH))
    }

    /// Fetches more requests from the source, and more arrival times if the source provides them.
    fn refill(&mut self) {
        let was_empty = self.feed.is_empty();
        self.pacer.asked = Instant::now();
        let result = self.feed.refill();
        if was_empty && !self.feed.is_empty() {
            self.pacer.fed_since_ns = self.clock.at_ns(Instant::now());
        }
        if let Err(error) = result.and_then(|()| self.reschedule()) {
            self.fail(error);
        }
    }

    /// Fetches the arrival times of the requests that are ready, if the source provides them.
    pub(in crate::shard) fn reschedule(&mut self) -> Result<(), SourceError> {
        let Some(replay) = self.dispatch.replay_mut() else {
            return Ok(());
        };
        while !replay.is_ended() && self.feed.needs_times(replay) {
            if !self.feed.schedule(replay)? {
                // A source that reacts to outcomes may provide the next time after a future outcome.
                let is_waiting =
                    self.clients.busy() > 0 || replay.len() > 0 || self.feed.is_empty();
                if !(self.feed.wants_outcomes() && is_waiting) {
                    replay.end();
                }
                break;
            }
        }
        Ok(())
    }
}
