//! The clients of a shard in one phase: small state machines, driven by the events of their connections.
//!
//! When a response arrives, it is recorded, the next arrival is claimed and its request is sent, all in one call chain
//! from [`Phase::on_completion`] to [`Phase::send_on_stream`]. Nothing in this module waits; the tasks in
//! [`super::run`] do that.
//!
//! ```text
//! claim → start → send → send_on_stream → (server) → on_completion → finish → send_next → claim
//!                  ▲                                     │
//!                  └───── resend, next page, retry ──────┘
//! ```

mod arrivals;
mod clients;
mod doze;
mod end;
mod lifecycle;
mod record;
mod request;
mod settings;
mod streams;
mod waits;

use std::{
    cell::RefCell,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    time::Instant,
};

use tokio::sync::Notify;

use self::{
    arrivals::{Claimed, PacerState},
    clients::{Client, ClientPool, State},
    doze::Patience,
    lifecycle::Lifecycle,
    record::Totals,
    request::{Request, next_page, retry_pause},
    settings::Settings,
};
use super::{
    alarms::Alarms,
    drain::Draining,
    feed::Feed,
    park::{self, Traffic},
    run::Assignment,
    templates::Templates,
    thread_time::ThreadTime,
};
use crate::{
    measure::recorder::{KeptExchanges, Recorder},
    net::{
        connection::Connection,
        exchange::{Clients, Completion, End, Event, Exchange},
    },
    pace::{clock::PhaseClock, dispatch::Dispatch},
    request::{ExchangeKind, SourceError},
};

/// Maximum number of resends of a request that the server reported as unprocessed.
const MAX_RESENDS: u32 = 16;

/// The requests that a phase sends, and their schedule.
pub(super) struct Work {
    pub(super) feed: Feed,
    pub(super) templates: Templates,
    pub(super) dispatch: Dispatch,
}

/// A snapshot of the progress of a phase.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub(super) at_ns: u64,
    /// Number of finished requests.
    pub(super) answered: u64,
    pub(super) thread: ThreadTime,
}

/// Wakes the tasks of [`super::run`] early.
#[derive(Debug, Default)]
pub(super) struct Signals {
    /// There is an arrival to release, or there are requests to fetch.
    pub(super) pacer: Notify,
    /// The phase is over, or a new client timer is earlier than all others.
    pub(super) runner: Notify,
}

/// State of a phase on one shard.
pub(super) struct Phase {
    clock: PhaseClock,
    settings: Settings,
    pub(super) dispatch: Dispatch,
    pub(super) feed: Feed,
    pub(super) templates: Templates,
    pacer: PacerState,
    clients: ClientPool,
    pub(super) alarms: Alarms,
    pub(super) signals: Rc<Signals>,
    pub(super) recorder: Box<Recorder>,
    pub(super) totals: Totals,
    lifecycle: Lifecycle,
    /// True if the server has responded with 401 since the credentials were last renewed or polled.
    pub(super) is_refused: bool,
}

impl Clients for RefCell<Phase> {
    fn hear(&self, event: Event) {
        call(self, |phase| match event {
            Event::WatchBegan(client) => phase.hold(client),
            Event::Completed(answer) => phase.completed(answer),
        });
    }

    fn take_turn(&self, client: u32) {
        call(self, |phase| phase.send_on_stream(client, Instant::now()));
    }
}

/// Runs `action` on the phase. A panic ends the phase, which would otherwise wait forever for the client that panicked.
pub(super) fn call<T: Default>(phase: &RefCell<Phase>, work: impl FnOnce(&mut Phase) -> T) -> T {
    catch_unwind(AssertUnwindSafe(|| work(&mut phase.borrow_mut()))).unwrap_or_else(|_| {
        let mut phase = phase.borrow_mut();
        phase.lifecycle.has_panicked = true;
        phase.fail(SourceError {
            code: "internal".to_owned(),
            message: "a load generator client panicked, which is a bug in kperf-host".to_owned(),
        });
        T::default()
    })
}

