//! Scans a log for watches. A server writes a watch's line when the watch ends, minutes after its start, so the scanner
//! reads far ahead of the other requests. Lines without the word `watch` are skipped.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::Failure;
use memchr::memmem::Finder;

use crate::{
    lines::Lines,
    log::{Rules, Timed},
    record::Record,
    request::{Request, Shape},
};

/// How far to read ahead. Clients end a watch after five to ten minutes, and 1000 req/s produce about 700 KB of log per
/// second.
pub(crate) const AHEAD_BYTES: u64 = 512 << 20;
/// Maximum number of watches in memory; each takes about half a kilobyte.
const MOST: usize = 100_000;

/// The start time of a watch, and an ID that distinguishes watches with the same start time.
type Key = (u64, String);

pub(crate) struct Watches {
    lines: Lines,
    word: Finder<'static>,
    known: BTreeMap<Key, Watch>,
    /// Watches that were sent before their end appeared in the log.
    sent: BTreeSet<Key>,
    /// Start times of the open Cloud Logging watches, by ID.
    starts_ns: BTreeMap<String, u64>,
    /// The latest timestamp in the log so far.
    pub(crate) last_ns: u64,
    /// Number of watches so far, used as the ID of watches that have none.
    count: u64,
    is_read: bool,
}

struct Watch {
    request: Request,
    end: End,
}

#[derive(Clone, Copy)]
enum End {
    At(u64),
    /// The end has not appeared in the log yet. If the client requested a timeout, the server ends the watch at that
    /// time.
    Open(Option<u64>),
}

impl Watches {
    pub(crate) fn open(log: &str) -> Result<Self, Failure> {
        Ok(Self {
            lines: Lines::open(log)?,
            word: Finder::new("watch"),
            known: BTreeMap::new(),
            sent: BTreeSet::new(),
            starts_ns: BTreeMap::new(),
            last_ns: 0,
            count: 0,
            is_read: false,
        })
    }

    /// Scans up to byte `offset`, reading at most `max_lines` lines.
    pub(crate) fn read(&mut self, rules: &Rules, offset: u64, lines: u64) -> Result<(), Failure> {
        for _ in 0..lines {
            if self.is_read || self.lines.bytes >= offset || self.known.len() >= MOST {
                break;
            }
            let Some(line) = self.lines.next()? else {
                self.is_read = true;
                if let Ok(Some(record)) = Record::read(self.lines.last()) {
                    self.last_ns = self.last_ns.max(record.end_ns);
                }
                break;
            };
            if self.word.find(line).is_none() {
                continue;
            }
            let Ok(Some(mut record)) = Record::read(line) else {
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
            if record.is_of_gke {
                // Each of a watch's two entries has only its own timestamp. In a newest-first log, the end comes first.
                if !record.is_open {
                    record.start_ns = self.starts_ns.remove(&id).unwrap_or(record.start_ns);
                } else if let Some(ended) = self.known.remove(&(0, id.clone()))
                    && let End::At(end_ns) = ended.end
                {
                    (record.end_ns, record.is_open) = (end_ns, false);
                } else {
                    self.starts_ns.insert(id.clone(), record.start_ns);
                }
            }
            let key = (record.start_ns, id);
            let end = if record.is_open {
                End::Open(asked_end(&record))
            } else {
                End::At(record.end_ns)
            };
            let is_old = match end {
                End::At(_) => self.sent.remove(&key),
                End::Open(_) => self.sent.contains(&key) || self.known.contains_key(&key),
            };
            if is_old {
                continue;
            }
            if let Ok(request) = rules.request(&mut record) {
                self.known.insert(key, Watch { request, end });
            }
        }
        Ok(())
    }

    pub(crate) fn len(&self) -> usize {
        self.known.len()
    }

    pub(crate) fn shapes(&self) -> impl Iterator<Item = &Shape> {
        self.known.values().map(|watch| &watch.request.shape)
    }

    pub(crate) fn want_revision(&self) -> bool {
        self.known
            .values()
            .any(|watch| watch.request.wants_revision)
    }

    /// Returns the start time of the first watch that starts at or after `ns`.
    pub(crate) fn first_since(&self, ns: u64) -> Option<u64> {
        let mut since = self.known.range((ns, String::new())..);
        since.next().map(|((start_ns, _), _)| *start_ns)
    }

    /// Removes and returns the next watch, with its start time clamped to no earlier than `now_ns`.
    pub(crate) fn pop(&mut self, now_ns: u64) -> Option<Timed> {
        let (key, watch) = self.known.pop_first()?;
        let start_ns = key.0.max(now_ns);
        let end_ns = match watch.end {
            End::At(end_ns) => end_ns,
            // The watch was still open when the log ended.
            End::Open(_) if self.is_read => self.last_ns,
            End::Open(asked_ns) => {
                self.sent.insert(key);
                asked_ns.unwrap_or(self.last_ns)
            }
        };
        Some(Timed {
            start_ns,
            hold_ns: end_ns.saturating_sub(start_ns),
            request: watch.request,
        })
    }
}

/// Returns the time at which the client's `timeoutSeconds` expires.
fn asked_end(record: &Record<'_>) -> Option<u64> {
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
