//! Assigns the rate limiter's arrivals to idle clients, and keeps requests prefetched for them.
//!
//! The *source* generates the requests, and the *feed* holds those that were prefetched. A source may want the *outcomes* of
//! earlier requests. In a *replay*, the source also provides the arrival times.

use std::time::{Duration, Instant};

use super::{
    Phase,
    source_polling::{Demand, SourcePolling},
};
use crate::{
    rate_limiter::limiter::Arrival,
    request::SourceError,
    shard::request_prefetch::{FetchedRequest, MAX_PREFETCH},
};

/// A call to the source that takes at most this long does not make a request late.
const MAX_TIMELY_REFILL: Duration = Duration::from_millis(1);

/// With at most this many prefetched requests, the feed is refilled even if that delays the next release.
const URGENT_REFILL_LEN: usize = 4;

/// An arrival, with the request to send for it.
pub(super) struct ClaimedArrival {
    pub(super) fetched: FetchedRequest,
    pub(super) arrival: Arrival,
    pub(super) claimed_at: Instant,
}

/// Tracks whether the release of arrivals is waiting for an idle client or for requests from the source.
#[derive(Default)]
pub(super) struct PacerState {
    /// True if a ready arrival is waiting for an idle client.
    pub(super) needs_client: bool,
    polling: SourcePolling,
    /// Since when requests have been ready. Arrivals scheduled before this time had to wait for the source.
    ready_since_ns: u64,
}

impl Phase {
    /// Assigns ready arrivals to idle clients.
    pub(in crate::shard) fn release(&mut self) {
        while let Some(client_id) = self.clients.peek_idle()
            && let Some(claimed) = self.claim(client_id)
        {
            self.clients.pop_idle();
            self.start(client_id, claimed);
        }
    }

    /// Takes a ready arrival from the rate limiter, with a request to send for it. `oldest_idle` is the client that has
    /// been idle the longest.
    pub(super) fn claim(&mut self, oldest_idle: u32) -> Option<ClaimedArrival> {
        if self.is_closed() {
            return None;
        }
        let mut claimed_at = Instant::now();
        let mut now_ns = self.clock.to_ns(claimed_at);
        if !self
            .rate_limiter
            .is_ready(now_ns, self.clients.idle_count() as u64)
        {
            self.close_if_exhausted();
            return None;
        }
        if self.feed.is_empty() && !self.feed.is_exhausted() {
            let had_failed = self.feed.has_failed();
            if !self.feed.is_pending() {
                self.refill();
                // In a closed loop, a request is scheduled as soon as it can be sent, which is after the refill.
                claimed_at = Instant::now();
                now_ns = self.clock.to_ns(claimed_at);
            }
            // Few requests are prefetched from a source that reacts to outcomes, so clients that become idle together
            // must fetch more. Such a refill counts as starvation only if it is slow or yields no request.
            let is_timely = self.feed.wants_outcomes()
                && !self.feed.is_empty()
                && self.feed.last_refill_time() < MAX_TIMELY_REFILL;
            if !had_failed && !is_timely {
                self.recorder.counters.feed_starved += 1;
            }
        }
        let Some(fetched) = self.feed.pop() else {
            self.close_if_exhausted();
            return None;
        };
        let idle_since_ns = self.clients.get(oldest_idle)?.idle_since_ns;
        let Some(mut arrival) = self.rate_limiter.acquire(now_ns, idle_since_ns) else {
            self.feed.push_front(fetched);
            return None;
        };
        let wait_ns = idle_since_ns.saturating_sub(arrival.scheduled_ns);
        self.totals.max_client_wait_ns = self.totals.max_client_wait_ns.max(wait_ns);
        // Waiting for the source is counted as `feed_starved`, not as lag.
        arrival.earliest_send_ns = arrival.earliest_send_ns.max(self.pacer.ready_since_ns);
        if self.is_feed_low() {
            self.signals.pacer.notify_one();
        }
        self.close_if_exhausted();
        Some(ClaimedArrival {
            fetched,
            arrival,
            claimed_at,
        })
    }

