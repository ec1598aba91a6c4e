//! The measurements of a phase. They include complete histograms, so results from different shards, pods and days merge
//! losslessly.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime},
};

use crate::{histogram::TimeHistogram, request::SourceError, warning_header::Warnings};

/// Maximum number of distinct error keys per series; further errors are counted under [`OTHER_ERRORS`].
pub(crate) const MAX_ERROR_KEYS: usize = 64;
pub(crate) const OTHER_ERRORS: &str = "unknown/other";

/// Measurements of one kind of request.
#[derive(Clone, Debug)]
pub struct Series {
    /// The name given by the template.
    pub name: String,
    /// Nanoseconds from the scheduled send to the last byte of the response. A request that timed out is recorded with
    /// the time until it was cancelled; other failures are excluded.
    pub response_time: TimeHistogram,
    /// Like `response_time`, but measured from the actual send.
    pub service_time: TimeHistogram,
    pub sent: u64,
    /// Number of responses that were read completely and had an expected status, by default 2xx.
    pub succeeded: u64,
    /// Number of all other finished requests.
    pub failed: u64,
    /// Size of the response bodies as received, compressed or not.
    pub received_bytes: u64,
    /// Number of failures by error key, such as `http/429` or `connection/connection refused`. The number of keys is limited.
    pub errors: BTreeMap<String, u64>,
    /// Further counters by name; see [`counter`].
    pub counters: BTreeMap<&'static str, u64>,
}

impl Series {
    #[must_use]
    pub fn empty(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            response_time: TimeHistogram::default(),
            service_time: TimeHistogram::default(),
            sent: 0,
            succeeded: 0,
            failed: 0,
            received_bytes: 0,
            errors: BTreeMap::new(),
            counters: BTreeMap::new(),
        }
    }

    /// Adds the measurements of another series.
    pub fn merge(&mut self, other: &Self) {
        self.response_time.add(&other.response_time);
        self.service_time.add(&other.service_time);
        self.sent += other.sent;
        self.succeeded += other.succeeded;
        self.failed += other.failed;
        self.received_bytes += other.received_bytes;
        for (key, count) in &other.errors {
            count_error(&mut self.errors, key.clone(), *count);
        }
        for (name, count) in &other.counters {
            *self.counters.entry(name).or_default() += count;
        }
    }
}

/// Counts an error under its key, or under [`OTHER_ERRORS`] if there are too many keys.
pub(crate) fn count_error(errors: &mut BTreeMap<String, u64>, key: String, count: u64) {
    if errors.len() >= MAX_ERROR_KEYS && !errors.contains_key(&key) {
        *errors.entry(OTHER_ERRORS.to_owned()).or_default() += count;
    } else {
        *errors.entry(key).or_default() += count;
    }
}

/// Returns true if an API server responds with this status only after the request has passed authentication,
/// authorisation and API Priority and Fairness. The server measures the duration of only those requests.
#[must_use]
pub fn reaches_handler(status: u16) -> bool {
    matches!(status, 200..=299 | 400..) && !matches!(status, 401 | 403 | 429)
}

/// Counters by name; see [`counter`].
pub type Counters = BTreeMap<&'static str, u64>;

/// Names of counters of phases and series.
pub mod counter {
    use std::sync::LazyLock;

    use crate::request::ExpectedStatuses;

    const STATUS_PREFIX: &str = "status_";
    const RETRIED_PREFIX: &str = "retried_";

