//! The clients of a shard in one phase: small state machines, driven by the events of their connections.
//!
//! When an answer arrives, it is recorded, the next arrival is taken and its request is sent, all in one call, from
//! [`Phase::completed`] to [`Phase::send_on_stream`]. Nothing here waits; that is done by the tasks in [`super::run`].

mod arrivals;
mod doze;
mod end;
mod streams;
mod waits;

use std::{
    cell::RefCell,
    collections::VecDeque,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::uri::PathAndQuery;
use tokio::sync::Notify;

use self::{doze::Patience, streams::StreamRecorder};
use super::{
    alarms::Alarms,
    drain::Draining,
    feed::{Feed, FetchedRequest, Outcome},
    park::{self, Traffic},
    run::Assignment,
    templates::Templates,
    thread_time::ThreadTime,
};
use crate::{
    measure::{
        recorder::{KeptExchanges, Recorder},
        self_check::limit,
    },
    net::{
        connection::{Connection, OpenStream},
        exchange::{Clients, Completion, End, Event, Exchange},
        prepared::Prepared,
    },
    pace::{
        clock::{PhaseClock, as_ns},
        dispatch::{Arrival, Dispatch},
    },
    plan::Protocol,
    request::{ExchangeKind, SourceError},
    stop::Stop,
};

/// How often a request may be sent again after the server reported that it had not processed it.
const MAX_RESENDS: u32 = 16;
/// A call of the source that takes no longer does not make a request late.
const QUICK_CALL: Duration = Duration::from_millis(1);
/// Watches that are to be held this long are held as long as the load goes on.
const WHOLE_LOAD: Duration = Duration::from_secs(24 * 3600);

/// What a phase sends, and when.
pub(super) struct Work {
    pub(super) feed: Feed,
    pub(super) templates: Templates,
    pub(super) dispatch: Dispatch,
}

/// A client, which sends one request at a time.
struct Client {
    connection: Rc<Connection>,
    request: Option<Request>,
    state: State,
    /// When the client's last request ended.
    free_since_ns: u64,
}

/// A request that is being handled, with all its attempts.
struct Request {
    fetched: FetchedRequest,
    template: Rc<Prepared>,
    series: usize,
    deadline: Option<Duration>,
    intended_ns: u64,
    /// When the request was first sent. The service time includes all retries.
    sent: Option<Instant>,
    /// Time since the first send that is not service time: pauses for Retry-After, and waits for a stream.
    paused: Duration,
    /// Set while the request waits because all streams of its connection are in use.
    stream_wait_since: Option<Instant>,
    /// Total length of those waits.
    stream_wait_ns: u64,
    patience: Patience,
    resends: u32,
    retries: u32,
}

impl Request {
    /// How long a watch is to be held open.
    fn hold(&self) -> Option<Duration> {
        let ExchangeKind::Watch { hold } = self.template.kind else {
            return None;
        };
        Some(self.fetched.hold.unwrap_or(hold))
    }

    /// True for a watch that is held as long as the load goes on.
    fn is_of_whole_load(&self) -> bool {
        self.hold().is_some_and(|hold| hold >= WHOLE_LOAD)
    }
}

/// What a client is waiting for.
#[derive(Default)]
enum State {
    /// Free, and waiting for an arrival.
    #[default]
    Idle,
    /// Waiting for a stream on its connection.
    Queued,
    /// Waiting for the answer.
    Sent(OpenStream),
    /// Holding a watch open until its time is over.
    Holding(OpenStream),
    /// Waiting to retry, after the pause that the server asked for. If the phase ends first, `answer` is recorded.
    Paused { since: Instant, answer: Completion },
}

/// An arrival, with the request to send for it.
struct Claimed {
    fetched: FetchedRequest,
    arrival: Arrival,
    at: Instant,
}

/// A snapshot of the progress of a phase.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub(super) at_ns: u64,
    /// Number of finished requests.
    pub(super) answered: u64,
    pub(super) thread: ThreadTime,
}

