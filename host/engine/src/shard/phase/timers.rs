//! Handles client timers: request deadlines, held watches, retry delays and think times.

use std::time::{Duration, Instant};

use super::{ActiveRequest, Client, ClientState, Phase};
use crate::{
    measure::watch_latency::LAST_EVENTS_POLL,
    net::in_flight_request::{Completion, ExchangeEnd, Wait},
    request::SourceError,
};

impl Phase {
    pub(super) fn set_timer(&mut self, client_id: u32, expires_at: Option<Instant>) {
        if self.timers.set(client_id, expires_at) {
            self.signals.runner.notify_one();
        }
    }

    /// Starts the deadline of a request. The deadline first covers the wait for a stream, and restarts when the request
    /// is sent.
    pub(super) fn start_deadline(&mut self, client_id: u32, now: Instant) {
        let client = self.clients.get(client_id);
        let deadline = client.and_then(|client| client.request.as_ref()?.deadline);
        let expires_at = deadline.and_then(|deadline| now.checked_add(deadline));
        self.set_timer(client_id, expires_at);
    }

    /// Holds a watch open after its response headers have arrived.
    pub(super) fn hold_watch(&mut self, client_id: u32) {
        let Some(client) = self.clients.get_mut(client_id) else {
            return;
        };
        let duration = client
            .request
            .as_ref()
            .and_then(ActiveRequest::hold_duration);
        // `transition` returns the previous state. The step through `Idle` moves the stream out of `Sent`.
        if let Some(hold) = duration
            && let ClientState::Sent(stream) = self.transition(client_id, ClientState::Idle)
        {
            self.transition(client_id, ClientState::Holding(stream));
            self.on_watch_opened(client_id);
            if let Some(Client { connection, .. }) = self.clients.get(client_id) {
                // Held watches do not count as in flight.
                self.totals.waits.is_exhausted_by_watches |=
                    connection.in_flight.get() == 0 && connection.is_at_stream_limit();
            }
            let hold = if self.lifecycle.is_cut_off() {
                Duration::ZERO
            } else {
                hold
            };
            self.set_timer(client_id, Instant::now().checked_add(hold));
            self.fail_if_deadlocked();
            // The phase is closed just before its last request is sent, which may be this watch.
            self.lifecycle.has_ended_watches = false;
            self.end_remaining_watches();
        }
    }

    /// Fails the phase if every client holds a watch for the whole phase, while the phase can only end after further
    /// requests.
    pub(super) fn fail_if_deadlocked(&mut self) {
        // The source may have reported its end only after its last request.
        self.close_if_exhausted();
        if !self.settings.ends_by_count
            || self.is_closed()
            || self.clients.in_flight() > 0
            || self.clients.idle_count() > 0
        {
            return;
        }
        if self.is_blocked_by_watches() {
            self.fail(SourceError {
                code: "no-free-client".to_owned(),
                message: format!(
                    "every client ({} on this load generator thread) holds a watch until the load ends, so the other requests \
                     cannot be sent; add clients (--client), or set --duration",
                    self.clients.len()
                ),
            });
        }
    }

    fn is_blocked_by_watches(&self) -> bool {
        self.clients.iter().all(|client| {
            let request = client.request.as_ref();
            client.state.is_watching() && request.is_some_and(ActiveRequest::is_whole_phase_watch)
        })
    }

    /// True if no more requests will be sent, and at most watches remain.
    fn has_finished_requests(&self) -> bool {
        let is_finished = |client: &Client| {
            matches!(client.state, ClientState::Idle) || client.state.is_watching()
        };
        self.is_closed() && self.clients.in_flight() == 0 && self.clients.iter().all(is_finished)
    }

    /// Lets the watches of all shards wait for the events of this shard's last writes.
    pub(in crate::shard) fn publish_last_writes(&mut self, shard: u32) {
        if !self.lifecycle.has_published_writes && self.has_finished_requests() {
            self.lifecycle.has_published_writes = true;
            self.last_writes
                .publish(shard, self.templates.take_recent_writes());
        }
    }

    /// Ends the watches that are held for the whole phase, once there is nothing else to wait for.
    pub(super) fn end_remaining_watches(&mut self) {
        if self.lifecycle.has_ended_watches || !self.is_closed() {
            return;
        }
        let now = Instant::now();
        if self.lifecycle.drain.holds_watches(now) || !self.has_finished_requests() {
            return;
        }
        self.lifecycle.has_ended_watches = true;
        for (client_id, client) in (0..).zip(self.clients.iter()) {
            let request = client.request.as_ref();
            if request.is_some_and(ActiveRequest::is_whole_phase_watch) {
                self.timers.set(client_id, Some(now));
            }
        }
        self.signals.runner.notify_one();
    }