impl Phase {
    pub(super) fn new(
        start: Instant,
        assignment: &Assignment,
        work: Work,
        connections: Vec<Rc<Connection>>,
    ) -> Self {
        let Assignment { plan, config, .. } = assignment;
        let recorder = Recorder::new(work.templates.names.len(), KeptExchanges::of(config));
        let clients = ClientPool::new(connections);
        let draining = Draining::new(config.drain, plan, start);
        Self {
            clock: PhaseClock::new(start),
            settings: Settings::new(plan, config),
            dispatch: work.dispatch,
            feed: work.feed,
            templates: work.templates,
            pacer: PacerState::new(start),
            // One timer for each client, and one for the end of the drain period.
            alarms: Alarms::new(clients.len() + 1),
            clients,
            signals: Rc::default(),
            recorder: Box::new(recorder),
            totals: Totals::new(plan),
            lifecycle: Lifecycle::new(draining, assignment.all_shards.clone()),
            is_refused: false,
        }
    }

    /// True if no more requests will be sent.
    pub(super) fn is_over(&self) -> bool {
        self.lifecycle.closed.is_some()
    }

    /// True if no more requests will be sent, and all requests have finished.
    pub(super) fn is_done(&self) -> bool {
        self.lifecycle.has_panicked || (self.is_over() && self.clients.busy() == 0)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.lifecycle.is_stopped()
    }

    /// Number of clients that are handling a request.
    pub(super) fn busy_clients(&self) -> u32 {
        self.clients.busy()
    }

    /// The progress when the last request was handed to a client.
    pub(super) fn progress_at_close(&self) -> Option<Progress> {
        self.lifecycle.closed
    }

    pub(super) fn progress(&self) -> Progress {
        Progress {
            at_ns: self.clock.at_ns(Instant::now()),
            answered: self.totals.answered,
            thread: ThreadTime::now(),
        }
    }

    pub(super) fn take_failure(&mut self) -> Option<SourceError> {
        self.lifecycle.failure.take()
    }

    /// Assigns a request to an idle client. The delay up to this point is the send lag, which excludes any wait for a
    /// stream or a connection.
    fn start(&mut self, me: u32, claimed: Claimed) {
        let Claimed {
            fetched,
            arrival,
            at,
        } = claimed;
        self.record_start(&arrival, at);
        // Always found, because the template indices of batches are validated.
        if let Some((template, series)) = self.templates.get(fetched.template) {
            let (template, deadline) = (Rc::clone(template), self.settings.deadline);
            let request = Request::new(fetched, template, series, deadline, arrival.intended_ns);
            self.clients.assign(me, request);
            self.send(me, at);
        }
    }

    /// Sends a client's request, or queues the client for a stream.
    fn send(&mut self, me: u32, now: Instant) {
        let Some(client) = self.clients.get_mut(me) else {
            return;
        };
        if client.connection.is_free() {
            return self.send_on_stream(me, now);
        }
        // Without an HTTP/2 socket, the request waits for a connection instead.
        if client.connection.max_streams().is_some()
            && let Some(request) = &mut client.request
        {
            request.stream_wait_since = Some(now);
        }
        client.connection.wait(me);
        self.enter(me, State::Queued);
        self.start_deadline(me, now);
    }

    /// Sends a client's request on a connection that has an available stream.
    fn send_on_stream(&mut self, me: u32, now: Instant) {
        let Some(client) = self.clients.get_mut(me) else {
            return;
        };
        let Some(request) = &mut client.request else {
            return;
        };
        let path = request.fetched.overrides.path.clone();
        let exchange = Exchange::new(me, &request.template, path, now);
        let Some(stream) = client.connection.send(exchange, &request.fetched.overrides) else {
            return client.connection.wait(me);
        };
        let (series, intended_ns) = (request.series, request.intended_ns);
        request.end_stream_wait(now);
        let is_first = request.sent.is_none();
        request.sent.get_or_insert(now);
        self.enter(me, State::Sent(stream));
        self.totals.sends += 1;
        if is_first {
            self.note_sent(series, intended_ns, now);
        }
        self.start_deadline(me, now);
    }

