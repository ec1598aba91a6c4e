//! Streams the requests of a log of any length, ordered by start time.
//!
//! A server writes a line when it has responded to the request, so the lines are not ordered by start time. They are
//! therefore sorted in a read-ahead buffer. The line of a watch comes minutes after its start, so [`WatchScanner`]
//! reads further ahead.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
    time::Duration,
};

use kperf_sdk::Failure;

use crate::{
    duplicate_events::DuplicateDetector,
    line_parser::Record,
    line_reader::LineReader,
    replay_rules::ReplayRules,
    request_rewrite::{Request, RequestShape, SkipReason, UNSELECTED_USER},
    watch_lookahead::{WATCH_READ_AHEAD_BYTES, WatchScanner},
};

/// Maximum number of request shapes declared at the start. The host accepts 12,500 templates; the remainder is for
/// shapes that appear later, and for the request that fetches the resource version.
pub(crate) const MAX_SHAPES: usize = 9_900;
/// Size of the read-ahead buffer. If lines are further out of order, some requests are sent later than recorded.
const MAX_READ_AHEAD: ReadAhead = ReadAhead {
    requests: 100_000,
    body_bytes: 64 << 20,
};
/// Number of lines to read before the first request, provided they contain any requests: a long log must not delay the
/// start.
const INITIAL_LINES: u64 = 200_000;
/// Maximum number of lines read per request, because each plugin call has a short time limit.
const LINES_PER_REQUEST: u64 = 200;
/// A watch that started this long before the first other request is considered to predate the log.
const PREDATES_LOG_NS: u64 = 10_000_000_000;
/// Lines that are further out of order than this cause a warning. Only watches take longer than a minute.
const OUT_OF_ORDER_THRESHOLD: Duration = Duration::from_secs(120);

/// The limits of the read-ahead buffer.
#[derive(Clone, Copy)]
struct ReadAhead {
    requests: usize,
    body_bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TimedRequest {
    pub(crate) start_ns: u64,
    /// How long a watch stays open; 0 for other requests.
    pub(crate) hold_ns: u64,
    pub(crate) request: Request,
}

/// Statistics about the lines read so far.
#[derive(Debug, Default)]
struct LogStats {
    duplicates: DuplicateDetector,
    /// Requests other than watches.
    requests: u64,
    watches: u64,
    /// Time of the earliest Cloud Logging entry; `None` for other logs.
    gke_since_ns: Option<u64>,
    /// The earliest start of a request, other than a watch, of a user who is not selected.
    first_unselected_ns: Option<u64>,
    skipped: BTreeMap<SkipReason, u64>,
    latest_start_ns: u64,
    latest_end_ns: u64,
    /// The largest amount by which a request started before one on an earlier line.
    max_out_of_order: Duration,
    /// Time at which the previous line was written.
    previous_ns: u64,
    /// Number of lines written later, and earlier, than the previous line.
    ascending_lines: u64,
    descending_lines: u64,
}

impl LogStats {
    fn count_skipped(&mut self, reason: SkipReason) {
        *self.skipped.entry(reason).or_default() += 1;
    }

    fn add_unselected(&mut self, record: &Record<'_>) {
        self.count_skipped(UNSELECTED_USER);
        if record.verb != "watch" {
            let first_ns = self.first_unselected_ns.unwrap_or(u64::MAX);
            self.first_unselected_ns = Some(first_ns.min(record.start_ns));
        }
    }

    fn add_time(&mut self, record: &Record<'_>) {
        let ns = record.end_ns;
        self.latest_end_ns = self.latest_end_ns.max(ns);
        self.ascending_lines += u64::from(ns > self.previous_ns);
        self.descending_lines += u64::from(ns < self.previous_ns);
        self.previous_ns = ns;
        if record.is_gke {
            self.gke_since_ns = Some(self.gke_since_ns.map_or(ns, |since| since.min(ns)));
        }
    }

    fn is_newest_first(&self) -> bool {
        self.descending_lines > 2 * self.ascending_lines
    }

