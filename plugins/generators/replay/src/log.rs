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
    lines::Lines,
    record::{Record, User},
    rename::Rename,
    request::{LeftOut, Request, Shape},
    watches::{AHEAD_BYTES, Watches},
};

/// Maximum number of request shapes declared at the start. The host accepts 10 000 templates; the remainder is for
/// shapes that appear later, and for the request that fetches the resource version.
pub(crate) const MAX_SHAPES: usize = 9_900;
/// Size of the read-ahead buffer: the maximum number of requests, and the maximum size of their bodies in bytes. If
/// lines are further out of order, some requests are sent later than recorded.
const MOST_AHEAD: (usize, usize) = (100_000, 64 << 20);
/// Number of lines to read before the first request, provided they contain any requests: a long log must not delay the
/// start.
const BEGINNING_LINES: u64 = 200_000;
/// Maximum number of lines read per request, because each plugin call has a short time limit.
const LINES_PER_REQUEST: u64 = 200;
/// A watch that started this long before the first other request is considered to predate the log.
const OLDER_NS: u64 = 10_000_000_000;
/// Lines that are further out of order than this cause a warning. Only watches take longer than a minute.
const FAR: Duration = Duration::from_secs(120);

/// Decides which requests of a log are sent, and how.
#[derive(Debug)]
pub(crate) struct Rules {
    pub(crate) log: String,
    pub(crate) rename: Rename,
    pub(crate) writes: bool,
    pub(crate) impersonate: bool,
}

impl Rules {
    pub(crate) fn request(&self, record: &mut Record<'_>) -> Result<Request, LeftOut> {
        let mut request = Request::of(record, &self.rename, self.writes)?;
        if self.impersonate {
            let user = record.user.take();
            let user = user.and_then(|user| serde_json::from_str::<User>(&user).ok());
            let mut user = user.filter(|user| !user.name.is_empty());
            for name in user
                .iter_mut()
                .flat_map(|user| std::iter::once(&mut user.name).chain(&mut user.groups))
            {
                *name = self.rename.user(name);
            }
            request.shape.user = user;
        }
        Ok(request)
    }

    /// Returns the request shapes of the whole log, stopping once the limit is exceeded. This is slow, because it reads
    /// the entire log.
    fn all_shapes(&self) -> Result<BTreeSet<Shape>, Failure> {
        let mut lines = Lines::open(&self.log)?;
        let mut shapes = BTreeSet::new();
        while shapes.len() <= MAX_SHAPES
            && let Some(line) = lines.next()?
        {
            let record = Record::read(line).ok().flatten();
            let request = record.and_then(|mut record| self.request(&mut record).ok());
            if let Some(request) = request
                && !shapes.contains(&request.shape)
            {
                shapes.insert(request.shape);
            }
        }
        Ok(shapes)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Timed {
    pub(crate) start_ns: u64,
    pub(crate) hold_ns: u64,
    pub(crate) request: Request,
}

/// Statistics about the lines read so far.
#[derive(Debug, Default)]
struct Found {
    /// Requests other than watches.
    requests: u64,
    watches: u64,
    /// Time of the earliest Cloud Logging entry; `None` for other logs.
    gke_since_ns: Option<u64>,
    left_out: BTreeMap<LeftOut, u64>,
    newest_ns: u64,
    last_ns: u64,
    /// The largest amount by which a request started before one on an earlier line.
    disorder: Duration,
    /// Time at which the previous line was written.
    previous_ns: u64,
    /// Number of lines written later, and earlier, than the previous line.
    rises: u64,
    falls: u64,
}

impl Found {
    fn leave_out(&mut self, why: LeftOut) {
        *self.left_out.entry(why).or_default() += 1;
    }

    fn add_time(&mut self, record: &Record<'_>) {
        let ns = record.end_ns;
        self.last_ns = self.last_ns.max(ns);
        self.rises += u64::from(ns > self.previous_ns);
        self.falls += u64::from(ns < self.previous_ns);
        self.previous_ns = ns;
        if record.is_of_gke {
            self.gke_since_ns = Some(self.gke_since_ns.map_or(ns, |since| since.min(ns)));
        }
    }

    fn is_newest_first(&self) -> bool {
        self.falls > 2 * self.rises
    }

    fn add(&mut self, start_ns: u64) {
        self.requests += 1;
        self.newest_ns = self.newest_ns.max(start_ns);
        let behind = Duration::from_nanos(self.newest_ns - start_ns);
        self.disorder = self.disorder.max(behind);
    }

    fn is_nothing(&self) -> bool {
        self.requests + self.watches == 0
    }

    /// Returns a warning if some requests cannot be sent at their recorded times.
    fn disorder(&self) -> Option<String> {
        // No warning for a newest-first log: it is either sorted completely, so that no request is late, or rejected.
        (self.disorder > FAR && !self.is_newest_first()).then(|| {
            format!(
                "lines are up to {} s out of order; merge the logs of multiple servers by timestamp",
                self.disorder.as_secs()
            )
        })
    }
}

pub(crate) struct Log {
    rules: Rules,
    lines: Lines,
    watches: Watches,
    waiting: BinaryHeap<Reverse<Waiting>>,
    /// Total size of the bodies in `buffer`.
    waiting_bytes: usize,
    most_ahead: (usize, usize),
    found: Found,
    is_read: bool,
    pub(crate) first_ns: u64,
    /// Start time of the most recently returned request.
    now_ns: u64,
    /// Number of watches returned so far.
    given_watches: u64,
    is_disorder_said: bool,
}

/// A request in the read-ahead buffer. Requests are ordered by start time, then by their position in the log.
struct Waiting {
    place: (u64, u64),
    request: Request,
}

impl Ord for Waiting {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.place.cmp(&other.place)
    }
}

impl PartialOrd for Waiting {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Waiting {
    fn eq(&self, other: &Self) -> bool {
        self.place == other.place
    }
}

impl Eq for Waiting {}

impl Log {
    /// Opens the log, and reads as much as is needed before the first request can be sent.
    pub(crate) fn open(rules: Rules) -> Result<Self, Failure> {
        Self::ahead(rules, MOST_AHEAD, AHEAD_BYTES)
    }

