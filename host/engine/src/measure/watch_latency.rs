//! Measures watch delivery latency: the time from a write until a watch of the resource receives the change.
//!
//! The response to a write and the corresponding watch event carry the same `resourceVersion`. Shards record the
//! versions with timestamps. The engine matches them once per interval, because the write and the watch may be on
//! different shards.
//!
//! A `Scope` is a resource in one namespace or in all. Its `subset` is a hash: of the selectors of a watch, or of the
//! *target* of a write, which is the object or the collection in which the write creates one. Its `run` is the run label
//! that a watch selects, or that a written object has.
//!
//! A watch has stalled if it received nothing for some time until its end, although writes in its scope continued.
//! The events of those writes are counted as missing. So are the events that a watch skips, loses by an early end, or
//! still lacks after a brief wait at the end of the load.

mod last_writes;
mod run_label;
mod scope;
mod selections;
mod tracked_watch;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet, VecDeque, btree_map::Entry},
    mem,
    rc::Rc,
    time::{Duration, Instant},
};

use http::Method;

pub(crate) use self::{
    last_writes::LastWrites,
    run_label::RunLabel,
    tracked_watch::{LAST_EVENTS_POLL, TrackedWatch},
};
use self::{scope::Scope, selections::Selections, tracked_watch::MAX_LAST_EVENTS_WAIT};
use crate::{
    histogram::TimeHistogram,
    request::{ApiPath, ExchangeKind, Template},
};

/// Maximum number of tracked writes. An event that arrives after this many later writes is not measured.
const MAX_TRACKED_WRITES: usize = 1 << 18;
/// How long an event may precede the response to its write. Events that stay unmatched for longer are changes by other
/// clients.
const MAX_LEAD: Duration = Duration::from_secs(5);
/// Maximum number of events that wait for the response to their write.
const MAX_UNMATCHED_EVENTS: usize = 1 << 20;
/// An event may still be in flight for this long, or for twice the highest measured latency if that is longer.
const MIN_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// Number of writes per shard that show whether the watches have caught up.
const MAX_RECENT_WRITES: usize = 64;
/// The default of kube-apiserver's `--min-request-timeout`.
const MIN_SERVER_TIMEOUT: Duration = Duration::from_secs(1800);

/// A `resourceVersion` and the index of its resource. A server may store some resources in a separate etcd.
type Version = (u64, u32);

/// The latest writes of a shard, with their versions.
pub(crate) type RecentWrites = VecDeque<(u64, Write)>;

/// The resource versions that a shard recorded in one interval.
#[derive(Debug, Default)]
pub(crate) struct RecordedVersions {
    writes: Vec<(Version, Write)>,
    events: Vec<ReceivedEvent>,
    ended_watches: Vec<EndedWatch>,
}

/// A successful write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    sent_at: Instant,
    ended_at: Instant,
    scope: Option<Scope>,
    /// Unlike an update, a create cannot return the version of an existing object.
    is_create: bool,
}

impl Write {
    /// Returns `None` for a dry run, which causes no event.
    pub(crate) fn new(
        method: &Method,
        (path, query): (&str, &str),
        sent_at: Instant,
        ended_at: Instant,
    ) -> Option<Self> {
        scope::parameter(query, "dryRun").is_none().then(|| Self {
            sent_at,
            ended_at,
            scope: Scope::from_write(method, path),
            is_create: method == Method::POST,
        })
    }

    pub(crate) fn with_run(mut self, run: Option<RunLabel>) -> Self {
        if let Some(scope) = &mut self.scope {
            scope.run = run;
        }
        self
    }

    fn target(&self) -> Option<u64> {
        self.scope?.subset
    }
}

/// An event of a watch, other than a bookmark or an error.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObjectEvent {
    /// `None` if the version is too far from the start of a large object.
    pub(crate) version: Option<u64>,
    is_modified: bool,
    /// The object was deleted, or has left the selection of the watch.
    is_deleted: bool,
}

impl ObjectEvent {
    /// `start` contains the type of the event.
    pub(crate) fn new(start: &[u8], version: Option<u64>) -> Self {
        let has_type = |name: &[u8]| start.windows(name.len()).any(|window| window == name);
        Self {
            version,
            is_modified: has_type(b"MODIFIED"),
            is_deleted: has_type(b"DELETED"),
        }
    }
}

