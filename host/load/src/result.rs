//! The measurements of a phase. They include complete histograms, so results of shards, pods and days can be merged without
//! loss.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime},
};

use crate::{histogram::TimeHistogram, request::SourceError};

/// Most distinct error keys per series; further errors are counted under [`OTHER_ERRORS`].
pub(crate) const MAX_ERROR_KEYS: usize = 64;
pub(crate) const OTHER_ERRORS: &str = "unknown/other";

/// Measurements of one kind of request.
#[derive(Clone, Debug)]
pub struct Series {
    /// The name given by the template.
    pub name: String,
    /// Nanoseconds from the intended send to the last byte of the response. Requests that timed out count with the time that
    /// they were waited for; other failures are left out.
    pub response_time: TimeHistogram,
    /// The same times, counted from the actual send.
    pub service_time: TimeHistogram,
    pub sent: u64,
    /// Number of responses with status 2xx that were read to their end.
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

/// Counters by name; see [`counter`].
pub type Counters = BTreeMap<&'static str, u64>;

/// Names of counters of phases and series.
pub mod counter {
    /// Arrivals that came due.
    pub const INTENDED: &str = "intended";
    /// Requests that were sent. A retry does not count again.
    pub const SENT: &str = "sent";
    /// Requests that were sent later after their intended time than 1 ms or a tick, whichever is longer.
    pub const LATE: &str = "late";
    /// Arrivals that were never sent, because the backlog was full or the phase was over.
    pub const DROPPED: &str = "dropped";
    /// Retries after 429 and 5xx.
    pub const RETRIES: &str = "retries";
    /// Requests that waited because all HTTP/2 streams of their connection were in use.
    pub const STREAM_WAITS: &str = "stream_waits";
    /// Events received by watches. Only in the counters of a series.
    pub const WATCH_EVENTS: &str = "watch_events";
    /// Held watches that the server ended before their time, without an error. Only in the counters of a series.
    pub const WATCHES_ENDED: &str = "watches_ended";
    /// Size of the response bodies before compression. Only in the counters of a series. Watches, and compressed bodies that
    /// broke off, count with the size that was received.
    pub const UNCOMPRESSED_BYTES: &str = "uncompressed_bytes";
    /// Connections on which the server sent a GOAWAY.
    pub const GOAWAYS: &str = "goaways";
    /// Connections that were reopened during the phase.
    pub const REDIALS: &str = "redials";
    /// Requests that were sent again because the server had not processed them.
    pub const RESENT: &str = "resent";
    /// Requests that were due, with a client free, when the source had nothing ready.
    pub const FEED_STARVED: &str = "feed_starved";
    /// Requests without an answer when the last request was sent. Together with the dropped arrivals they show how far behind
    /// the server was.
    pub const UNANSWERED: &str = "unanswered";
    /// Requests without an answer after half of the phase's duration; 0 for phases without a duration. If [`UNANSWERED`] is
    /// much higher, the server could not keep up.
    pub const UNANSWERED_HALFWAY: &str = "unanswered_halfway";
    /// Requests without an answer at the end of the wait for the last answers.
    pub const GIVEN_UP: &str = "given_up";
}

/// Measurements of one interval, merged over all shards.
#[derive(Clone, Debug)]
pub struct Interval {
    pub phase: String,
    /// Number of the interval in its phase, from 0.
    pub index: u32,
    pub start: SystemTime,
    /// The measured length; the last interval of a phase is shorter than the others.
    pub length: Duration,
    /// Only series with at least one request, answer or event in the interval.
    pub series: Vec<Series>,
    pub counters: Counters,
    /// Requests that were in flight at the end of the interval.
    pub in_flight: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ended {
    /// The phase ended as planned.
    Completed,
    /// The phase was stopped from outside.
    Interrupted,
    /// There was no connection to the server for the longest time allowed, which is given here.
    Away(Duration),
    /// The source of the requests failed.
    Failed(SourceError),
}

/// How busy a shard was.
#[derive(Clone, Debug)]
pub struct ShardReport {
    /// Number of the shard, from 0.
    pub shard: u32,
    /// CPU time of the shard's thread during the phase, user and system time together.
    pub cpu: Duration,
    /// How long the shard sent requests. If most answers came after the last request was sent, the time until the last answer.
    pub sending: Duration,
    /// CPU time of the shard's thread during `sending`.
    pub sending_cpu: Duration,
    /// How long the shard's thread was ready to run during `sending`, but had no core; zero if the kernel does not report that.
    pub sending_without_core: Duration,
    /// Longest time that a request waited after it was due because all clients were busy.
    pub longest_wait: Duration,
    /// The engine's own delay of each request in nanoseconds: from the moment when the request was due and a client free, until
    /// the request was sent. In a closed loop, from the receipt of the client's last answer.
    pub send_lag: TimeHistogram,
    pub streams: StreamUsage,
}

/// How the server's limit of concurrent HTTP/2 streams per connection delayed requests.
#[derive(Clone, Debug, Default)]
pub struct StreamUsage {
    /// The total wait of each request that found no free stream, in nanoseconds.
    pub waits: TimeHistogram,
    /// The longest service time, including those of failed requests.
    pub max_service_time: Duration,
    /// True if held watches alone occupied all streams of a connection at some time.
    pub is_exhausted_by_watches: bool,
}

/// Data of single exchanges, stored as columns: all of them with [`crate::plan::EngineConfig::raw`], only the failed ones with
/// [`crate::plan::EngineConfig::failures`].
#[derive(Clone, Debug, Default)]
pub struct Samples {
    /// Index into [`PhaseResult::series`].
    pub series: Vec<u32>,
    pub intended: Vec<SystemTime>,
    /// Time from the intended send to the last byte.
    pub response_ns: Vec<u64>,
    /// Time from the actual send to the last byte.
    pub service_ns: Vec<u64>,
    /// 0 = success, otherwise 1 + the index of the failure in `failures`.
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

/// All measurements of a phase, including a phase that failed.
#[derive(Clone, Debug)]
pub struct PhaseResult {
    pub name: String,
    pub start: SystemTime,
    /// How long requests were sent, without the wait for the last answers.
    pub length: Duration,
    /// In the order of the templates; templates of the same name share a series.
    pub series: Vec<Series>,
    pub counters: Counters,
    pub shards: Vec<ShardReport>,
    /// Data of single exchanges, if it was asked for.
    pub raw: Option<Samples>,
    /// Nanoseconds from the send of each write to each watch that received its change, if the phase both writes and watches a
    /// resource.
    pub watch_delivery: TimeHistogram,
    /// True if the source provided the arrival times, so that the pace of the plan was not used.
    pub is_replay: bool,
    pub ended: Ended,
}

impl PhaseResult {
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