    /// Opens the log, and reads enough of it for a summary.
    pub(crate) fn look(rules: Rules) -> Result<Self, Failure> {
        Self::ahead(rules, MOST_AHEAD, 0)
    }

    fn ahead(
        rules: Rules,
        most_ahead: (usize, usize),
        watches_ahead: u64,
    ) -> Result<Self, Failure> {
        let mut log = Self {
            lines: Lines::open(&rules.log)?,
            watches: Watches::open(&rules.log)?,
            rules,
            waiting: BinaryHeap::new(),
            waiting_bytes: 0,
            most_ahead,
            found: Found::default(),
            is_read: false,
            first_ns: 0,
            now_ns: 0,
            given_watches: 0,
            is_disorder_said: false,
        };
        let mut lines = 0;
        while log.has_room() && (lines < BEGINNING_LINES || log.found.is_nothing()) {
            log.read()?;
            lines += 1;
        }
        if log.found.is_newest_first() && !log.is_read {
            return Err(Failure::invalid_config(
                "log",
                format!(
                    "{} is ordered newest first and is too long to sort; export it oldest first (`gcloud logging read \
                     --order=asc`), or reverse it with `tac`",
                    log.rules.log
                ),
            ));
        }
        log.watches.last_ns = log.found.last_ns;
        // Once the whole log has been read, go one byte further so that the watch scanner also reaches the end.
        let end = log.lines.bytes + watches_ahead + u64::from(log.is_read);
        log.watches.read(&log.rules, end, u64::MAX)?;
        let other = log.waiting.peek().map(|Reverse(first)| first.place.0);
        let since_ns = other.map_or(0, |other| other.saturating_sub(OLDER_NS));
        // In Cloud Logging, watches that predate the log have the start time 0. They start at the log's earliest entry.
        let is_unknown = log.watches.first_since(since_ns) == Some(0);
        let unknown = log.found.gke_since_ns.filter(|_| is_unknown);
        let known = log
            .watches
            .first_since(since_ns + u64::from(unknown.is_some()));
        let firsts = [other, known, unknown].into_iter().flatten();
        log.first_ns = firsts.min().unwrap_or(log.found.last_ns);
        log.now_ns = log.first_ns;
        Ok(log)
    }

    /// Returns true if the whole log has been read.
    pub(crate) fn is_read(&self) -> bool {
        self.is_read
    }

    /// Returns true if the lines read so far contain nothing to send.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.watches.len() == 0
    }

    pub(crate) fn wants_revision(&self) -> bool {
        self.watches.want_revision()
    }

