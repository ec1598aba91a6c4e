//! Hands arrivals to free clients, and keeps requests ready for them.

use std::time::{Duration, Instant};

use super::Phase;
use crate::{request::SourceError, shard::feed::MAX_PREFETCH};

/// Pause before a source without requests is asked again, if there is no outcome in the meantime.
const ASK_AGAIN: Duration = Duration::from_millis(1);

impl Phase {
    /// Assigns due arrivals to free clients.
    pub(in crate::shard) fn release(&mut self) {
        while let Some(&me) = self.idle.front()
            && let Some(claimed) = self.claim(me)
        {
            self.idle.pop_front();
            self.start(me, claimed);
        }
    }

    /// Sends the requests that are due and prefetches more. Must be called again at the returned time, or when signalled.
    pub(in crate::shard) fn release_and_refill(&mut self) -> Option<Instant> {
        self.release();
        if let Err(error) = self.tell_source() {
            self.fail(error);
        }
        let now = Instant::now();
        self.needs_client = self.idle.is_empty();
        let next_ns = self.dispatch.next_release_ns();
        let next = next_ns
            .filter(|_| !self.needs_client)
            .filter(|_| !self.feed.is_empty())
            .map(|ns| self.clock.moment(ns));
        if self.feed.is_dry() {
            let again = self.asked + ASK_AGAIN;
            if now < again {
                return Some(next.map_or(again, |next| next.min(again)));
            }
        } else {
            let replay = self.dispatch.replay_mut();
            let fetch_by = replay.and_then(|replay| self.feed.fetch_by_ns(replay));
            let fetch_by = fetch_by
                .filter(|_| !self.needs_client)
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

    /// Passes outcomes to the source once there are many, or when its next arrival time may depend on them.
    fn tell_source(&mut self) -> Result<(), SourceError> {
        if !self.dispatch.lacks_times() {
            return self.feed.send_outcomes_if_many();
        }
        self.feed.send_outcomes()?;
        self.reschedule()?;
        self.close_if_exhausted();
        Ok(())
    }

    pub(super) fn is_feed_low(&self) -> bool {
        self.feed.is_below(self.clients.len().min(MAX_PREFETCH))
    }

    /// Asks the source for more requests, and for more arrival times if it provides them.
    pub(super) fn refill(&mut self) {
        let was_empty = self.feed.is_empty();
        self.asked = Instant::now();
        let result = self.feed.refill();
        if was_empty && !self.feed.is_empty() {
            self.fed_since_ns = self.clock.at_ns(Instant::now());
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
                // A source that reacts to outcomes may set the next time after one that is still to come.
                let is_waiting = self.busy > 0 || replay.len() > 0 || self.feed.is_empty();
                if !(self.feed.wants_outcomes() && is_waiting) {
                    replay.end();
                }
                break;
            }
        }
        Ok(())
    }
}