/// The state of a watch that the server has accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WatchProgress {
    scope: Scope,
    started_at: Instant,
    /// From this age, the server may end the watch.
    timeout: Duration,
    highest_version: u64,
    last_read_at: Instant,
    /// Whether it is known which events the watch should have received, and which it has.
    is_accountable: bool,
    /// Whether the initial events, which have no order, are over.
    is_ordered: bool,
    /// How long the watch has waited for its last events.
    waited: Duration,
}

impl WatchProgress {
    pub(crate) fn start(
        path: &str,
        query: &str,
        started_at: Instant,
        is_throttled: bool,
    ) -> Option<Self> {
        // Without a version, the first events are the existing objects.
        let version = scope::parameter(query, "resourceVersion");
        let timeout = scope::parameter(query, "timeoutSeconds").and_then(|text| text.parse().ok());
        Some(Self {
            timeout: timeout
                .filter(|seconds| *seconds > 0)
                .map_or(MIN_SERVER_TIMEOUT, Duration::from_secs),
            scope: Scope::from_watch(path, query)?,
            started_at,
            highest_version: version.and_then(|text| text.parse().ok()).unwrap_or(0),
            last_read_at: Instant::now(),
            is_accountable: !is_throttled,
            is_ordered: false,
            waited: Duration::ZERO,
        })
    }

    /// True if the watch was still behind at the end of the wait for its last events.
    fn has_waited_in_vain(&self) -> bool {
        self.waited >= MAX_LAST_EVENTS_WAIT
    }
}

/// A watch that received nothing for some time before it ended, that was cut off, or that did not catch up.
#[derive(Clone, Copy, Debug)]
struct EndedWatch {
    progress: WatchProgress,
    ended_at: Instant,
    /// The server or the network ended the watch before its timeout.
    was_cut_off: bool,
}

#[derive(Clone, Copy, Debug)]
struct ReceivedEvent {
    version: Version,
    received_at: Instant,
    /// When the watch started. A watch also delivers objects that were written before its start.
    watch_start: Instant,
    scope: Scope,
    /// The version of the watch's previous event, if all versions of the watch are known.
    previous_version: Option<u64>,
    /// See [`WatchProgress::is_ordered`].
    is_ordered: bool,
    is_deleted: bool,
}

/// Records the object versions of one resource.
#[derive(Clone, Debug)]
pub(crate) struct VersionLog {
    resource: u32,
    versions: Rc<RefCell<RecordedVersions>>,
    recent_writes: Rc<RefCell<RecentWrites>>,
}

impl VersionLog {
    /// Returns a log for each write or watch template whose resource is both written and watched, and `None` for other
    /// templates.
    pub(crate) fn for_templates(
        templates: &[Template],
        versions: &Rc<RefCell<RecordedVersions>>,
    ) -> impl Iterator<Item = Option<Self>> {
        let resources = |predicate: fn(&Template) -> bool| -> BTreeSet<_> {
            let matching = templates.iter().filter(|template| predicate(template));
            matching.filter_map(resource).collect()
        };
        let (written, watched) = (resources(is_write), resources(is_watch));
        // Sorted, so that a resource has the same index on all shards.
        let both: Vec<_> = written.intersection(&watched).copied().collect();
        let recent_writes = Rc::default();
        templates.iter().map(move |template| {
            let resource = resource(template).filter(|_| is_write(template) || is_watch(template));
            Some(Self {
                resource: both.binary_search(&resource?).ok()? as u32,
                versions: Rc::clone(versions),
                recent_writes: Rc::clone(&recent_writes),
            })
        })
    }

    pub(crate) fn record_write(&self, version: u64, write: Write) {
        let mut versions = self.versions.borrow_mut();
        versions.writes.push(((version, self.resource), write));
        let mut recent_writes = self.recent_writes.borrow_mut();
        recent_writes.truncate(MAX_RECENT_WRITES - 1);
        recent_writes.push_front((version, write));
    }

