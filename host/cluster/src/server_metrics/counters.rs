//! The API server's counters and histograms, which only increase while its process runs.

use std::collections::BTreeMap;

use super::{buckets::Buckets, cores::CoreTimes};

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestKey {
    /// `GET`, `LIST`, `WATCH`, `POST`, `PUT`, `PATCH`, `APPLY`, `DELETE`, `DELETECOLLECTION`, `CONNECT`.
    pub verb: String,
    /// Empty for the core group.
    pub group: String,
    /// Plural; empty for requests such as `/metrics`.
    pub resource: String,
    pub subresource: String,
}

impl RequestKey {
    /// Returns the resource for display, such as `deployments.apps` or `pods/log`.
    pub fn what(&self) -> String {
        let mut what = self.resource.clone();
        if !self.group.is_empty() {
            what.push('.');
            what.push_str(&self.group);
        }
        if !self.subresource.is_empty() {
            what.push('/');
            what.push_str(&self.subresource);
        }
        what
    }
}

/// Labels of requests that API Priority and Fairness rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RejectedKey {
    pub priority_level: String,
    pub flow_schema: String,
    /// `queue-full`, `concurrency-limit`, `time-out`, `cancelled`.
    pub reason: String,
}

/// Labels of requests that API Priority and Fairness queued.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WaitKey {
    pub priority_level: String,
    /// Whether the request was eventually executed.
    pub executed: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WebhookKey {
    /// The name from the webhook configuration or, for a conversion webhook, the name of the CRD.
    pub webhook: String,
    /// `admit` (mutating), `validating` or `conversion`.
    pub kind: String,
}

/// Labels of requests that the server sent to etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EtcdKey {
    /// `get`, `list`, `create`, `update`, `delete`, …
    pub operation: String,
    /// As the server reports it: `core.Pod`, `deployments.apps`.
    pub kind: String,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Requests {
    /// By status code.
    pub by_code: BTreeMap<String, f64>,
    /// Seconds from the first byte received to the last byte written; for a watch, how long it was open. Keyed by
    /// scope: `resource`, `namespace` or `cluster`.
    pub times: BTreeMap<String, Buckets>,
}

impl Requests {
    pub fn count(&self) -> f64 {
        total(self.by_code.values().copied())
    }

    /// Returns the latency histogram over all scopes.
    pub fn all_times(&self) -> Buckets {
        let mut all = Buckets::default();
        for times in self.times.values() {
            all.add(times);
        }
        all
    }

    pub fn add(&mut self, other: &Self) {
        add_rows(&mut self.by_code, &other.by_code, more);
        add_rows(&mut self.times, &other.times, Buckets::add);
    }

    fn since(&self, earlier: &Self) -> Option<Self> {
        Some(Self {
            by_code: rows_since(&self.by_code, &earlier.by_code, less)?,
            times: rows_since(&self.times, &earlier.times, Buckets::since)?,
        })
    }
}

/// Returns the increase of each series, or `None` if a counter decreased, as it does after a restart.
fn rows_since<K: Ord + Clone, V: Default>(
    now: &BTreeMap<K, V>,
    earlier: &BTreeMap<K, V>,
    since: impl Fn(&V, &V) -> Option<V>,
) -> Option<BTreeMap<K, V>> {
    let nothing = V::default();
    now.iter()
        .map(|(key, value)| {
            let gained = since(value, earlier.get(key).unwrap_or(&nothing))?;
            Some((key.clone(), gained))
        })
        .collect()
}

fn add_rows<K: Ord + Clone, V: Default>(
    ours: &mut BTreeMap<K, V>,
    theirs: &BTreeMap<K, V>,
    add: impl Fn(&mut V, &V),
) {
    for (key, value) in theirs {
        add(ours.entry(key.clone()).or_default(), value);
    }
}

fn less(now: &f64, before: &f64) -> Option<f64> {
    (now >= before).then_some(now - before)
}

fn more(ours: &mut f64, theirs: &f64) {
    *ours += theirs;
}