    fn add_request(&mut self, start_ns: u64) {
        self.requests += 1;
        self.latest_start_ns = self.latest_start_ns.max(start_ns);
        let behind = Duration::from_nanos(self.latest_start_ns - start_ns);
        self.max_out_of_order = self.max_out_of_order.max(behind);
    }

    fn is_empty(&self) -> bool {
        self.requests + self.watches == 0
    }

    /// Returns a warning if some requests cannot be sent at their recorded times.
    fn out_of_order_warning(&self) -> Option<String> {
        // No warning for a newest-first log: it is either sorted completely, so that no request is late, or rejected.
        (self.max_out_of_order > OUT_OF_ORDER_THRESHOLD && !self.is_newest_first()).then(|| {
            format!(
                "log lines are up to {} s out of order; if the log combines entries from several API servers, sort the log by timestamp",
                self.max_out_of_order.as_secs()
            )
        })
    }
}

pub(crate) struct Log {
    pub(crate) rules: ReplayRules,
    lines: LineReader,
    watches: WatchScanner,
    buffer: BinaryHeap<Reverse<BufferedRequest>>,
    /// Total size of the bodies in `buffer`.
    buffered_bytes: usize,
    max_read_ahead: ReadAhead,
    stats: LogStats,
    is_fully_read: bool,
    /// The time in the log at which the replay starts.
    pub(crate) first_ns: u64,
    /// Start time of the most recently returned request.
    now_ns: u64,
    /// Number of watches returned so far.
    returned_watches: u64,
    has_warned_out_of_order: bool,
}

/// A request in the read-ahead buffer. Requests are ordered by start time, then by their position in the log.
struct BufferedRequest {
    start_ns: u64,
    position: u64,
    request: Request,
}

impl Ord for BufferedRequest {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.start_ns, self.position).cmp(&(other.start_ns, other.position))
    }
}

impl PartialOrd for BufferedRequest {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for BufferedRequest {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for BufferedRequest {}

impl Log {
    /// Opens the log, and reads as much as is needed before the first request can be sent.
    pub(crate) fn open(rules: ReplayRules) -> Result<Self, Failure> {
        Self::with_read_ahead(rules, MAX_READ_AHEAD, WATCH_READ_AHEAD_BYTES)
    }

    /// Opens the log, and reads enough of it for a summary.
    pub(crate) fn open_for_summary(rules: ReplayRules) -> Result<Self, Failure> {
        let watch_read_ahead_bytes = 0;
        Self::with_read_ahead(rules, MAX_READ_AHEAD, watch_read_ahead_bytes)
    }

    fn with_read_ahead(
        rules: ReplayRules,
        max_read_ahead: ReadAhead,
        watch_read_ahead_bytes: u64,
    ) -> Result<Self, Failure> {
        let mut log = Self {
            lines: LineReader::open(&rules.log)?,
            watches: WatchScanner::open(&rules.log)?,
            rules,
            buffer: BinaryHeap::new(),
            buffered_bytes: 0,
            max_read_ahead,
            stats: LogStats::default(),
            is_fully_read: false,
            first_ns: 0,
            now_ns: 0,
            returned_watches: 0,
            has_warned_out_of_order: false,
        };
        let mut lines = 0;
        // The requests of selected users may be too far apart to find within the time limit of a later call.
        let fills_buffer = log.rules.users.is_filtering();
        while log.can_read_ahead()
            && (lines < INITIAL_LINES || log.stats.is_empty() || fills_buffer)
        {
            log.read_line()?;
            lines += 1;
        }
        if log.stats.is_newest_first() && !log.is_fully_read {
            return Err(Failure::invalid_config(
                "log",
                format!(
                    "{} is ordered newest first and is too long to sort; export it oldest first (`gcloud logging read \
                     --order=asc`), or reverse it with `tac`",
                    log.rules.log
                ),
            ));
        }
        log.watches.last_ns = log.stats.latest_end_ns;
        // Once the whole log has been read, go one byte further so that the watch scanner also reaches the end.
        let end = log.lines.bytes_read + watch_read_ahead_bytes + u64::from(log.is_fully_read);
        let max_lines = u64::MAX;
        log.watches.scan(&log.rules, end, max_lines)?;
        log.first_ns = log.replay_start_ns();
        log.now_ns = log.first_ns;
        Ok(log)
    }

