//! The ways to end a phase.
//!
//! - `close`: send no more requests.
//! - `end`: drop the backlog, then `close`.
//! - `on_duration_elapsed`: `end` at the planned time, and close watches.
//! - `stop`: `end` early, close watches, and disable retries.
//! - `interrupt`: `stop` at the user's request, with a shorter drain period.
//! - `abort`: `stop`, and cancel the in-flight requests.
//! - `fail`: `end` because the source failed, and `stop` all shards.

use std::time::{Duration, Instant};

use super::{Phase, State, lifecycle::Cutoff};
use crate::{net::exchange::End, request::SourceError, shard::drain::Draining};

/// Time limit, at the end of a phase, for fetching the remaining arrival times that were scheduled before the end.
const LONGEST_COUNT: Duration = Duration::from_secs(1);

impl Phase {
    pub(super) fn close_if_exhausted(&mut self) {
        if self.is_over() {
            return;
        }
        let is_out_of_requests = self.feed.is_over();
        if self.dispatch.is_exhausted() {
            self.close();
        } else if is_out_of_requests {
            self.dispatch.end_of_requests();
            self.close();
        }
        if is_out_of_requests {
            self.drain(Draining::cut_short);
        }
    }

    fn close(&mut self) {
        self.recorder.counters.unanswered += u64::from(self.clients.busy());
        self.lifecycle.closed = Some(self.progress());
        self.drain(Draining::begin);
        self.end_last_watches();
        self.signals.pacer.notify_one();
        self.signals.runner.notify_one();
    }

    /// Starts or shortens the drain period.
    fn drain(&mut self, change: impl FnOnce(&mut Draining, Instant)) {
        change(&mut self.lifecycle.draining, Instant::now());
        self.set_alarm(self.clients.len() as u32, self.lifecycle.draining.end());
    }

    pub(in crate::shard) fn time_is_up(&mut self) {
        self.lifecycle.cut_off(Cutoff::TimeUp);
        self.end();
        for (me, client) in (0..).zip(self.clients.iter()) {
            if matches!(client.state, State::Holding(_)) {
                self.alarms.set(me, Some(Instant::now()));
            }
        }
    }

    fn end(&mut self) {
        if self.is_over() {
            return;
        }
        let now = Instant::now();
        let now_ns = self.clock.at_ns(now);
        self.dispatch.drop_due(now_ns);
        // Arrival times are fetched from the source in batches, so fetch the remaining times up to now.
        while self.dispatch.lacks_times() && now.elapsed() < LONGEST_COUNT {
            if self.reschedule().is_err() || self.dispatch.lacks_times() {
                break;
            }
            self.dispatch.drop_due(now_ns);
        }
        self.dispatch.end(now_ns);
        self.close();
    }

    pub(in crate::shard) fn fail(&mut self, error: SourceError) {
        self.lifecycle.failure.get_or_insert(error);
        self.end();
        self.drain(Draining::cut_short);
        self.lifecycle.all_shards.stop();
    }

    pub(in crate::shard) fn stop(&mut self) {
        self.lifecycle.cut_off(Cutoff::Stopped);
        self.end();
        self.drain(Draining::cut_short);
        (0..self.clients.len() as u32).for_each(|me| self.end_wait(me));
    }

    pub(in crate::shard) fn hurry(&mut self) {
        self.stop();
        self.drain(Draining::hurry);
    }

    pub(in crate::shard) fn abort(&mut self) {
        self.stop();
        (0..self.clients.len() as u32).for_each(|me| self.give_up(me, End::Aborted));
    }

    /// Abandons the requests that are still in flight at the end of the drain period.
    pub(super) fn give_up_unanswered(&mut self, now: Instant) {
        let holds_watches = self.lifecycle.draining.holds_watches(now);
        for me in 0..self.clients.len() as u32 {
            let state = self.clients.get(me).map(|client| &client.state);
            if !(holds_watches && matches!(state, Some(State::Holding(_)))) {
                self.end_wait(me);
                self.give_up(me, End::GivenUp);
            }
        }
    }
}
