//! The clients of a shard in one phase: small state machines, driven by the events of their connections.
//!
//! When a response arrives, it is recorded, the next arrival is claimed and its request is sent, all in one call chain
//! from [`Phase::on_completion`] to [`Phase::send_on_stream`]. Nothing in this module waits; the tasks in
//! [`super::event_loop`] do that.
//!
//! ```text
//! claim → start → send → send_on_stream → (server) → on_completion → finish → send_next → claim
//!                  ▲                                     │
//!                  └───── resend, next page, retry ──────┘
//! ```
//!
//! After a step of a workflow, `finish` sends the next step instead of claiming an arrival; see [`workflow`].
//! After a watch that is held for the whole phase, it reopens the watch; see [`reflector`].
//!
//! An *arrival* is the scheduled send of one request. The [`Feed`] holds the requests that were prefetched from the source.
//! An *exchange* is one HTTP request with its response; a request with pages or retries has several.

mod arrival_dispatch;
mod client_growth;
mod clients;
mod connection_rotation;
mod credentials;
mod idle_sleep;
mod record_outcome;
mod reflector;
mod request_state;
mod request_waits;
mod settings;
mod source_polling;
mod termination;
mod termination_state;
mod timers;
mod workflow;

use std::{
    cell::RefCell,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    time::Instant,
};

use tokio::sync::Notify;

use self::{
    arrival_dispatch::{ClaimedArrival, PacerState},
    clients::{Client, ClientPool, ClientState},
    credentials::Credentials,
    record_outcome::Totals,
    reflector::Reflector,
    request_state::{ActiveRequest, next_page_path, retry_delay},
    settings::PhaseSettings,
    termination_state::Lifecycle,
};
use super::{
    client_timers::ClientTimers,
    drain_period::DrainPeriod,
    event_loop::Assignment,
    request_prefetch::Feed,
    request_templates::{Templates, base_headers},
    thread_cpu_time::ThreadTime,
};
use crate::{
    config::Protocol,
    measure::{
        recorder::{RawMode, Recorder},
        watch_latency::LastWrites,
    },
    net::{
        connection::Connection,
        connection_pool::ConnectionPool,
        in_flight_request::{Clients, Completion, Event, Exchange, ExchangeEnd, Wait},
    },
    rate_limiter::{clock::PhaseClock, limiter::RateLimiter},
    request::{Creation, ExchangeKind, SourceError},
};

/// Maximum number of resends of a request that the server has not processed.
const MAX_RESENDS: u32 = 16;

/// The requests that a phase sends, and their schedule.
pub(super) struct Workload {
    pub(super) feed: Feed,
    pub(super) templates: Templates,
    pub(super) rate_limiter: RateLimiter,
}

/// A snapshot of the progress of a phase.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub(super) at_ns: u64,
    /// Number of finished requests.
    pub(super) finished: u64,
    pub(super) thread: ThreadTime,
}

/// Wakes the tasks of [`super::event_loop`] early.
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
    settings: PhaseSettings,
    pub(super) rate_limiter: RateLimiter,
    pub(super) feed: Feed,
    pub(super) templates: Templates,
    pacer: PacerState,
    clients: ClientPool,
    pub(super) timers: ClientTimers,
    pub(super) signals: Rc<Signals>,
    pub(super) recorder: Box<Recorder>,
    pub(super) totals: Totals,
    lifecycle: Lifecycle,
    last_writes: LastWrites,
    /// A reused buffer for the values that were captured from a response.
    captured: Vec<u8>,
    credentials: Credentials,
}

impl Clients for RefCell<Phase> {
    fn on_event(&self, event: Event) {
        with_phase(self, |phase| match event {
            Event::WatchStarted(client) => phase.hold_watch(client),
            Event::Completed(completion) => phase.on_completion(completion),
        });
    }

    fn on_stream_available(&self, client: u32) {
        with_phase(self, |phase| phase.send_on_stream(client, Instant::now()));
    }
}