    /// The counter of successes with an expected status, such as `status_409`. Only in the counters of a series whose
    /// templates have expected statuses.
    #[must_use]
    pub fn status(status: u16) -> &'static str {
        static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| names(STATUS_PREFIX));
        name_of(status, &NAMES).unwrap_or("status_other")
    }

    /// The counter of a series' responses with this status that were followed by a retry, such as `retried_429`.
    #[must_use]
    pub fn retried(status: u16) -> &'static str {
        static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| names(RETRIED_PREFIX));
        name_of(status, &NAMES).unwrap_or("retried_other")
    }

    fn names(prefix: &str) -> Vec<String> {
        let statuses = ExpectedStatuses::RANGE;
        statuses.map(|status| format!("{prefix}{status}")).collect()
    }

    fn name_of(status: u16, names: &[String]) -> Option<&str> {
        let index = status.checked_sub(*ExpectedStatuses::RANGE.start())?;
        names.get(usize::from(index)).map(String::as_str)
    }

    /// Returns the static name of a counter of [`status`] or [`retried`].
    #[must_use]
    pub fn by_status(name: &str) -> Option<&'static str> {
        let retried = || Some(retried(name.strip_prefix(RETRIED_PREFIX)?.parse().ok()?));
        parse_status(name).map(status).or_else(retried)
    }

    /// The inverse of [`status`].
    #[must_use]
    pub fn parse_status(name: &str) -> Option<u16> {
        let parsed = name.strip_prefix(STATUS_PREFIX)?.parse().ok()?;
        (status(parsed) == name).then_some(parsed)
    }

    /// Arrivals whose scheduled time was reached.
    pub const SCHEDULED: &str = "intended";
    /// Requests that were sent. A retry does not count again.
    pub const SENT: &str = "sent";
    /// Sent requests that continued a workflow or reopened a watch, and therefore were no arrivals. Absent if there were none.
    pub const FOLLOW_UP_STEPS: &str = "follow_up_steps";
    /// Requests that were sent more than 1 ms or one tick, whichever is longer, after their scheduled time.
    pub const LATE: &str = "late";
    /// Arrivals that were never sent, because the backlog was full or the phase was over.
    pub const DROPPED: &str = "dropped";
    /// Retries after 429 and 5xx.
    pub const RETRIES: &str = "retries";
    /// Requests that waited because all HTTP/2 streams of their connection were in use.
    pub const STREAM_WAITS: &str = "stream_waits";
    /// Events received by watches. Only in the counters of a series.
    pub const WATCH_EVENTS: &str = "watch_events";
    /// Held watches that the server or a proxy ended early, without an error. Only in the counters of a series.
    pub const WATCHES_ENDED: &str = "watches_ended";
    /// Uncompressed size of the response bodies. Only in the counters of a series. Watches and truncated compressed
    /// bodies count with their received size.
    pub const UNCOMPRESSED_BYTES: &str = "uncompressed_bytes";
    /// Pages of paginated lists after the first page. Only in the counters of a series.
    pub const EXTRA_PAGES: &str = "extra_pages";
    /// Total service time, in microseconds, of the failed requests that [reached a handler](super::reaches_handler),
    /// and of the [`CONNECTION_ERRORS`]. The latency histograms exclude these requests. Only in the counters of a series.
    pub const FAILED_SERVICE_US: &str = "failed_service_us";
    /// Requests that lost their connection or stream after they were sent, or whose dial timed out. Only in the counters
    /// of a series.
    pub const CONNECTION_ERRORS: &str = "connection_errors";
    /// Failures with a 5xx status or a connection error that count as timeouts. Their time is in the latency histograms, not in
    /// [`FAILED_SERVICE_US`].
    pub const SLOW_FAILURES: &str = "slow_failures";
    /// Successful writes from which the server dropped an unknown field. Only in the counters of a series.
    pub const UNKNOWN_FIELD_WRITES: &str = "unknown_field_writes";
    /// Requests that waited for renewed credentials. Only in the counters of a series.
    pub const CREDENTIAL_WAITS: &str = "credential_waits";
    /// Connections on which the server sent a GOAWAY.
    pub const GOAWAYS: &str = "goaways";
    /// Connections that were reopened during the phase.
    pub const REDIALS: &str = "redials";
    /// Requests that were sent again because the server had not processed them, or had rejected expired credentials.
    pub const RESENT: &str = "resent";
    /// Arrivals that had an idle client, but for which the source had no request ready.
    pub const FEED_STARVED: &str = "feed_starved";
    /// Requests that were in flight when the last request was sent. Together with the dropped arrivals, they show how
    /// far the server had fallen behind.
    pub const IN_FLIGHT_AT_END: &str = "unanswered";
    /// Requests that were in flight after half of the phase's planned duration; 0 for a closed loop without one. If
    /// [`IN_FLIGHT_AT_END`] is much higher at a constant rate, the server could not keep up.
    pub const IN_FLIGHT_HALFWAY: &str = "unanswered_halfway";
    /// Requests that were still in flight at the end of the drain period.
    pub const ABANDONED: &str = "given_up";
}