/// Wakes the tasks of [`super::run`] before their time is up.
#[derive(Debug, Default)]
pub(super) struct Signals {
    /// There is an arrival to release, or there are requests to fetch.
    pub(super) pacer: Notify,
    /// The phase is over, or a new alarm is earlier than all others.
    pub(super) runner: Notify,
}

/// State of a phase on one shard.
pub(super) struct Phase {
    clock: PhaseClock,
    deadline: Option<Duration>,
    draining: Draining,
    max_retries: u32,
    /// Requests that are sent later after their intended time than this count as late.
    late_after_ns: u64,
    /// Half of the planned duration; none once that time has passed.
    half_ns: Option<u64>,
    pub(super) dispatch: Dispatch,
    pub(super) feed: Feed,
    pub(super) templates: Templates,
    pub(super) recorder: Box<Recorder>,
    clients: Vec<Client>,
    /// Free clients, starting with the one that has been free for the longest time.
    idle: VecDeque<u32>,
    /// Number of clients that are handling a request.
    pub(super) busy: u32,
    /// Number of clients that are waiting for an answer.
    in_flight: u32,
    /// Number of connections on which a client is waiting for an answer.
    connections_in_use: u32,
    /// Number of requests being handled, for each [`Patience`].
    by_patience: [u32; 3],
    /// True if the settings allow reading answers long after they arrive. Never with HTTP/1.1: a request fails on a socket that
    /// the server has closed in the meantime.
    may_read_late: bool,
    /// Number of requests that were handed to connections, with each attempt and page.
    pub(super) sends: u64,
    pub(super) alarms: Alarms,
    pub(super) signals: Rc<Signals>,
    /// True if an arrival is due and waits for a free client.
    needs_client: bool,
    /// When the source was last asked for requests.
    asked: Instant,
    /// Since when requests have been ready. Arrivals that were due earlier had to wait for the source.
    fed_since_ns: u64,
    pub(super) is_stopped: bool,
    is_time_up: bool,
    /// True if the server has answered 401 since the credentials were last renewed or checked.
    pub(super) is_refused: bool,
    has_panicked: bool,
    /// True if only the number of requests ends the phase.
    ends_by_count: bool,
    /// True if the watches that were held as long as the load went on have been told to end.
    has_ended_watches: bool,
    failure: Option<SourceError>,
    /// Ends the phase on all shards if this shard fails, because the other shards alone would send a smaller load than was
    /// asked for.
    all_shards: Stop,
    /// The progress when the last request was handed to a client.
    pub(super) closed: Option<Progress>,
    answered: u64,
    pub(super) last_answer_ns: u64,
    /// Longest time that an arrival waited for a free client.
    pub(super) longest_wait_ns: u64,
    pub(super) streams: StreamRecorder,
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

/// Calls a method of the phase. A panic ends the phase; otherwise it would wait forever for the client that caused the panic.
pub(super) fn call<T: Default>(phase: &RefCell<Phase>, work: impl FnOnce(&mut Phase) -> T) -> T {
    catch_unwind(AssertUnwindSafe(|| work(&mut phase.borrow_mut()))).unwrap_or_else(|_| {
        let mut phase = phase.borrow_mut();
        phase.has_panicked = true;
        phase.fail(SourceError {
            code: "internal".to_owned(),
            message: "a client ended in a panic, which is a fault of kperf-host".to_owned(),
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
        let clients = connections.into_iter().map(|connection| Client {
            connection,
            request: None,
            state: State::Idle,
            free_since_ns: 0,
        });
        let clients: Vec<Client> = clients.collect();
        Self {
            clock: PhaseClock::new(start),
            deadline: config.deadline,
            draining: Draining::new(config.drain, plan, start),
            max_retries: plan.max_retries,
            late_after_ns: as_ns(config.tick.max(limit::LATE)),
            half_ns: plan.duration.map(|duration| as_ns(duration) / 2),
            dispatch: work.dispatch,
            feed: work.feed,
            templates: work.templates,
            recorder: Box::new(recorder),
            idle: (0..clients.len() as u32).collect(),
            busy: 0,
            in_flight: 0,
            connections_in_use: 0,
            by_patience: [0; 3],
            may_read_late: !config.usable_pile_up().is_zero() && config.protocol == Protocol::Http2,
            sends: 0,
            // One alarm for each client, and one for the end of the wait for the last answers.
            alarms: Alarms::new(clients.len() + 1),
            clients,
            signals: Rc::default(),
            needs_client: false,
            asked: start,
            fed_since_ns: 0,
            is_stopped: false,
            is_time_up: false,
            is_refused: false,
            has_panicked: false,
            ends_by_count: plan.total.is_some() && plan.duration.is_none(),
            has_ended_watches: false,
            failure: None,
            all_shards: assignment.all_shards.clone(),
            closed: None,
            answered: 0,
            last_answer_ns: 0,
            longest_wait_ns: 0,
            streams: StreamRecorder::default(),
        }
    }

    /// True if no more requests will be sent.
    pub(super) fn is_over(&self) -> bool {
        self.closed.is_some()
    }

    /// True if no more requests will be sent, and all have ended.
    pub(super) fn is_done(&self) -> bool {
        self.has_panicked || (self.is_over() && self.busy == 0)
    }

    pub(super) fn progress(&self) -> Progress {
        Progress {
            at_ns: self.clock.at_ns(Instant::now()),
            answered: self.answered,
            thread: ThreadTime::now(),
        }
    }

    pub(super) fn take_failure(&mut self) -> Option<SourceError> {
        self.failure.take()
    }

    /// Records an answer, or sends the request again if the server did not process it or asked for a retry.
    fn completed(&mut self, answer: Completion) {
        let me = answer.client;
        let Some(client) = self.clients.get_mut(me as usize) else {
            return;
        };
        let Some(request) = &mut client.request else {
            return;
        };
        if matches!(answer.end, End::Lost(_)) {
            // A queued request fails like this after an outage, which is no wait for a stream.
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
            .filter(|_| request.retries < self.max_retries && !self.is_stopped);
        let Some(pause) = pause else {
            return self.finish(me, answer);
        };
        let since = answer.ended;
        self.enter(me, State::Paused { since, answer });
        self.set_alarm(me, now.checked_add(pause));
    }

    /// Sets the state of a client and returns the previous one.
    fn enter(&mut self, me: u32, state: State) -> State {
        let Some(client) = self.clients.get_mut(me as usize) else {
            return State::Idle;
        };
        let is_in_flight = |state: &State| u32::from(matches!(state, State::Sent(_)));
        let added = is_in_flight(&state);
        let before = mem::replace(&mut client.state, state);
        let removed = is_in_flight(&before);
        self.in_flight = self.in_flight + added - removed;
        let on_connection = &client.connection.in_flight;
        let was_in_use = on_connection.replace(on_connection.get() + added - removed) > 0;
        self.connections_in_use += u32::from(on_connection.get() > 0);
        self.connections_in_use -= u32::from(was_in_use);
        park::set_traffic(Traffic {
            in_flight: self.in_flight,
            connections_in_use: self.connections_in_use,
            can_wait: self.all_can_wait(Patience::Short),
        });
        before
    }

    /// Records the result of a request, then sends the next one.
    fn finish(&mut self, me: u32, answer: Completion) {
        let Some(client) = self.clients.get_mut(me as usize) else {
            return;
        };
        let Some(mut request) = client.request.take() else {
            return;
        };
        request.end_stream_wait(answer.ended);
        let ended_ns = self.clock.at_ns(answer.ended);
        client.free_since_ns = match request.template.kind {
            // The measured times of a watch end with its headers, but its client has been busy until now.
            ExchangeKind::Watch { .. } => self.clock.at_ns(Instant::now()),
            ExchangeKind::Request | ExchangeKind::Pages | ExchangeKind::WatchList => ended_ns,
        };
        self.busy -= 1;
        self.by_patience[request.patience as usize] -= 1;
        let was_held = matches!(self.enter(me, State::Idle), State::Holding(_));
        request.note_size(&answer);
        self.answered += 1;
        self.last_answer_ns = self.last_answer_ns.max(ended_ns);
        self.record(&request, &answer, ended_ns);
        let begins_again = match answer.end {
            // A version that the server has forgotten would fail again and again.
            End::ErrorEvent(_) => false,
            // There was no connection; the next attempt waits for the next dial.
            End::Lost(_) if request.sent.is_none() => true,
            _ => was_held,
        };
        // Generators with arrival times of their own plan their watches themselves.
        if begins_again
            && request.is_of_whole_load()
            && !self.is_over()
            && !self.feed.owns_arrivals()
        {
            self.feed.untake(request.fetched);
        }
        self.send_next(me);
    }

    /// Sends the next request that is due, or makes the client idle.
    fn send_next(&mut self, me: u32) {
        // This client sends the request at once, but the lag counts from when the client that has been free for the longest time
        // could have sent it.
        let longest_free = self.idle.front().copied().unwrap_or(me);
        if let Some(claimed) = self.claim(longest_free) {
            self.start(me, claimed);
        } else {
            self.set_alarm(me, None);
            self.idle.push_back(me);
            if mem::take(&mut self.needs_client) {
                self.signals.pacer.notify_one();
            }
            self.end_last_watches();
            if self.is_done() {
                self.signals.runner.notify_one();
            }
        }
    }

    fn record(&mut self, request: &Request, answer: &Completion, ended_ns: u64) {
        if request.sent.is_none() {
            // A request that got no connection or no stream in time still counts as sent.
            self.note_sent(request.series, request.intended_ns, answer.ended);
        }
        let sent = request.sent.unwrap_or(answer.ended);
        let service = answer.ended.saturating_duration_since(sent);
        let service_ns = as_ns(service.saturating_sub(request.paused));
        let mut service_ns = request.sent.is_some().then_some(service_ns);
        let mut response_ns = ended_ns.saturating_sub(request.intended_ns);
        if answer.has_reached_deadline() {
            let deadline_ns = request.deadline.map_or(0, as_ns);
            if !matches!(answer.end, End::NoStream) {
                service_ns = service_ns.map(|ns| ns.max(deadline_ns));
            }
            response_ns = response_ns.max(deadline_ns);
        }
        if let Some(service_ns) = service_ns.filter(|_| answer.status != 0) {
            park::note_answer(service_ns);
        }
        let (series, intended_ns) = (request.series, request.intended_ns);
        let (recorder, streams) = (&mut self.recorder, &mut self.streams);
        streams.max_service_ns = streams.max_service_ns.max(service_ns.unwrap_or_default());
        if request.stream_wait_ns > 0
            && let Some(series) = recorder.series.get_mut(series)
        {
            series.stream_waits += 1;
            streams.waits.record(request.stream_wait_ns);
        }
        recorder.counters.given_up += u64::from(matches!(answer.end, End::GivenUp));
        let failure = recorder.record(series, intended_ns, response_ns, service_ns, answer);
        if !self.feed.wants_outcomes() {
            return;
        }
        let outcome = Outcome {
            tag: request.fetched.tag,
            template: request.fetched.template,
            status: u32::from(answer.status),
            failure,
            service_ns: service_ns.unwrap_or_default(),
            size: answer.bytes,
        };
        let was_dry = self.feed.is_dry();
        let body = answer.body.as_ref();
        let captured = |arena: &mut Vec<u8>| body.map_or(0, |body| body.write_captured(arena));
        self.feed.note(&outcome, captured);
        if was_dry || self.feed.is_full_of_outcomes() || self.dispatch.lacks_times() {
            self.signals.pacer.notify_one();
        }
    }

    /// Takes an arrival that is due, with a request to send for it. `longest_free` is the client that has been free for the
    /// longest time.
    fn claim(&mut self, longest_free: u32) -> Option<Claimed> {
        if self.is_over() {
            return None;
        }
        let mut at = Instant::now();
        let mut now_ns = self.clock.at_ns(at);
        if !self.dispatch.is_due(now_ns, self.idle.len() as u64) {
            self.close_if_exhausted();
            return None;
        }
        if self.feed.is_empty() && !self.feed.is_over() {
            let had_failed = self.feed.has_failed();
            if !self.feed.is_dry() {
                self.refill();
                // In a closed loop, a request is due as soon as it can be sent, which is after the refill.
                at = Instant::now();
                now_ns = self.clock.at_ns(at);
            }
            // Few requests are kept of a source that reacts to outcomes, so clients that become free together have to ask for more.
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
        let free_since_ns = self.clients.get(longest_free as usize)?.free_since_ns;
        let Some(mut arrival) = self.dispatch.take(now_ns, free_since_ns) else {
            self.feed.untake(fetched);
            return None;
        };
        let wait_ns = free_since_ns.saturating_sub(arrival.intended_ns);
        self.longest_wait_ns = self.longest_wait_ns.max(wait_ns);
        // Waiting for the source is counted as `feed_starved`, not as lag.
        arrival.possible_ns = arrival.possible_ns.max(self.fed_since_ns);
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

    /// Gives a request to a free client. Delays until now are the send lag, which excludes any wait for a stream or a
    /// connection.
    fn start(&mut self, me: u32, claimed: Claimed) {
        let lag_ns = self.clock.at_ns(claimed.at);
        let lag_ns = lag_ns.saturating_sub(claimed.arrival.possible_ns);
        self.recorder.send_lag.record(lag_ns);
        if self
            .half_ns
            .is_some_and(|half_ns| claimed.arrival.intended_ns >= half_ns)
        {
            self.half_ns = None;
            self.recorder.counters.unanswered_halfway += u64::from(self.busy);
        }
        // Always found, because batches were checked for invalid indices of templates.
        if let Some((template, series)) = self.templates.get(claimed.fetched.template)
            && let Some(client) = self.clients.get_mut(me as usize)
        {
            let deadlines = [self.deadline, claimed.fetched.deadline];
            let request = client.request.insert(Request {
                fetched: claimed.fetched,
                template: Rc::clone(template),
                series,
                deadline: deadlines.into_iter().flatten().min(),
                intended_ns: claimed.arrival.intended_ns,
                sent: None,
                paused: Duration::ZERO,
                stream_wait_since: None,
                stream_wait_ns: 0,
                patience: Patience::None,
                resends: 0,
                retries: 0,
            });
            request.patience = request.judge_patience();
            self.by_patience[request.patience as usize] += 1;
            self.busy += 1;
            self.send(me, claimed.at);
        }
    }

    /// Sends a client's request, or queues the client for a stream.
    fn send(&mut self, me: u32, now: Instant) {
        let Some(client) = self.clients.get_mut(me as usize) else {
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

    /// Sends a client's request on a connection that has a free stream.
    fn send_on_stream(&mut self, me: u32, now: Instant) {
        let Some(client) = self.clients.get_mut(me as usize) else {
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
        self.sends += 1;
        if is_first {
            self.note_sent(series, intended_ns, now);
        }
        self.start_deadline(me, now);
    }

    fn note_sent(&mut self, series: usize, intended_ns: u64, now: Instant) {
        let behind_ns = self.clock.at_ns(now).saturating_sub(intended_ns);
        if let Some(series) = self.recorder.series.get_mut(series) {
            series.sent += 1;
            series.late += u64::from(behind_ns > self.late_after_ns);
        }
    }
}

/// The path of a list's next page. The server refuses a token together with a resource version.
fn next_page(path: &PathAndQuery, token: &str) -> Option<PathAndQuery> {
    let query = path.query().unwrap_or_default().as_bytes();
    let kept = form_urlencoded::parse(query).filter(|(key, _)| {
        !matches!(
            key.as_ref(),
            "continue" | "resourceVersion" | "resourceVersionMatch"
        )
    });
    let path = format!("{}?", path.path());
    let query_at = path.len();
    let mut next = form_urlencoded::Serializer::for_suffix(path, query_at);
    next.extend_pairs(kept).append_pair("continue", token);
    PathAndQuery::from_maybe_shared(Bytes::from(next.finish())).ok()
}

/// The pause before a retry. As in kperf, 429 and 5xx are retried if the answer has a Retry-After.
fn retry_pause(answer: &Completion) -> Option<Duration> {
    let is_retryable = answer.status == 429 || (500..600).contains(&answer.status);
    let seconds = answer.retry_after.filter(|_| is_retryable)?;
    Some(Duration::from_secs(seconds))
}
