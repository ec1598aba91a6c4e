//! Measures watch delivery latency: the time from a write until a watch of the resource receives the change.
//!
//! The response to a write and the corresponding watch event carry the same `resourceVersion`. Shards record the
//! versions with timestamps. The engine matches them once per interval, because the write and the watch may be on
//! different shards.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    mem,
    rc::Rc,
    time::{Duration, Instant},
};

use http::Method;

use crate::{
    histogram::TimeHistogram,
    request::{ExchangeKind, Template},
};

/// Maximum number of tracked writes. An event that arrives after this many later writes is not measured.
const MAX_WRITTEN: usize = 1 << 18;
/// How long an event may precede the response to its write. Events that stay unmatched for longer are changes by other
/// clients.
const MAX_LEAD: Duration = Duration::from_secs(5);
/// Maximum number of events that wait for the response to their write.
const MAX_WAITING: usize = 1 << 20;

/// A `resourceVersion` and the index of its resource. A server may store some resources in a separate etcd.
type Version = (u64, u32);

/// The resource versions that a shard recorded in one interval.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// The version and send time of each write.
    written: Vec<(Version, Instant)>,
    heard: Vec<Heard>,
}

#[derive(Clone, Copy, Debug)]
struct Heard {
    version: Version,
    at: Instant,
    /// When the watch started. A watch also delivers objects that were written before its start.
    since: Instant,
}

/// Records the object versions of one resource.
#[derive(Clone, Debug)]
pub(crate) struct VersionLog {
    resource: u32,
    versions: Rc<RefCell<Versions>>,
}

impl VersionLog {
    /// Returns a log for each write or watch template whose resource is both written and watched, and `None` for other
    /// templates.
    pub(crate) fn of(
        templates: &[Template],
        versions: &Rc<RefCell<Versions>>,
    ) -> impl Iterator<Item = Option<Self>> {
        let resources = |is_wanted: fn(&Template) -> bool| -> BTreeSet<_> {
            let wanted = templates.iter().filter(|template| is_wanted(template));
            wanted.filter_map(resource).collect()
        };
        let (written, watched) = (resources(is_write), resources(is_watch));
        // Sorted, so that a resource has the same index on all shards.
        let both: Vec<_> = written.intersection(&watched).copied().collect();
        templates.iter().map(move |template| {
            let resource = resource(template).filter(|_| is_write(template) || is_watch(template));
            Some(Self {
                resource: both.binary_search(&resource?).ok()? as u32,
                versions: Rc::clone(versions),
            })
        })
    }

    pub(crate) fn written(&self, version: u64, sent: Instant) {
        let mut versions = self.versions.borrow_mut();
        versions.written.push(((version, self.resource), sent));
    }

    pub(crate) fn heard(&self, heard: impl Iterator<Item = u64>, at: Instant, since: Instant) {
        let heard = heard.map(|version| Heard {
            version: (version, self.resource),
            at,
            since,
        });
        self.versions.borrow_mut().heard.extend(heard);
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
    let mut parts = template.path.path().split('/').skip(1);
    let group = match parts.next()? {
        "api" => "",
        "apis" => parts.next()?,
        _ => return None,
    };
    let _version = parts.next()?;
    let resource = parts.next()?;
    let in_namespace = parts.nth(1).filter(|_| resource == "namespaces");
    Some((group, in_namespace.unwrap_or(resource)))
}

/// The write-to-watch latencies of a phase.
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    /// When each write was sent.
    written: BTreeMap<Version, Instant>,
    /// Events without a known write.
    waiting: Vec<Heard>,
    pub(crate) times: TimeHistogram,
}

impl Deliveries {
    /// Drains the versions that a shard recorded. The shard reuses the buffers for the next interval.
    pub(crate) fn add(&mut self, versions: &mut Versions) {
        for (version, sent) in versions.written.drain(..) {
            // A later no-op write returns the object's current version, so the first write wins.
            self.written.entry(version).or_insert(sent);
        }
        while self.written.len() > MAX_WRITTEN {
            self.written.pop_first();
        }
        self.waiting.append(&mut versions.heard);
    }

    /// Records the latency of each event whose write is known by now.
    pub(crate) fn compare(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        let now = Instant::now();
        let mut times_ns = Vec::new();
        let mut waiting = mem::take(&mut self.waiting);
        waiting.retain(|heard| match self.written.get(&heard.version) {
            None => now.saturating_duration_since(heard.at) < MAX_LEAD,
            Some(&sent) => {
                if heard.since <= sent && sent <= heard.at {
                    times_ns.push((heard.at - sent).as_nanos() as u64);
                }
                false
            }
        });
        waiting.drain(..waiting.len().saturating_sub(MAX_WAITING));
        self.waiting = waiting;
        self.times.extend(times_ns);
    }
}

#[cfg(test)]
mod tests;