/// `Iterator::sum` returns -0 for an empty iterator, which would show up in reports.
fn total(counts: impl Iterator<Item = f64>) -> f64 {
    counts.fold(0.0, |all, count| all + count)
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Counters {
    /// User and system CPU time of the process; `None` if the server does not expose it.
    pub cpu_seconds: Option<f64>,
    /// The last garbage collection cycle in which Go's GC CPU limiter was active, which happens under memory pressure.
    pub limited_gc_cycle: f64,
    /// Seconds that runnable goroutines waited for a CPU.
    pub core_waits: Buckets,
    /// Kernel CPU statistics of the server; `None` if it does not run on this machine.
    pub core_times: Option<CoreTimes>,
    /// Kernel CPU statistics of the server's etcd.
    pub etcd_core_times: Option<CoreTimes>,
    pub requests: BTreeMap<RequestKey, Requests>,
    pub rejected: BTreeMap<RejectedKey, f64>,
    /// Seconds that requests waited in API Priority and Fairness queues.
    pub waits: BTreeMap<WaitKey, Buckets>,
    /// Seat utilisation by priority level, with one observation per nanosecond.
    pub seats_used: BTreeMap<String, Buckets>,
    /// Webhook latency in seconds.
    pub webhooks: BTreeMap<WebhookKey, Buckets>,
    /// etcd request latency in seconds.
    pub etcd: BTreeMap<EtcdKey, Buckets>,
    /// Number of times that the watch cache was initialised from etcd, by resource.
    pub cache_initializations: BTreeMap<String, f64>,
    /// Number of watches that the server terminated because their clients were too slow, by resource.
    pub terminated_watchers: BTreeMap<String, f64>,
}

impl Counters {
    /// Returns the increase since `earlier`, and whether the server restarted in between. After a restart, the result
    /// contains only the counts since the restart.
    pub fn since(&self, earlier: &Self) -> (Self, bool) {
        self.without(earlier)
            .map_or_else(|| (self.clone(), true), |counters| (counters, false))
    }

    /// Returns `None` if a counter decreased.
    fn without(&self, earlier: &Self) -> Option<Self> {
        // A counter that has disappeared also indicates a restart.
        let are_kept = earlier
            .requests
            .keys()
            .all(|key| self.requests.contains_key(key));
        let cpu_seconds = match (self.cpu_seconds, earlier.cpu_seconds) {
            (Some(now), Some(before)) => Some(less(&now, &before)?),
            (now, _) => now,
        };
        are_kept.then_some(Self {
            cpu_seconds,
            limited_gc_cycle: less(&self.limited_gc_cycle, &earlier.limited_gc_cycle)?,
            core_waits: self.core_waits.since(&earlier.core_waits)?,
            core_times: between(self.core_times.as_ref(), earlier.core_times.as_ref()),
            etcd_core_times: between(
                self.etcd_core_times.as_ref(),
                earlier.etcd_core_times.as_ref(),
            ),
            requests: rows_since(&self.requests, &earlier.requests, Requests::since)?,
            rejected: rows_since(&self.rejected, &earlier.rejected, less)?,
            waits: rows_since(&self.waits, &earlier.waits, Buckets::since)?,
            seats_used: rows_since(&self.seats_used, &earlier.seats_used, Buckets::since)?,
            webhooks: rows_since(&self.webhooks, &earlier.webhooks, Buckets::since)?,
            etcd: rows_since(&self.etcd, &earlier.etcd, Buckets::since)?,
            cache_initializations: rows_since(
                &self.cache_initializations,
                &earlier.cache_initializations,
                less,
            )?,
            terminated_watchers: rows_since(
                &self.terminated_watchers,
                &earlier.terminated_watchers,
                less,
            )?,
        })
    }

    /// Adds the counters of another instance or of a later interval.
    pub fn add(&mut self, other: &Self) {
        if let Some(seconds) = other.cpu_seconds {
            *self.cpu_seconds.get_or_insert(0.0) += seconds;
        }
        self.limited_gc_cycle += other.limited_gc_cycle;
        self.core_waits.add(&other.core_waits);
        for (ours, theirs) in [
            (&mut self.core_times, &other.core_times),
            (&mut self.etcd_core_times, &other.etcd_core_times),
        ] {
            if let Some(times) = theirs {
                ours.get_or_insert_default().add(times);
            }
        }
        add_rows(&mut self.requests, &other.requests, Requests::add);
        add_rows(&mut self.rejected, &other.rejected, more);
        add_rows(&mut self.waits, &other.waits, Buckets::add);
        add_rows(&mut self.seats_used, &other.seats_used, Buckets::add);
        add_rows(&mut self.webhooks, &other.webhooks, Buckets::add);
        add_rows(&mut self.etcd, &other.etcd, Buckets::add);
        let (ours, theirs) = (
            &mut self.cache_initializations,
            &other.cache_initializations,
        );
        add_rows(ours, theirs, more);
        let (ours, theirs) = (&mut self.terminated_watchers, &other.terminated_watchers);
        add_rows(ours, theirs, more);
    }

    /// Returns the number of completed resource requests. Excludes watches, which are only counted when they end.
    pub fn answered(&self) -> f64 {
        let requests = self.requests.iter();
        let answered = requests.filter(|(key, _)| key.verb != "WATCH" && !key.resource.is_empty());
        total(answered.map(|(_, requests)| requests.count()))
    }

    /// Returns the latency of resource requests, excluding `WATCH` and `CONNECT`.
    pub fn times(&self) -> Buckets {
        let mut all = Buckets::default();
        for (key, requests) in &self.requests {
            if key.verb != "WATCH" && key.verb != "CONNECT" && !key.resource.is_empty() {
                all.add(&requests.all_times());
            }
        }
        all
    }
}

fn between(now: Option<&CoreTimes>, before: Option<&CoreTimes>) -> Option<CoreTimes> {
    now.zip(before).map(|(now, before)| now.since(before))
}