    /// Returns the time in the log at which the replay starts: that of its first request or watch. A watch that predates the
    /// log counts as starting with the log, so that the replay does not begin with minutes of only watches.
    fn replay_start_ns(&self) -> u64 {
        let first_request_ns = self.buffer.peek().map(|Reverse(first)| first.start_ns);
        let log_start_ns = first_request_ns
            .into_iter()
            .chain(self.stats.first_unselected_ns)
            .min();
        let since_ns = log_start_ns.map_or(0, |start_ns| start_ns.saturating_sub(PREDATES_LOG_NS));
        // Watches that predate the log start with the log, even if the first selected request is much later.
        let has_earlier_watch = self
            .watches
            .first_since(0)
            .is_some_and(|start_ns| start_ns < since_ns);
        let earlier_watch_ns = log_start_ns.filter(|_| has_earlier_watch);
        // In Cloud Logging, watches that predate the log have the start time 0. They start at the log's earliest entry.
        let has_unknown_start = self.watches.first_since(since_ns) == Some(0);
        let assumed_watch_start_ns = self.stats.gke_since_ns.filter(|_| has_unknown_start);
        // Skip those watches here, because 0 is not their real start.
        let first_watch_ns = self
            .watches
            .first_since(since_ns + u64::from(assumed_watch_start_ns.is_some()));
        let candidates = [
            first_request_ns,
            first_watch_ns,
            earlier_watch_ns,
            assumed_watch_start_ns,
        ]
        .into_iter()
        .flatten();
        candidates.min().unwrap_or(self.stats.latest_end_ns)
    }

    /// Returns true if the whole log has been read.
    pub(crate) fn is_fully_read(&self) -> bool {
        self.is_fully_read
    }

    /// Returns true if the lines read so far contain nothing to send.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty() && self.watches.len() == 0
    }

    pub(crate) fn needs_resource_version(&self) -> bool {
        self.watches.needs_resource_version()
    }

    /// Returns the shapes of the requests read so far. This covers the whole log if it is short, or if users are
    /// impersonated.
    pub(crate) fn shapes(&self) -> Result<BTreeSet<RequestShape>, Failure> {
        if self.rules.impersonate && !self.is_fully_read {
            return self.rules.all_shapes(MAX_SHAPES);
        }
        let shapes: BTreeSet<&RequestShape> =
            self.pending().map(|request| &request.shape).collect();
        Ok(shapes.into_iter().cloned().collect())
    }

    /// Returns the requests that have been read but not returned, in no particular order.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &Request> {
        let buffered = self
            .buffer
            .iter()
            .map(|Reverse(buffered)| &buffered.request);
        buffered.chain(self.watches.requests())
    }

    fn can_read_ahead(&self) -> bool {
        let limit = self.max_read_ahead;
        !self.is_fully_read
            && self.buffer.len() < limit.requests
            && self.buffered_bytes < limit.body_bytes
    }