    /// All logs of a shard share these writes.
    pub(crate) fn take_recent_writes(&self) -> RecentWrites {
        self.recent_writes.take()
    }

    /// Records the end of a watch that may have missed events. `is_cancelled` means that the client ended the watch.
    fn record_watch_end(&self, progress: WatchProgress, ended_at: Instant, is_cancelled: bool) {
        if !progress.is_accountable {
            return;
        }
        let age = ended_at.saturating_duration_since(progress.started_at);
        // The server's timer starts before the response headers arrive.
        let was_cut_off = !is_cancelled && age + MIN_GRACE_PERIOD < progress.timeout;
        if was_cut_off
            || progress.has_waited_in_vain()
            || ended_at.saturating_duration_since(progress.last_read_at) > MIN_GRACE_PERIOD
        {
            let watch = EndedWatch {
                progress,
                ended_at,
                was_cut_off,
            };
            self.versions.borrow_mut().ended_watches.push(watch);
        }
    }

    /// Records the events in one chunk of a watch's response.
    fn record_events(
        &self,
        watch: &mut WatchProgress,
        received: impl Iterator<Item = ObjectEvent>,
        received_at: Instant,
    ) {
        // The kernel's timestamp would make a watch with a backlog in the load generator appear silent.
        watch.last_read_at = Instant::now();
        let events = &mut self.versions.borrow_mut().events;
        for event in received {
            let Some(version) = event.version else {
                watch.is_accountable = false;
                continue;
            };
            events.push(ReceivedEvent {
                version: (version, self.resource),
                received_at,
                watch_start: watch.started_at,
                scope: watch.scope,
                previous_version: watch.is_accountable.then_some(watch.highest_version),
                is_ordered: watch.is_ordered,
                is_deleted: event.is_deleted,
            });
            // Initial events are always `ADDED`, so any other type shows that they are over.
            watch.is_ordered |= event.is_modified || event.is_deleted;
            watch.highest_version = watch.highest_version.max(version);
        }
    }
}

fn is_write(template: &Template) -> bool {
    let writes = [Method::POST, Method::PUT, Method::PATCH, Method::DELETE];
    template.kind == ExchangeKind::Request && writes.contains(&template.method)
}

fn is_watch(template: &Template) -> bool {
    matches!(template.kind, ExchangeKind::Watch { .. })
}

/// API group and resource in the path of a template.
fn resource(template: &Template) -> Option<(&str, &str)> {
    ApiPath::parse(template.path.path()).map(|path| (path.group, path.resource))
}

/// The write-to-watch latencies of a phase.
#[derive(Debug, Default)]
pub(crate) struct DeliveryTracker {
    writes: BTreeMap<Version, Write>,
    /// Events without a known write.
    unmatched: Vec<ReceivedEvent>,
    ended_watches: Vec<EndedWatch>,
    selections: Selections,
    pub(crate) latencies: TimeHistogram,
    /// Number of events that the watches never received.
    pub(crate) missing: u64,
}

impl DeliveryTracker {
    /// Drains the versions that a shard recorded. The shard reuses the buffers for the next interval.
    pub(crate) fn add(&mut self, versions: &mut RecordedVersions) {
        for (version, write) in versions.writes.drain(..) {
            // A later no-op write returns the object's current version, so the first write wins.
            if let Entry::Vacant(entry) = self.writes.entry(version)
                && let Some(target) = entry.insert(write).target()
            {
                self.selections.add_write(target, version.0);
            }
        }
        while self.writes.len() > MAX_TRACKED_WRITES {
            self.writes.pop_first();
        }
        self.unmatched.append(&mut versions.events);
        self.ended_watches.append(&mut versions.ended_watches);
    }

    /// Counts the missing events of the watches that have ended since the last call.
    pub(crate) fn count_missing(&mut self) {
        for watch in mem::take(&mut self.ended_watches) {
            self.missing += self.overdue_events(&watch);
        }
    }