    /// Handles every expired client timer.
    pub(in crate::shard) fn fire_timers(&mut self) {
        let now = Instant::now();
        while let Some(client_id) = self.timers.pop_expired(now) {
            let Some(client) = self.clients.get_mut(client_id) else {
                // The only timer without a client is `DRAIN_TIMER`, the end of the drain period.
                self.abandon_in_flight(now);
                continue;
            };
            match (&client.state, &mut client.request) {
                (ClientState::AwaitingRetry { since, completion }, Some(request)) => {
                    request.excluded_time += now - *since;
                    request.retries += 1;
                    request.had_server_error |= completion.status >= 500;
                    if let Some(series) = self.recorder.series.get_mut(request.series) {
                        series.record_retry(completion.status);
                    }
                    self.send(client_id, now);
                }
                (ClientState::Thinking { sends_step: false }, _) => self.end_wait(client_id),
                (ClientState::Thinking { .. }, Some(request)) => {
                    request.scheduled_ns = self.clock.to_ns(now);
                    self.send(client_id, now);
                }
                (ClientState::Holding(_), _) => self.end_hold(client_id, now),
                (ClientState::AwaitingReopen, _) => self.reopen_watch(client_id, now),
                _ => self.cancel_request(client_id, ExchangeEnd::DeadlineExceeded),
            }
        }
    }

    /// Closes a watch whose hold is over. At the planned end of a phase, the watch first waits for its last events.
    fn end_hold(&mut self, client_id: u32, now: Instant) {
        let client = self.clients.get(client_id);
        let watch = client.and_then(|client| client.request.as_ref()?.tracked_watch.as_ref());
        if self.is_closed()
            && !self.is_stopped()
            && watch.is_some_and(|watch| watch.extend_wait(&self.last_writes))
        {
            self.set_timer(client_id, Some(now + LAST_EVENTS_POLL));
        } else {
            self.end_wait(client_id);
        }
    }

    /// Ends a held watch, a retry delay or a think time early. The watch counts as a success; for a retry delay, the
    /// response that requested the retry is recorded; the step after a think time is not sent.
    pub(super) fn end_wait(&mut self, client_id: u32) {
        match self.transition(client_id, ClientState::Idle) {
            ClientState::Holding(stream) => {
                if let Some(exchange) = stream.cancel() {
                    self.finish(client_id, exchange.close_watch(Instant::now()));
                }
            }
            ClientState::AwaitingRetry { completion, .. } => self.finish(client_id, completion),
            ClientState::Thinking { .. } => self.skip_step(client_id),
            ClientState::AwaitingReopen => self.skip_reopen(client_id),
            // The client was in none of these waits, so its state is restored.
            other => {
                self.transition(client_id, other);
            }
        }
    }

    /// Ends a client's request without a response.
    pub(super) fn cancel_request(&mut self, client_id: u32, reason: ExchangeEnd) {
        let exchange = match self.transition(client_id, ClientState::Idle) {
            ClientState::Idle => return,
            ClientState::Thinking { .. } => return self.skip_step(client_id),
            ClientState::AwaitingReopen => return self.skip_reopen(client_id),
            ClientState::Sent(stream) | ClientState::Holding(stream) => match stream.cancel() {
                // The response has already arrived, and will be recorded.
                None => return,
                exchange => exchange,
            },
            ClientState::Queued | ClientState::AwaitingRetry { .. } => None,
        };
        if let Some(exchange) = exchange {
            return self.finish(client_id, exchange.complete(reason, Instant::now()));
        }
        let Some(client) = self.clients.get(client_id) else {
            return;
        };
        client.connection.dequeue(client_id);
        let request = client.request.as_ref();
        let wait = request.and_then(|request| match request.wait {
            Some((wait, _)) => Some(wait),
            None => request.first_sent_at.is_none().then_some(Wait::Connection),
        });
        let end = match (reason, wait) {
            (ExchangeEnd::DeadlineExceeded, Some(wait)) => ExchangeEnd::WaitTimeout(wait),
            (reason, _) => reason,
        };
        self.finish(client_id, Completion::without_response(client_id, end));
    }
}
