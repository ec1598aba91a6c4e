//! The ways to end a phase.
//!
//! - `close`: send no more requests.
//! - `end_schedule`: schedule no more arrivals. An open loop then calls `close` when its backlog is empty.
//! - `end`: drop the backlog, then `close`.
//! - `on_duration_elapsed`: send overdue arrivals, `end` at the planned time, and close watches.
//! - `stop`: `end` early, close watches, and disable retries.
//! - `interrupt`: `stop` at the user's request, with a shorter drain period.
//! - `abort`: `stop`, and cancel the in-flight requests.
//! - `fail`: `end` because the source failed, and `stop` all shards.

use std::time::{Duration, Instant};

use super::{ClientState, Phase, termination_state::Cutoff};
use crate::{
    net::in_flight_request::ExchangeEnd,
    phase_result::Concurrency,
    request::SourceError,
    shard::{client_timers::DRAIN_TIMER, drain_period::DrainPeriod},
};

/// Time limit, at the end of a phase, for fetching the remaining arrival times that were scheduled before the end.
const FINAL_SCHEDULE_TIMEOUT: Duration = Duration::from_secs(1);

impl Phase {
    pub(super) fn close_if_exhausted(&mut self) {
        if self.is_closed() {
            return;
        }
        let is_out_of_requests = self.feed.is_exhausted();
        if self.rate_limiter.is_exhausted() {
            self.close();
        } else if is_out_of_requests {
            self.rate_limiter.on_source_exhausted();
            self.close();
        }
        if is_out_of_requests {
            self.update_drain(DrainPeriod::start_early);
        }
    }

    fn close(&mut self) {
        self.recorder.counters.in_flight_at_end += u64::from(self.clients.busy());
        let progress = self.progress();
        self.lifecycle.closed = Some(progress);
        let in_flight = self
            .clients
            .iter()
            .filter(|client| matches!(client.state, ClientState::Sent(_) | ClientState::Queued));
        let oldest_ns = in_flight
            .filter_map(|client| Some(client.request.as_ref()?.scheduled_ns))
            .min();
        self.totals.gaps.on_sending_ended(progress.at_ns, oldest_ns);
        self.update_drain(DrainPeriod::start);
        self.end_remaining_watches();
        self.signals.pacer.notify_one();
        self.signals.runner.notify_one();
    }

    /// Starts or shortens the drain period.
    fn update_drain(&mut self, change: impl FnOnce(&mut DrainPeriod, Instant)) {
        change(&mut self.lifecycle.drain, Instant::now());
        self.set_timer(DRAIN_TIMER, self.lifecycle.drain.end());
    }

    pub(in crate::shard) fn on_duration_elapsed(&mut self) {
        self.release_overdue();
        self.lifecycle.cut_off(Cutoff::DurationElapsed);
        self.end();
        // A timer that expires now closes the watch.
        for (client_id, client) in (0..).zip(self.clients.iter()) {
            if client.state.is_watching() {
                self.timers.set(client_id, Some(Instant::now()));
            }
        }
        // A watch may have been reopened after the drain period of an exhausted source.
        self.set_timer(DRAIN_TIMER, self.lifecycle.drain.end());
    }

    pub(in crate::shard) fn end_schedule(&mut self) {
        let now_ns = self.clock.to_ns(Instant::now());
        self.rate_limiter.end_schedule(now_ns);
        self.release();
    }

    fn end(&mut self) {
        if self.is_closed() {
            return;
        }
        let now_ns = self.clock.to_ns(Instant::now());
        self.totals.has_uncounted_drops =
            !self.for_remaining_arrivals(|phase| phase.rate_limiter.drop_backlog(now_ns));
        self.rate_limiter.end(now_ns);
        self.close();
    }

    /// After a pause of the load generator, idle clients still send the requests that became due meanwhile.
    pub(in crate::shard) fn release_overdue(&mut self) {
        self.for_remaining_arrivals(Self::release);
    }

    /// Arrival times are fetched from the source in batches. Calls `handle`, and again for each further batch that
    /// the rate limiter needs. Returns false if it gives up because of the time limit or a source error.
    fn for_remaining_arrivals(&mut self, handle: impl Fn(&mut Self)) -> bool {
        let started = Instant::now();
        handle(self);
        while self.rate_limiter.needs_replay_times() {
            if let Err(error) = self.reschedule() {
                // `fail` would call this function again. The phase is already ending.
                self.lifecycle.failure.get_or_insert(error);
                return false;
            }
            if self.rate_limiter.needs_replay_times() {
                // The next arrival depends on a response.
                break;
            }
            handle(self);
            if self.rate_limiter.needs_replay_times() && started.elapsed() >= FINAL_SCHEDULE_TIMEOUT
            {
                return false;
            }
        }
        true
    }

    pub(in crate::shard) fn fail(&mut self, error: SourceError) {
        self.lifecycle.failure.get_or_insert(error);
        self.end();
        self.update_drain(DrainPeriod::start_early);
        self.lifecycle.stop_all.stop();
    }

    pub(in crate::shard) fn stop(&mut self) {
        self.lifecycle.cut_off(Cutoff::Stopped);
        self.end();
        self.update_drain(DrainPeriod::start_early);
        (0..self.clients.len() as u32).for_each(|client_id| self.end_wait(client_id));
    }

    pub(in crate::shard) fn interrupt(&mut self) {
        self.stop();
        self.update_drain(DrainPeriod::interrupt);
    }

    pub(in crate::shard) fn abort(&mut self) {
        self.stop();
        (0..self.clients.len() as u32)
            .for_each(|client_id| self.cancel_request(client_id, ExchangeEnd::Aborted));
    }

    /// Closes the connections that were added during the phase, and returns the concurrency that the phase needed.
    pub(in crate::shard) fn release_connections(&self) -> Concurrency {
        self.clients.release_connections()
    }

    /// Abandons the requests that are still in flight at the end of the drain period.
    pub(super) fn abandon_in_flight(&mut self, now: Instant) {
        let holds_watches = self.lifecycle.drain.holds_watches(now);
        for client_id in 0..self.clients.len() as u32 {
            let state = self.clients.get(client_id).map(|client| &client.state);
            if !(holds_watches && state.is_some_and(ClientState::is_watching)) {
                self.end_wait(client_id);
                self.cancel_request(client_id, ExchangeEnd::Abandoned);
            }
        }
    }
}