/// Measurements of one interval, merged over all shards.
#[derive(Clone, Debug)]
pub struct Interval {
    pub phase: String,
    /// Zero-based index of the interval in its phase.
    pub index: u32,
    pub start: SystemTime,
    /// The measured length; the last interval of a phase is shorter than the others.
    pub length: Duration,
    /// The part of the length before the drain period. `None` if it is unknown.
    pub sending: Option<Duration>,
    /// Only the series with at least one request, response or watch event in the interval.
    pub series: Vec<Series>,
    /// The workflows that started or ended an iteration in the interval; see [`PhaseResult::workflows`].
    pub workflows: Vec<Series>,
    pub counters: Counters,
    /// Requests that were in flight at the end of the interval.
    pub in_flight: u64,
    /// The maximum of [`ShardReport::send_lag`] and of the waits for renewed credentials in the interval.
    pub max_send_lag: Duration,
    /// `None` if it is unknown. The load then counts as sending, without a backlog.
    pub state: Option<LoadState>,
}

/// The facts about an interval that its counts do not show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoadState {
    /// True if a rate or a schedule determines the arrivals, and not the responses.
    pub is_open_loop: bool,
    /// True if further arrivals could follow at the end of the interval.
    pub is_sending: bool,
    /// Arrivals that waited for a client at the end of the interval.
    pub backlog: u64,
    /// For each workflow that has started: true if none of its iterations succeeded before the interval.
    pub first_iterations: BTreeMap<String, bool>,
}

impl LoadState {
    /// Adds another shard or runner of the same load.
    pub fn add_concurrent(&mut self, other: &Self) {
        self.is_open_loop |= other.is_open_loop;
        self.is_sending |= other.is_sending;
        self.backlog = self.backlog.saturating_add(other.backlog);
        for (name, is_first) in &other.first_iterations {
            *self.first_iterations.entry(name.clone()).or_insert(true) &= is_first;
        }
    }