    /// Returns the number of events that an ended watch should have received by its end, but did not.
    fn overdue_events(&self, watch: &EndedWatch) -> u64 {
        let WatchProgress {
            scope,
            highest_version,
            started_at,
            last_read_at,
            ..
        } = watch.progress;
        let has_waited = watch.progress.has_waited_in_vain();
        // A watch that was cut off, or did not catch up, may also lack the events of writes before its last read.
        let since = if watch.was_cut_off || has_waited {
            started_at
        } else {
            last_read_at
        };
        let may_lack_events = |selector| self.selections.may_lack_events(selector, highest_version);
        // For selectors other than the run label, only earlier matches show which writes cause an event.
        if scope.run.is_none() && !scope.subset.is_none_or(may_lack_events) {
            return 0;
        }
        // The range excludes a no-op write, which returns a version that the watch has already passed.
        let undelivered = self
            .writes
            .range((highest_version, u32::MAX)..)
            .rev()
            .take_while(|(_, write)| write.ended_at > since)
            .filter(|(_, write)| write.sent_at > since && write.sent_at < watch.ended_at)
            .filter(|(_, write)| write.scope.is_some_and(|written| scope.contains(written)));
        let Some(last_sent_at) = undelivered.clone().map(|(_, write)| write.sent_at).max() else {
            return 0;
        };
        // Without the wait, the age of an event ends with the last write, because a paused load generator reads no events.
        let (until, grace_period) = if has_waited {
            (watch.ended_at, MIN_GRACE_PERIOD)
        } else {
            let max_latency = Duration::from_nanos(self.latencies.max());
            (last_sent_at, MIN_GRACE_PERIOD.max(max_latency * 2))
        };
        let is_overdue = |write: &Write| {
            watch.was_cut_off || until.saturating_duration_since(write.ended_at) > grace_period
        };
        match scope.subset {
            None => undelivered.filter(|(_, write)| is_overdue(write)).count() as u64,
            Some(selector) => {
                let has_label =
                    |write: &Write| write.scope.is_some_and(|written| scope.selects(written));
                let labelled = (undelivered.clone())
                    .filter(|(_, write)| has_label(write) && is_overdue(write))
                    .count() as u64;
                let targets = undelivered.filter_map(|((version, _), write)| {
                    Some((*version, write.target()?, is_overdue(write)))
                });
                self.selections
                    .expected_events(selector, targets, watch.was_cut_off)
                    .max(labelled)
            }
        }
    }

    /// Records the latency of each event whose write is known by now.
    pub(crate) fn match_events(&mut self) {
        if self.unmatched.is_empty() {
            return;
        }
        let now = Instant::now();
        let mut latencies_ns = Vec::new();
        let mut unmatched = mem::take(&mut self.unmatched);
        unmatched.retain(|event| match self.writes.get(&event.version) {
            None => {
                self.selections.add_event(event, None);
                now.saturating_duration_since(event.received_at) < MAX_LEAD
            }
            Some(write) => {
                let sent_at = write.sent_at;
                // Skip a write from before the watch started, and a no-op write that followed the event of its version.
                if event.watch_start <= sent_at && sent_at <= event.received_at {
                    latencies_ns.push((event.received_at - sent_at).as_nanos() as u64);
                    if event.is_ordered || write.is_create {
                        self.missing += count_skipped(&self.writes, event);
                    }
                }
                self.selections.add_event(event, Some(write));
                false
            }
        });
        unmatched.drain(..unmatched.len().saturating_sub(MAX_UNMATCHED_EVENTS));
        self.unmatched = unmatched;
        self.latencies.extend(latencies_ns);
    }
}

/// A watch delivers its events in the order of their versions, so the writes between two of its events are lost.
fn count_skipped(writes: &BTreeMap<Version, Write>, event: &ReceivedEvent) -> u64 {
    let (version, _) = event.version;
    let first = event
        .previous_version
        .map(|previous| previous.saturating_add(1));
    let has_known_selection = event.scope.subset.is_none() || event.scope.run.is_some();
    let Some(first) = first.filter(|first| *first < version && has_known_selection) else {
        return 0;
    };
    writes
        .range((first, 0)..(version, 0))
        .rev()
        .take_while(|(_, write)| write.sent_at >= event.watch_start)
        .filter(|(_, write)| write.scope.is_some_and(|scope| event.scope.selects(scope)))
        .count() as u64
}

#[cfg(test)]
mod tests;