    /// Returns the shapes of the requests read so far. This covers the whole log if it is short, or if users are
    /// impersonated.
    pub(crate) fn shapes(&self) -> Result<BTreeSet<Shape>, Failure> {
        if self.rules.impersonate && !self.is_read {
            return self.rules.all_shapes();
        }
        let waiting = self.waiting.iter().map(|Reverse(one)| &one.request.shape);
        let shapes: BTreeSet<&Shape> = waiting.chain(self.watches.shapes()).collect();
        Ok(shapes.into_iter().cloned().collect())
    }

    fn has_room(&self) -> bool {
        let (requests, bytes) = self.most_ahead;
        !self.is_read && self.waiting.len() < requests && self.waiting_bytes < bytes
    }

    /// Returns the next request, or `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<Timed>, Failure> {
        let (before, mut lines) = (self.found.requests, 0);
        while self.has_room()
            && (self.waiting.is_empty()
                || self.found.requests == before && lines < LINES_PER_REQUEST)
        {
            self.read()?;
            lines += 1;
        }
        self.read_watches(lines.max(LINES_PER_REQUEST))?;
        let waiting = self.waiting.peek().map(|Reverse(waiting)| waiting.place.0);
        let watch = self.watches.first_since(0);
        if watch.is_some_and(|watch| waiting.is_none_or(|waiting| watch <= waiting)) {
            self.given_watches += 1;
            let watch = self.watches.pop(self.now_ns);
            self.now_ns = watch.as_ref().map_or(self.now_ns, |watch| watch.start_ns);
            return Ok(watch);
        }
        Ok(self.waiting.pop().map(|Reverse(waiting)| {
            self.waiting_bytes -= waiting.request.body.len();
            self.now_ns = self.now_ns.max(waiting.place.0);
            Timed {
                start_ns: waiting.place.0,
                hold_ns: 0,
                request: waiting.request,
            }
        }))
    }

    fn read_watches(&mut self, most_lines: u64) -> Result<(), Failure> {
        let ahead = self.lines.bytes + AHEAD_BYTES;
        self.watches.read(&self.rules, ahead, most_lines)
    }

    fn read(&mut self) -> Result<(), Failure> {
        let Some(line) = self.lines.next()? else {
            self.is_read = true;
            return Ok(());
        };
        let mut record = match Record::of_line(line) {
            Ok(Some(record)) => record,
            Ok(None) => return Ok(()),
            Err(why) => {
                self.found.leave_out(why);
                return Ok(());
            }
        };
        self.found.add_time(&record);
        if record.is_open {
            return Ok(());
        }
        match self.rules.request(&mut record) {
            Err(why) => self.found.leave_out(why),
            Ok(_) if record.verb == "watch" => self.found.watches += 1,
            Ok(request) => {
                self.found.add(record.start_ns);
                let place = (record.start_ns, self.found.requests);
                self.waiting_bytes += request.body.len();
                self.waiting.push(Reverse(Waiting { place, request }));
            }
        }
        Ok(())
    }

    /// Returns a warning the first time that the log is found to be out of order.
    pub(crate) fn new_disorder(&mut self) -> Option<String> {
        if self.is_disorder_said {
            return None;
        }
        let disorder = self.found.disorder()?;
        self.is_disorder_said = true;
        Some(format!("{}: {disorder}", self.rules.log))
    }

    /// Summarises the requests that are replayed and skipped, as far as the log has been read.
    pub(crate) fn summary(&self) -> String {
        let Found {
            requests,
            left_out,
            last_ns,
            ..
        } = &self.found;
        let disorder = self.found.disorder();
        let watches = self.given_watches + self.watches.len() as u64;
        let seconds = last_ns.saturating_sub(self.first_ns) as f64 / 1e9;
        let log = &self.rules.log;
        let mut text = if self.is_read {
            let requests = requests + watches;
            format!("{log}: {requests} requests in {seconds:.1} s (watches: {watches})")
        } else {
            format!(
                "{log}: {requests} requests in its first {seconds:.1} s, excluding watches; the rest is read during the replay"
            )
        };
        if let Some(disorder) = disorder {
            text.push_str(&format!("; {disorder}"));
        }
        if self.found.gke_since_ns.is_some() {
            text.push_str(
                "; Cloud Logging does not record query strings, so requests are sent without selectors, limits or resource versions",
            );
        }
        let left_out = left_out.iter().map(|(what, count)| (*what, *count));
        for (number, (what, count)) in left_out.chain(self.lines.skipped()).enumerate() {
            text.push_str(if number == 0 { "; skipped: " } else { ", " });
            text.push_str(&format!("{count} x {what}"));
        }
        text
    }
}

#[cfg(test)]
mod tests;