    /// Sends the ready requests and prefetches more. Must be called again at the returned time, or when signalled.
    pub(in crate::shard) fn release_and_refill(&mut self) -> Option<Instant> {
        self.release();
        if let Err(error) = self.flush_outcomes() {
            self.fail(error);
        }
        let now = Instant::now();
        self.pacer.needs_client = self.clients.idle_count() == 0;
        let next_ns = self.rate_limiter.next_release_ns();
        // The next release matters only if there is both a client and a request for it.
        let next = next_ns
            .filter(|_| !self.pacer.needs_client)
            .filter(|_| !self.feed.is_empty())
            .map(|ns| self.clock.to_instant(ns));
        if self.feed.is_pending() {
            let demand = self.demand();
            let poll_at = self
                .clock
                .to_instant(self.pacer.polling.next_poll_ns(demand));
            if now < poll_at {
                return Some(next.map_or(poll_at, |next| next.min(poll_at)));
            }
        } else {
            let replay = self.rate_limiter.replay_mut();
            let fetch_by = replay
                .and_then(|replay| self.feed.fetch_by_ns(replay))
                .filter(|_| !self.pacer.needs_client)
                .map(|ns| self.clock.to_instant(ns));
            if !self.is_feed_low() && fetch_by.is_none_or(|deadline| deadline > now) {
                return next.into_iter().chain(fetch_by).min();
            }
            // Refill only if there is enough time before the next release; otherwise refill after it.
            let refill_end = now + self.feed.last_refill_time();
            let has_time = next.is_none_or(|next| next <= now || next > refill_end);
            if !has_time && self.feed.len() > URGENT_REFILL_LEN {
                return next;
            }
        }
        self.refill();
        Some(now)
    }

    /// True if only the time of the next arrival keeps the next request from being sent. Otherwise, that request may be
    /// waiting for a response.
    pub(in crate::shard) fn awaits_arrival(&self) -> bool {
        !self.pacer.needs_client
            && !self.feed.is_empty()
            && self.rate_limiter.next_release_ns().is_some()
    }

    /// When the next request that has not been prefetched is needed.
    fn demand(&mut self) -> Demand {
        let Some(replay) = self.rate_limiter.replay_mut() else {
            let next_ns = self.rate_limiter.next_release_ns();
            return next_ns
                .filter(|_| !self.pacer.needs_client)
                .map_or(Demand::Immediate, |due_ns| Demand::NextArrival { due_ns });
        };
        // Arrival times ascend, so a request without a time is not due before the last known time.
        let position = self.feed.len().min(replay.len().saturating_sub(1));
        let lead_ns = self.feed.lead_ns();
        replay
            .stored_ns(position)
            .map_or(Demand::Immediate, |due_ns| Demand::Scheduled {
                due_ns,
                lead_ns,
            })
    }

    /// Passes outcomes to the source when the buffer is full, or when the source's next arrival time may depend on
    /// them.
    fn flush_outcomes(&mut self) -> Result<(), SourceError> {
        if !self.rate_limiter.needs_replay_times() {
            return self.feed.flush_outcomes_if_full();
        }
        self.feed.flush_outcomes()?;
        self.reschedule()?;
        self.close_if_exhausted();
        Ok(())
    }

    fn is_feed_low(&self) -> bool {
        self.feed.needs_refill(self.clients.len().min(MAX_PREFETCH))
    }

    /// Fetches more requests from the source, and more arrival times if the source provides them.
    fn refill(&mut self) {
        let was_empty = self.feed.is_empty();
        let now_ns = self.clock.to_ns(Instant::now());
        self.pacer.polling.on_poll(now_ns, self.feed.is_pending());
        let result = self.feed.refill();
        if was_empty && !self.feed.is_empty() {
            self.pacer.ready_since_ns = self.clock.to_ns(Instant::now());
        }
        if let Err(error) = result.and_then(|()| self.reschedule()) {
            self.fail(error);
        }
    }

    /// Fetches the arrival times of the requests that are ready, if the source provides them.
    pub(in crate::shard) fn reschedule(&mut self) -> Result<(), SourceError> {
        let Some(replay) = self.rate_limiter.replay_mut() else {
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
