//! Scans a log for watches. A server writes a watch's line when the watch ends, minutes after its start, so the scanner
//! reads far ahead of the other requests. Lines without the word `watch` are skipped.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::Failure;
use memchr::memmem::Finder;

use crate::{
    line_parser::Record, line_reader::LineReader, ordered_requests::TimedRequest,
    replay_rules::ReplayRules, request_rewrite::Request,
};

/// How far to read ahead. Clients end a watch after five to ten minutes, and 1000 req/s produce about 700 KB of log per
/// second.
pub(crate) const WATCH_READ_AHEAD_BYTES: u64 = 512 << 20;
/// Maximum number of watches in memory; each takes about half a kilobyte.
const MAX_PENDING_WATCHES: usize = 100_000;
/// The start time in the record of a Cloud Logging entry that ends a watch.
const UNKNOWN_START_NS: u64 = 0;

/// The start time of a watch, and an ID that distinguishes watches with the same start time.
type Key = (u64, String);

pub(crate) struct WatchScanner {
    lines: LineReader,
    watch_finder: Finder<'static>,
    pending: BTreeMap<Key, Watch>,
    /// Watches that were sent before their end appeared in the log.
    sent: BTreeSet<Key>,
    /// Start times of the open Cloud Logging watches, by ID.
    starts_ns: BTreeMap<String, u64>,
    /// The latest timestamp in the log so far.
    pub(crate) last_ns: u64,
    /// Number of watches so far, used as the ID of watches that have none.
    count: u64,
    is_fully_read: bool,
}

struct Watch {
    request: Request,
    end: WatchEnd,
}

#[derive(Clone, Copy)]
enum WatchEnd {
    At(u64),
    /// The end has not appeared in the log yet. If the client requested a timeout, the server ends the watch at that
    /// time.
    Open(Option<u64>),
}

impl WatchScanner {
    pub(crate) fn open(log: &str) -> Result<Self, Failure> {
        let watch_finder = Finder::new("watch");
        let mut lines = LineReader::open(log)?;
        lines.required_word = Some(watch_finder.clone());
        Ok(Self {
            lines,
            watch_finder,
            pending: BTreeMap::new(),
            sent: BTreeSet::new(),
            starts_ns: BTreeMap::new(),
            last_ns: 0,
            count: 0,
            is_fully_read: false,
        })
    }

    /// Scans up to byte `offset`, reading at most `max_lines` lines.
    pub(crate) fn scan(
        &mut self,
        rules: &ReplayRules,
        offset: u64,
        max_lines: u64,
    ) -> Result<(), Failure> {
        for _ in 0..max_lines {
            if self.is_fully_read
                || self.lines.bytes_read >= offset
                || self.pending.len() >= MAX_PENDING_WATCHES
            {
                break;
            }
            let Some(line) = self.lines.next()? else {
                self.is_fully_read = true;
                if let Ok(Some(record)) = Record::parse(self.lines.last()) {
                    self.last_ns = self.last_ns.max(record.end_ns);
                }
                break;
            };
            if self.watch_finder.find(line.text).is_none() {
                continue;
            }
            let Ok(Some(mut record)) = line.into_record() else {
                continue;
            };
            self.last_ns = self.last_ns.max(record.end_ns);
            if record.verb != "watch" {
                continue;
            }
            self.count += 1;
            let id = match &*record.id {
                "" => format!("{:020}", self.count),
                id => id.to_owned(),
            };
            if record.is_gke {
                Self::pair_gke_entries(&mut self.starts_ns, &mut self.pending, &mut record, &id);
            }
            let key = (record.start_ns, id);
            let end = if record.is_open {
                WatchEnd::Open(requested_end(&record))
            } else {
                WatchEnd::At(record.end_ns)
            };
            // The end of a watch replaces its pending start, but must not repeat a watch that was already sent.
            let is_duplicate = match end {
                WatchEnd::At(_) => self.sent.remove(&key),
                WatchEnd::Open(_) => self.sent.contains(&key) || self.pending.contains_key(&key),
            };
            if is_duplicate {
                continue;
            }
            if let Ok(request) = rules.build_request(&mut record) {
                self.pending.insert(key, Watch { request, end });
            }
        }
        Ok(())
    }

    /// Completes a Cloud Logging entry with the time of the watch's other entry. Each of the two entries has only its own
    /// timestamp. In a newest-first log, the end comes first, and is pending without a start time.
    fn pair_gke_entries(
        starts_ns: &mut BTreeMap<String, u64>,
        pending: &mut BTreeMap<Key, Watch>,
        record: &mut Record<'_>,
        id: &str,
    ) {
        if !record.is_open {
            record.start_ns = starts_ns.remove(id).unwrap_or(record.start_ns);
        } else if let Some(ended) = pending.remove(&(UNKNOWN_START_NS, id.to_owned()))
            && let WatchEnd::At(end_ns) = ended.end
        {
            (record.end_ns, record.is_open) = (end_ns, false);
        } else {
            starts_ns.insert(id.to_owned(), record.start_ns);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.pending.len()
    }

    pub(crate) fn requests(&self) -> impl Iterator<Item = &Request> {
        self.pending.values().map(|watch| &watch.request)
    }

    pub(crate) fn needs_resource_version(&self) -> bool {
        self.pending
            .values()
            .any(|watch| watch.request.needs_resource_version)
    }

    /// Returns the start time of the first watch that starts at or after `ns`.
    pub(crate) fn first_since(&self, ns: u64) -> Option<u64> {
        let mut since = self.pending.range((ns, String::new())..);
        since.next().map(|((start_ns, _), _)| *start_ns)
    }

    /// Removes and returns the next watch, with its start time clamped to no earlier than `now_ns`.
    pub(crate) fn pop(&mut self, now_ns: u64) -> Option<TimedRequest> {
        let (key, watch) = self.pending.pop_first()?;
        let start_ns = key.0.max(now_ns);
        let end_ns = match watch.end {
            WatchEnd::At(end_ns) => end_ns,
            // The watch was still open when the log ended.
            WatchEnd::Open(_) if self.is_fully_read => self.last_ns,
            WatchEnd::Open(requested_end_ns) => {
                self.sent.insert(key);
                requested_end_ns.unwrap_or(self.last_ns)
            }
        };
        Some(TimedRequest {
            start_ns,
            hold_ns: end_ns.saturating_sub(start_ns),
            request: watch.request,
        })
    }
}

/// Returns the time at which the client's `timeoutSeconds` expires.
fn requested_end(record: &Record<'_>) -> Option<u64> {
    let (_, query) = record.uri.split_once('?')?;
    let mut pairs = query.split('&');
    let seconds = pairs.find_map(|pair| pair.strip_prefix("timeoutSeconds="))?;
    let seconds: u64 = seconds.parse().ok()?;
    Some(
        record
            .start_ns
            .saturating_add(seconds.saturating_mul(1_000_000_000)),
    )
}