    /// Returns the next request, or `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<TimedRequest>, Failure> {
        // Replace the request that this call returns: read until one more is buffered. Only an empty buffer lifts the limit on
        // the lines.
        let (previous_requests, mut lines) = (self.stats.requests, 0);
        while self.can_read_ahead()
            && (self.buffer.is_empty()
                || self.stats.requests == previous_requests && lines < LINES_PER_REQUEST)
        {
            self.read_line()?;
            lines += 1;
        }
        self.read_watches(lines.max(LINES_PER_REQUEST))?;
        let buffered = self
            .buffer
            .peek()
            .map(|Reverse(buffered)| buffered.start_ns);
        let watch = self.watches.first_since(0);
        if watch.is_some_and(|watch| buffered.is_none_or(|buffered| watch <= buffered)) {
            self.returned_watches += 1;
            let watch = self.watches.pop(self.now_ns);
            self.now_ns = watch.as_ref().map_or(self.now_ns, |watch| watch.start_ns);
            return Ok(watch);
        }
        Ok(self.buffer.pop().map(|Reverse(buffered)| {
            self.buffered_bytes -= buffered.request.body.len();
            self.now_ns = self.now_ns.max(buffered.start_ns);
            TimedRequest {
                start_ns: buffered.start_ns,
                hold_ns: 0,
                request: buffered.request,
            }
        }))
    }

    fn read_watches(&mut self, max_lines: u64) -> Result<(), Failure> {
        let end_offset = self.lines.bytes_read + WATCH_READ_AHEAD_BYTES;
        self.watches.scan(&self.rules, end_offset, max_lines)
    }

    fn read_line(&mut self) -> Result<(), Failure> {
        let Some(line) = self.lines.next()? else {
            self.is_fully_read = true;
            return Ok(());
        };
        let mut record = match line.into_record() {
            Ok(Some(record)) => record,
            Ok(None) => return Ok(()),
            Err(reason) => {
                self.stats.count_skipped(reason);
                return Ok(());
            }
        };
        self.stats.add_time(&record);
        self.stats.duplicates.observe(&record);
        if record.is_open {
            return Ok(());
        }
        match self.rules.build_request(&mut record) {
            Err(_) if !self.rules.selects(&record) => self.stats.add_unselected(&record),
            Err(reason) => self.stats.count_skipped(reason),
            // The watch scanner supplies the watches.
            Ok(_) if record.verb == "watch" => self.stats.watches += 1,
            Ok(request) => {
                self.stats.add_request(record.start_ns);
                self.buffered_bytes += request.body.len();
                self.buffer.push(Reverse(BufferedRequest {
                    start_ns: record.start_ns,
                    position: self.stats.requests,
                    request,
                }));
            }
        }
        Ok(())
    }

    /// Returns a warning the first time that the log is found to be out of order.
    pub(crate) fn take_out_of_order_warning(&mut self) -> Option<String> {
        if self.has_warned_out_of_order {
            return None;
        }
        let warning = self.stats.out_of_order_warning()?;
        self.has_warned_out_of_order = true;
        Some(format!("{}: {warning}", self.rules.log))
    }

    pub(crate) fn encoding_hint(&self) -> &'static str {
        self.lines.encoding_hint()
    }

    /// Summarises the requests that are replayed and skipped, as far as the log has been read.
    pub(crate) fn summary(&self) -> String {
        let LogStats {
            requests,
            skipped,
            latest_end_ns: last_ns,
            ..
        } = &self.stats;
        let warning = self.stats.out_of_order_warning();
        let watches = self.returned_watches + self.watches.len() as u64;
        let seconds = last_ns.saturating_sub(self.first_ns) as f64 / 1e9;
        let log = &self.rules.log;
        let mut text = if self.is_fully_read {
            let requests = requests + watches;
            format!("{log}: {requests} requests in {seconds:.1} s (watches: {watches})")
        } else {
            format!(
                "{log}: {requests} requests in its first {seconds:.1} s, excluding watches; the rest is read during the replay, and must be sorted by time"
            )
        };
        for warning in warning
            .as_deref()
            .into_iter()
            .chain(self.stats.duplicates.warning())
        {
            text.push_str(&format!("; {warning}"));
        }
        if !self.rules.users.factors.is_empty() {
            text.push_str("; counted before scaling");
        }
        if self.stats.gke_since_ns.is_some() {
            text.push_str(
                "; Cloud Logging does not record query strings, so requests are sent without selectors, limits or resource versions",
            );
        }
        let skipped = skipped.iter().map(|(reason, count)| (*reason, *count));
        for (index, (reason, count)) in skipped.chain(self.lines.skipped()).enumerate() {
            text.push_str(if index == 0 { "; skipped: " } else { ", " });
            text.push_str(&format!("{count} x {reason}"));
        }
        text
    }
}

#[cfg(test)]
mod tests;
