//! Handles client timers: request deadlines, held watches, and retry delays.

use std::time::{Duration, Instant};

use super::{Client, Phase, Request, State};
use crate::{
    net::exchange::{Completion, End},
    request::SourceError,
};

impl Phase {
    pub(super) fn set_alarm(&mut self, me: u32, due: Option<Instant>) {
        if self.alarms.set(me, due) {
            self.signals.runner.notify_one();
        }
    }

    /// Starts the deadline of a request. The deadline first covers the wait for a stream, and restarts when the request
    /// is sent.
    pub(super) fn start_deadline(&mut self, me: u32, now: Instant) {
        let client = self.clients.get(me);
        let deadline = client.and_then(|client| client.request.as_ref()?.deadline);
        let end = deadline.and_then(|deadline| now.checked_add(deadline));
        self.set_alarm(me, end);
    }

    /// Holds a watch open after its response headers have arrived.
    pub(super) fn hold(&mut self, me: u32) {
        let Some(client) = self.clients.get_mut(me) else {
            return;
        };
        let wanted = client.request.as_ref().and_then(Request::hold);
        if let Some(hold) = wanted
            && let State::Sent(stream) = self.enter(me, State::Idle)
        {
            self.enter(me, State::Holding(stream));
            if let Some(Client { connection, .. }) = self.clients.get(me) {
                // Held watches do not count as in flight.
                self.totals.streams.is_exhausted_by_watches |=
                    connection.in_flight.get() == 0 && connection.is_at_stream_limit();
            }
            let hold = if self.lifecycle.is_cut_off() {
                Duration::ZERO
            } else {
                hold
            };
            self.set_alarm(me, Instant::now().checked_add(hold));
            self.check_free_clients();
            // The phase is closed just before its last request is sent, which may be this watch.
            self.lifecycle.has_ended_watches = false;
            self.end_last_watches();
        }
    }

    /// Fails the phase if every client holds a watch for the whole phase, while the phase can only end after further
    /// requests.
    fn check_free_clients(&mut self) {
        // The source may have reported its end only after its last request.
        self.close_if_exhausted();
        if !self.settings.ends_by_count
            || self.is_over()
            || self.clients.in_flight() > 0
            || self.clients.idle_count() > 0
        {
            return;
        }
        let holds = |client: &Client| {
            let request = client.request.as_ref();
            matches!(client.state, State::Holding(_))
                && request.is_some_and(Request::is_of_whole_load)
        };
        if self.clients.iter().all(holds) {
            self.fail(SourceError {
                code: "no-free-client".to_owned(),
                message: format!(
                    "every client of a load generator thread ({} in total) holds a watch until the load ends, so the other requests \
                     cannot be sent; add clients (--client), or set --duration",
                    self.clients.len()
                ),
            });
        }
    }

    /// Ends the watches that are held for the whole phase, once there is nothing else to wait for.
    pub(super) fn end_last_watches(&mut self) {
        let now = Instant::now();
        if self.lifecycle.has_ended_watches
            || !self.is_over()
            || self.clients.in_flight() > 0
            || self.lifecycle.draining.holds_watches(now)
        {
            return;
        }
        let is_waiting = |client: &Client| !matches!(client.state, State::Idle | State::Holding(_));
        if self.clients.iter().any(is_waiting) {
            return;
        }
        self.lifecycle.has_ended_watches = true;
        for (me, client) in (0..).zip(self.clients.iter()) {
            let request = client.request.as_ref();
            if request.is_some_and(Request::is_of_whole_load) {
                self.alarms.set(me, Some(now));
            }
        }
        self.signals.runner.notify_one();
    }

    /// Handles every expired client timer.
    pub(in crate::shard) fn ring(&mut self) {
        let now = Instant::now();
        while let Some(me) = self.alarms.take_due(now) {
            let Some(client) = self.clients.get_mut(me) else {
                self.give_up_unanswered(now);
                continue;
            };
            match (&client.state, &mut client.request) {
                (State::Paused { since, .. }, Some(request)) => {
                    request.paused += now - *since;
                    request.retries += 1;
                    if let Some(series) = self.recorder.series.get_mut(request.series) {
                        series.retries += 1;
                    }
                    self.send(me, now);
                }
                (State::Holding(_), _) => self.end_wait(me),
                _ => self.give_up(me, End::Deadline),
            }
        }
    }

    /// Ends a held watch or a retry delay early. The watch counts as a success; for a retry delay, the response that
    /// requested the retry is recorded.
    pub(super) fn end_wait(&mut self, me: u32) {
        match self.enter(me, State::Idle) {
            State::Holding(stream) => {
                if let Some(exchange) = stream.cancel() {
                    self.finish(me, exchange.close_watch(Instant::now()));
                }
            }
            State::Paused { answer, .. } => self.finish(me, answer),
            other => {
                self.enter(me, other);
            }
        }
    }

    /// Ends a client's request without a response.
    pub(super) fn give_up(&mut self, me: u32, why: End) {
        let exchange = match self.enter(me, State::Idle) {
            State::Idle => return,
            State::Sent(stream) | State::Holding(stream) => match stream.cancel() {
                // The response has already arrived, and will be recorded.
                None => return,
                exchange => exchange,
            },
            State::Queued | State::Paused { .. } => None,
        };
        if let Some(exchange) = exchange {
            return self.finish(me, exchange.complete(why, Instant::now()));
        }
        let Some(client) = self.clients.get(me) else {
            return;
        };
        client.connection.leave(me);
        let request = client.request.as_ref();
        let lacks_stream = request
            .is_none_or(|request| request.sent.is_none() || request.stream_wait_since.is_some());
        let end = match why {
            End::Deadline if lacks_stream => End::NoStream,
            why => why,
        };
        self.finish(me, Completion::without_answer(me, end));
    }
}