    /// Extends the interval by the following interval.
    pub fn add_later(&mut self, later: &Self) {
        self.is_open_loop |= later.is_open_loop;
        self.is_sending = later.is_sending;
        self.backlog = later.backlog;
        for (name, is_first) in &later.first_iterations {
            *self.first_iterations.entry(name.clone()).or_default() |= is_first;
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EndReason {
    /// The phase ended as planned.
    Completed,
    /// The phase was stopped from outside.
    Interrupted,
    /// The server was unreachable for the maximum outage duration, which is the value of this variant.
    Unreachable(Duration),
    /// The request source failed.
    Failed(SourceError),
}

/// A shard's CPU usage and delays, the input of the self-check.
#[derive(Clone, Debug)]
pub struct ShardReport {
    /// Zero-based index of the shard.
    pub shard: u32,
    /// CPU time of the shard's thread during the phase, user and system time together.
    pub cpu: Duration,
    /// How long the shard sent requests. If most responses arrived after the last send, this extends to the last
    /// response.
    pub sending: Duration,
    /// CPU time of the shard's thread during `sending`.
    pub sending_cpu: Duration,
    /// How long the shard's thread was runnable but waiting for a CPU during `sending`; zero if the kernel does not
    /// report it.
    pub sending_cpu_wait: Duration,
    /// Maximum time that a request waited past its scheduled time because all clients were busy.
    pub max_client_wait: Duration,
    /// The longest time without a successful response.
    pub max_gap: Duration,
    /// The time of the first successful response.
    pub first_success: Option<Duration>,
    /// The time without a successful response at the end of the phase.
    pub final_gap: Duration,
    /// The time of the last send, if workflow steps or queued requests were sent after the last arrival.
    pub overrun_until: Option<Duration>,
    /// The time of the last successful response.
    pub last_success: Duration,
    /// The time until which watches were held open; zero without watches.
    pub last_watch_end: Duration,
    /// The engine's own delay of each request in nanoseconds: from when the request was scheduled and a client was
    /// idle, until the request was sent. In a closed loop, it starts at the receipt of the client's previous response.
    pub send_lag: TimeHistogram,
    pub streams: StreamUsage,
    pub connection_waits: Waits,
    pub credential_waits: Waits,
    pub slowest_dial: SlowestDial,
    pub concurrency: Concurrency,
    pub held_watches: HeldWatchUsage,
    /// True if the source did not provide the times of all arrivals that were due at the end of the phase. The counts of
    /// scheduled and dropped arrivals are then lower bounds.
    pub has_uncounted_drops: bool,
}

/// The watches that a shard held for the whole phase, and reopened if they ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct HeldWatchUsage {
    /// Number of watches that were started, whether or not the server accepted them.
    pub started: u64,
    /// Number of watches that the server accepted at least once before the end of the phase.
    pub opened: u64,
    /// The total time for which watches were waiting to be reopened, also after a failed first attempt.
    pub downtime: Duration,
    /// The part of `downtime` from watches that the server never accepted.
    pub unopened_time: Duration,
}

/// The concurrency that a shard needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Concurrency {
    /// The highest number of clients that were busy at the same time.
    pub clients: u32,
    /// Number of connections at the end of the phase; 0 if the number of clients is fixed.
    pub connections: u32,
}

/// How the server's limit on concurrent HTTP/2 streams per connection delayed requests.
#[derive(Clone, Debug, Default)]
pub struct StreamUsage {
    /// The total wait of each request that found no available stream, in nanoseconds.
    pub waits: TimeHistogram,
    /// The maximum service time, including failed requests.
    pub max_service_time: Duration,
    /// True if held watches alone occupied all streams of a connection at some time.
    pub is_exhausted_by_watches: bool,
}

/// The requests that could not be sent at once, for one reason.
#[derive(Clone, Copy, Debug, Default)]
pub struct Waits {
    pub count: u64,
    pub max: Duration,
}

impl Waits {
    /// The total wait of one request, which may be zero.
    #[must_use]
    pub fn single(wait: Duration) -> Self {
        Self {
            count: u64::from(!wait.is_zero()),
            max: wait,
        }
    }

    #[must_use]
    pub fn merged(self, other: Self) -> Self {
        Self {
            count: self.count + other.count,
            max: self.max.max(other.max),
        }
    }
}

/// The longest times that opening a connection took during a phase.
#[derive(Clone, Copy, Debug, Default)]
pub struct SlowestDial {
    /// From the DNS lookup to the last handshake.
    pub total: Duration,
    pub lookup: Duration,
}

impl SlowestDial {
    #[must_use]
    pub fn merged(self, other: Self) -> Self {
        Self {
            total: self.total.max(other.total),
            lookup: self.lookup.max(other.lookup),
        }
    }
}

/// Raw samples, stored as columns: every exchange with [`crate::config::EngineConfig::raw`], or only the failed
/// exchanges with [`crate::config::EngineConfig::failures`].
#[derive(Clone, Debug, Default)]
pub struct Samples {
    /// Index into [`PhaseResult::series`].
    pub series: Vec<u32>,
    pub scheduled: Vec<SystemTime>,
    /// Time from the scheduled send to the last byte.
    pub response_ns: Vec<u64>,
    /// Time from the actual send to the last byte.
    pub service_ns: Vec<u64>,
    /// 0 for a success, otherwise 1 + the index of the failure in `failures`.
    pub failure: Vec<u32>,
    pub failures: Vec<FailedExchange>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedExchange {
    /// `http`, `http2-protocol`, `connection`, `content-type`, `content-encoding` or `unknown`.
    pub class: &'static str,
    /// HTTP status; 0 if there was no response.
    pub status: u16,
    /// Empty if the class is `http`.
    pub message: String,
}

/// The server's explanation of an unexpected 4xx or 5xx status.
#[derive(Clone, Debug)]
pub struct ServerMessage {
    pub series: String,
    pub status: u16,
    /// Not sanitised. Empty if the response had no readable message.
    pub text: String,
}

/// The first message of each series and status, and the distinct warnings, each up to a limit.
#[derive(Clone, Debug, Default)]
pub struct ServerMessages {
    errors: Vec<ServerMessage>,
    pub warnings: Warnings,
    /// The `Warning` headers that a shard has already parsed, as encoded on the wire.
    pub(crate) parsed_headers: Vec<Box<[u8]>>,
}

impl ServerMessages {
    const MAX: usize = 10;
    /// Prevents a status that many series share from displacing all other statuses.
    const MAX_PER_STATUS: usize = 3;