/// Runs `action` on the phase. A panic ends the phase, which would otherwise wait forever for the client that panicked.
pub(super) fn with_phase<T: Default>(
    phase: &RefCell<Phase>,
    action: impl FnOnce(&mut Phase) -> T,
) -> T {
    catch_unwind(AssertUnwindSafe(|| action(&mut phase.borrow_mut()))).unwrap_or_else(|_| {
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
        mut workload: Workload,
        pool: &ConnectionPool,
        connections: Vec<Rc<Connection>>,
    ) -> Self {
        let Assignment {
            phase_config,
            config,
            ..
        } = assignment;
        let recorder = Recorder::new(workload.templates.keys.len(), RawMode::from_config(config));
        let credentials = Credentials::new(pool, base_headers(config), start);
        credentials.prepare(&mut workload.templates);
        let rotates = workload.rate_limiter.has_schedule() && config.protocol == Protocol::Http2;
        let clients = ClientPool::new(assignment, connections, pool.connections(), rotates);
        clients.replace_outdated_connections();
        let drain = DrainPeriod::new(config.drain, phase_config, start);
        Self {
            clock: PhaseClock::new(start),
            settings: PhaseSettings::new(phase_config, config, &workload.templates),
            rate_limiter: workload.rate_limiter,
            feed: workload.feed,
            templates: workload.templates,
            pacer: PacerState::default(),
            timers: ClientTimers::new(clients.len()),
            clients,
            signals: Rc::default(),
            recorder: Box::new(recorder),
            totals: Totals::new(phase_config),
            lifecycle: Lifecycle::new(drain, assignment.stop_all.clone()),
            last_writes: assignment.last_writes.clone(),
            captured: Vec::new(),
            credentials,
        }
    }

    /// True if no more requests will be sent.
    pub(super) fn is_closed(&self) -> bool {
        self.lifecycle.closed.is_some()
    }

    /// True if no more requests will be sent, and all requests have finished.
    pub(super) fn is_done(&self) -> bool {
        self.lifecycle.has_panicked || (self.is_closed() && self.clients.busy() == 0)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.lifecycle.is_stopped()
    }

    /// Number of clients that are handling a request.
    pub(super) fn busy_clients(&self) -> u32 {
        self.clients.busy()
    }

    /// Number of arrivals that wait for a client.
    pub(super) fn backlog(&self) -> u64 {
        let now_ns = self.clock.to_ns(Instant::now());
        self.rate_limiter
            .backlog(now_ns, self.clients.idle_count() as u64)
    }

    /// The progress when the last request was handed to a client.
    pub(super) fn progress_at_close(&self) -> Option<Progress> {
        self.lifecycle.closed
    }

    pub(super) fn progress(&self) -> Progress {
        Progress {
            at_ns: self.clock.to_ns(Instant::now()),
            finished: self.totals.finished,
            thread: ThreadTime::now(),
        }
    }

    pub(super) fn take_failure(&mut self) -> Option<SourceError> {
        self.lifecycle.failure.take()
    }

    /// Assigns a request to an idle client. The delay up to this point is the send lag, which excludes any wait for a
    /// stream or a connection.
    fn start(&mut self, client_id: u32, claimed: ClaimedArrival) {
        let ClaimedArrival {
            fetched,
            arrival,
            claimed_at,
        } = claimed;
        self.record_start(&arrival, claimed_at);
        // Always found, because the template indices of batches are validated.
        if let Some((template, series)) = self.templates.get(fetched.template) {
            let (template, deadline) = (Rc::clone(template), self.settings.deadline);
            let mut request =
                ActiveRequest::new(fetched, template, series, deadline, arrival.scheduled_ns);
            if let Some(record) = request.template.workflow {
                request.iteration =
                    Some(self.start_iteration(record, arrival.scheduled_ns, claimed_at));
            } else if request.is_whole_phase_watch() && !self.feed.owns_arrivals() {
                // Generators that provide their own arrival times also reopen their own watches.
                request.reflector = Some(Box::new(Reflector::new(&request)));
                self.totals.held_watches.started += 1;
            }
            self.clients.rotate(client_id);
            self.clients.assign(client_id, request);
            self.send(client_id, claimed_at);
        }
    }

    /// Sends a client's request, or queues the client for a stream.
    fn send(&mut self, client_id: u32, now: Instant) {
        if self.credentials.is_renewing {
            return self.await_credentials(client_id, now);
        }
        let client = self.clients.get(client_id);
        if client.is_some_and(|client| client.connection.is_available()) {
            return self.send_on_stream(client_id, now);
        }
        self.transition(client_id, ClientState::Queued);
        // This may move the client to another connection, so the availability is checked again.
        self.clients.overflow(client_id);
        let Some(client) = self.clients.get_mut(client_id) else {
            return;
        };
        let connection = &client.connection;
        if connection.is_available() {
            return self.send_on_stream(client_id, now);
        }
        // An HTTP/1.1 socket has no stream limit. It is only finishing its previous exchange, which does not count as a wait.
        let wait = match connection.has_socket() {
            true => connection.max_streams().map(|_| Wait::Stream),
            false => Some(Wait::Connection),
        };
        if let Some(request) = &mut client.request {
            request.wait = wait.map(|wait| (wait, now));
        }
        connection.enqueue(client_id);
        self.start_deadline(client_id, now);
    }

    /// Sends a client's request on a connection that has an available stream.
    fn send_on_stream(&mut self, client_id: u32, now: Instant) {
        let Some(client) = self.clients.get_mut(client_id) else {
            return;
        };
        let Some(request) = &mut client.request else {
            return;
        };
        let is_first = request.first_sent_at.is_none();
        if is_first && request.is_write() {
            let (template, path) = (request.fetched.template, request.api_path());
            self.feed.on_creation(template, path, Creation::Pending);
        }
        let path = request.fetched.overrides.path.clone();
        let mut exchange = Exchange::new(client_id, &request.template, path, now);
        exchange.tracked_watch.clone_from(&request.tracked_watch);
        let Some(stream) = client.connection.send(exchange, &request.fetched.overrides) else {
            return client.connection.enqueue(client_id);
        };
        let (series, scheduled_ns) = (request.series, request.scheduled_ns);
        let trigger = request.trigger();
        request.end_wait(now);
        request.first_sent_at.get_or_insert(now);
        self.transition(client_id, ClientState::Sent(stream));
        self.totals.sends += 1;
        if is_first {
            self.record_sent(series, scheduled_ns, trigger, now);
        }
        self.start_deadline(client_id, now);
    }

    /// Handles a completed exchange. Resends the request if the server did not process it or requested a retry;
    /// otherwise records it.
    fn on_completion(&mut self, mut completion: Completion) {
        let client_id = completion.client;
        let had_expired_credentials = completion.status == 401 && self.on_unauthorized(client_id);
        let Some(client) = self.clients.get_mut(client_id) else {
            return;
        };
        let Some(request) = &mut client.request else {
            return;
        };
        if matches!(completion.end, ExchangeEnd::ConnectionLost(_)) {
            // A queued request fails this way after an outage, which does not count as a stream wait.
            request.wait.take_if(|(wait, _)| *wait == Wait::Stream);
        }
        if let Some(reflector) = &mut request.reflector {
            reflector.on_exchange_ended(&completion);
        }
        // Count a held watch that the server ended early and without an error.
        if matches!(client.state, ClientState::Holding(_)) {
            let is_error_event = matches!(completion.end, ExchangeEnd::ErrorEvent(_));
            let reflector = request.reflector.as_ref();
            if reflector.is_some_and(|reflector| reflector.tolerates(&completion.end)) {
                completion.end = ExchangeEnd::Complete;
            }
            if matches!(completion.end, ExchangeEnd::Complete)
                && !is_error_event
                && !request.has_reached_watch_timeout()
                && let Some(series) = self.recorder.series.get_mut(request.series)
            {
                series.watches_ended += 1;
            }
        }
        if had_expired_credentials || completion.is_unprocessed() && request.resends < MAX_RESENDS {
            request.resends += 1;
            self.recorder.counters.resent += 1;
            return self.send(client_id, Instant::now());
        }
        let path = request
            .fetched
            .overrides
            .path
            .as_ref()
            .unwrap_or(&request.template.path);
        let next = completion
            .continue_token()
            .and_then(|token| next_page_path(path, &token));
        if next.is_some() {
            // All pages of a list are one request, which ends with the last page.
            request.fetched.overrides.path = next;
            if let Some(series) = self.recorder.series.get_mut(request.series) {
                series.record_bytes(&completion, true);
                series.extra_pages += 1;
            }
            return self.send(client_id, Instant::now());
        }
        // Do not retry if Retry-After is longer than the request's deadline.
        let expect = request.template.expect.as_ref();
        let max_retries = match &request.reflector {
            Some(reflector) if !self.lifecycle.is_cut_off() => {
                self.settings.max_retries.max(reflector.max_retries())
            }
            _ => self.settings.max_retries,
        };
        let delay = retry_delay(&completion)
            .filter(|_| !expect.is_some_and(|expected| expected.contains(completion.status)))
            .filter(|delay| request.deadline.is_none_or(|deadline| *delay <= deadline))
            .filter(|_| request.retries < max_retries && !self.lifecycle.is_stopped());
        let Some(delay) = delay else {
            return self.finish(client_id, completion);
        };
        let since = completion.ended_at;
        self.transition(client_id, ClientState::AwaitingRetry { since, completion });
        self.set_timer(client_id, Instant::now().checked_add(delay));
    }

    /// Records the result of a request, then sends the next one.
    fn finish(&mut self, client_id: u32, completion: Completion) {
        let Some(mut request) = self.clients.take_request(client_id) else {
            return;
        };
        request.end_wait(completion.ended_at);
        let ended_ns = self.clock.to_ns(completion.ended_at);
        let idle_since_ns = match request.template.kind {
            // The latency of a watch ends with its headers, but its client has been busy until now.
            ExchangeKind::Watch { .. } => self.record_watch_end(&request, completion.status),
            ExchangeKind::Request | ExchangeKind::Pages | ExchangeKind::WatchList => ended_ns,
        };
        self.clients.set_idle_since(client_id, idle_since_ns);
        let was_held = matches!(
            self.transition(client_id, ClientState::Idle),
            ClientState::Holding(_)
        );
        request.record_response_size(&completion);
        self.totals.count_finished(ended_ns);
        let continuation = self.record(&request, &completion, ended_ns);
        if let Some((iteration, continuation)) = request.iteration.zip(continuation) {
            self.close_watch(&request, completion.is_cancelled());
            let step_ns = request.service_ns(&completion).unwrap_or_default();
            return self.continue_iteration(
                client_id,
                iteration,
                continuation,
                &completion,
                step_ns,
            );
        }
        if matches!(request.template.kind, ExchangeKind::Watch { .. }) {
            return self.on_watch_ended(client_id, request, &completion, was_held);
        }
        self.send_next(client_id);
    }

    /// Sends the next ready request, or makes the client idle.
    fn send_next(&mut self, client_id: u32) {
        // This client sends the request immediately, but the send lag counts from when the longest-idle client could
        // have sent it.
        let oldest_idle = self.clients.peek_idle().unwrap_or(client_id);
        if let Some(claimed) = self.claim(oldest_idle) {
            self.start(client_id, claimed);
        } else {
            self.set_timer(client_id, None);
            self.clients.push_idle(client_id);
            if mem::take(&mut self.pacer.needs_client) {
                self.signals.pacer.notify_one();
            }
            self.end_remaining_watches();
            if self.is_done() {
                self.signals.runner.notify_one();
            }
        }
    }

    /// Sets the state of a client and returns the previous one.
    fn transition(&mut self, client_id: u32, state: ClientState) -> ClientState {
        self.clients.set_state(client_id, state).unwrap_or_default()
    }
}