    /// Handles a completed exchange. Resends the request if the server did not process it or requested a retry;
    /// otherwise records it.
    fn completed(&mut self, answer: Completion) {
        let me = answer.client;
        let Some(client) = self.clients.get_mut(me) else {
            return;
        };
        let Some(request) = &mut client.request else {
            return;
        };
        if matches!(answer.end, End::Lost(_)) {
            // A queued request fails this way after an outage, which does not count as a stream wait.
            request.stream_wait_since = None;
        }
        if answer.status == 401 && !mem::replace(&mut self.is_refused, true) {
            self.signals.runner.notify_one();
        }
        if matches!(
            (&client.state, &answer.end),
            (State::Holding(_), End::Complete)
        ) && let Some(series) = self.recorder.series.get_mut(request.series)
        {
            series.watches_ended += 1;
        }
        let now = Instant::now();
        if answer.is_unprocessed() && request.resends < MAX_RESENDS {
            request.resends += 1;
            self.recorder.counters.resent += 1;
            return self.send(me, now);
        }
        let path = request.fetched.overrides.path.as_ref();
        let path = path.unwrap_or(&request.template.path);
        let next = answer.next_page().and_then(|token| next_page(path, &token));
        if next.is_some() {
            // All pages of a list are one request, which ends with the last page.
            request.fetched.overrides.path = next;
            if let Some(series) = self.recorder.series.get_mut(request.series) {
                series.receive(&answer, true);
            }
            return self.send(me, now);
        }
        // Do not retry if Retry-After is longer than the request's deadline.
        let pause = retry_pause(&answer)
            .filter(|pause| request.deadline.is_none_or(|longest| *pause <= longest))
            .filter(|_| {
                request.retries < self.settings.max_retries && !self.lifecycle.is_stopped()
            });
        let Some(pause) = pause else {
            return self.finish(me, answer);
        };
        let since = answer.ended;
        self.enter(me, State::Paused { since, answer });
        self.set_alarm(me, now.checked_add(pause));
    }

    /// Records the result of a request, then sends the next one.
    fn finish(&mut self, me: u32, answer: Completion) {
        let Some(mut request) = self.clients.take_request(me) else {
            return;
        };
        request.end_stream_wait(answer.ended);
        let ended_ns = self.clock.at_ns(answer.ended);
        let free_since_ns = match request.template.kind {
            // The latency of a watch ends with its headers, but its client has been busy until now.
            ExchangeKind::Watch { .. } => self.clock.at_ns(Instant::now()),
            ExchangeKind::Request | ExchangeKind::Pages | ExchangeKind::WatchList => ended_ns,
        };
        self.clients.set_free_since(me, free_since_ns);
        let was_held = matches!(self.enter(me, State::Idle), State::Holding(_));
        request.note_size(&answer);
        self.totals.count_finished(ended_ns);
        self.record(&request, &answer, ended_ns);
        let begins_again = match answer.end {
            // A watch from an expired resource version would fail repeatedly.
            End::ErrorEvent(_) => false,
            // There was no connection; the next attempt waits for the next dial.
            End::Lost(_) if request.sent.is_none() => true,
            _ => was_held,
        };
        // Generators that provide their own arrival times also schedule their own watches.
        if begins_again
            && request.is_of_whole_load()
            && !self.is_over()
            && !self.feed.owns_arrivals()
        {
            self.feed.untake(request.fetched);
        }
        self.send_next(me);
    }

    /// Sends the next ready request, or makes the client idle.
    fn send_next(&mut self, me: u32) {
        // This client sends the request immediately, but the send lag counts from when the longest-idle client could
        // have sent it.
        let longest_free = self.clients.peek_idle().unwrap_or(me);
        if let Some(claimed) = self.claim(longest_free) {
            self.start(me, claimed);
        } else {
            self.set_alarm(me, None);
            self.clients.push_idle(me);
            if mem::take(&mut self.pacer.needs_client) {
                self.signals.pacer.notify_one();
            }
            self.end_last_watches();
            if self.is_done() {
                self.signals.runner.notify_one();
            }
        }
    }

    /// Sets the state of a client and returns the previous one.
    fn enter(&mut self, me: u32, state: State) -> State {
        let Some(before) = self.clients.set_state(me, state) else {
            return State::Idle;
        };
        park::set_traffic(Traffic {
            in_flight: self.clients.in_flight(),
            connections_in_use: self.clients.connections_in_use(),
            can_wait: self.all_can_wait(Patience::Short),
        });
        before
    }
}