    pub fn iter(&self) -> impl Iterator<Item = &ServerMessage> {
        self.errors.iter()
    }

    pub(crate) fn accepts(&self, series: &str, status: u16) -> bool {
        let same_status = || self.iter().filter(|message| message.status == status);
        self.errors.len() < Self::MAX
            && same_status().count() < Self::MAX_PER_STATUS
            && same_status().all(|message| message.series != series)
    }

    pub(crate) fn insert(&mut self, message: ServerMessage) {
        if self.accepts(&message.series, message.status) {
            self.errors.push(message);
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for warning in other.warnings.iter() {
            self.warnings.insert(warning);
        }
        for message in other.errors {
            self.insert(message);
        }
    }
}

/// All measurements of a phase, including a phase that failed.
#[derive(Clone, Debug)]
pub struct PhaseResult {
    pub name: String,
    pub start: SystemTime,
    /// How long iterations were started; see also [`Self::send_period`].
    pub length: Duration,
    /// In the order of the templates; templates of the same name share a series.
    pub series: Vec<Series>,
    /// The sums of the requests whose templates name a user, each named after its user.
    pub users: Vec<Series>,
    /// The iterations of each workflow. `sent` counts the started iterations, and `errors` has the reasons of failures.
    /// The latencies last until the last response and include think time. An iteration that was cut short by the end of
    /// the phase has neither succeeded nor failed.
    pub workflows: Vec<Series>,
    /// The sums of the sources' own counters.
    pub generator_counters: BTreeMap<String, u64>,
    pub server_messages: ServerMessages,
    pub counters: Counters,
    pub shards: Vec<ShardReport>,
    /// Raw samples, if enabled.
    pub raw: Option<Samples>,
    /// Nanoseconds from the send of each write to each watch that received its change, if the phase both writes and watches a
    /// resource.
    pub watch_delivery: TimeHistogram,
    /// Number of events that the watches never received.
    pub missing_watch_events: u64,
    pub credential_waits: Waits,
    /// True if the source provided the arrival times, so that the configured pacing was not used.
    pub is_replay: bool,
    pub end_reason: EndReason,
}

impl PhaseResult {
    /// How long requests were sent.
    #[must_use]
    pub fn send_period(&self) -> Duration {
        self.shards
            .iter()
            .filter_map(|shard| shard.overrun_until)
            .fold(self.length, Duration::max)
    }

    /// The send period, extended to the end of the last watch.
    #[must_use]
    pub fn active_period(&self) -> Duration {
        self.shards
            .iter()
            .map(|shard| shard.last_watch_end)
            .fold(self.send_period(), Duration::max)
    }

    /// The send period, extended to the last successful response.
    #[must_use]
    pub fn completion_period(&self) -> Duration {
        self.shards
            .iter()
            .map(|shard| shard.last_success)
            .fold(self.send_period(), Duration::max)
    }

    /// The sum of the peaks of all shards.
    #[must_use]
    pub fn concurrency(&self) -> Concurrency {
        let peaks = || self.shards.iter().map(|shard| shard.concurrency);
        Concurrency {
            clients: peaks().map(|peak| peak.clients).sum(),
            connections: peaks().map(|peak| peak.connections).sum(),
        }
    }

    /// The stream usage of all shards together.
    #[must_use]
    pub fn streams(&self) -> StreamUsage {
        let mut total = StreamUsage::default();
        for usage in self.shards.iter().map(|shard| &shard.streams) {
            total.waits.add(&usage.waits);
            total.max_service_time = total.max_service_time.max(usage.max_service_time);
            total.is_exhausted_by_watches |= usage.is_exhausted_by_watches;
        }
        total
    }
}
