//! Numbers of an API server that only grow while it lives.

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
    /// For people: `deployments.apps`, `pods/log`.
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

/// Requests that API Priority and Fairness rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RejectedKey {
    pub priority_level: String,
    pub flow_schema: String,
    /// `queue-full`, `concurrency-limit`, `time-out`, `cancelled`.
    pub reason: String,
}

/// Requests that API Priority and Fairness let wait.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WaitKey {
    pub priority_level: String,
    /// True if the request was carried out in the end.
    pub executed: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WebhookKey {
    /// As its configuration names it, or the definition of the custom resources that it converts.
    pub webhook: String,
    /// `admit` for one that may change objects, `validating` or `conversion`.
    pub kind: String,
}

/// Requests that the server sent to etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EtcdKey {
    /// `get`, `list`, `create`, `update`, `delete`, …
    pub operation: String,
    /// As the server spells it: `core.Pod`, `deployments.apps`.
    pub kind: String,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Requests {
    /// By status code.
    pub by_code: BTreeMap<String, f64>,
    /// Seconds from the first byte received to the last one written; for a watch, how long it was open. By scope:
    /// `resource`, `namespace` or `cluster`.
    pub times: BTreeMap<String, Buckets>,
}

impl Requests {
    pub fn count(&self) -> f64 {
        total(self.by_code.values().copied())
    }

    /// All scopes together.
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

/// The growth of each row; `None` if a counter went back, as after a restart.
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

/// `sum` of nothing is -0, and people would see that.
fn total(counts: impl Iterator<Item = f64>) -> f64 {
    counts.fold(0.0, |all, count| all + count)
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Counters {
    /// User and system time of the process; `None` if the server does not show it.
    pub cpu_seconds: Option<f64>,
    /// The last cycle of garbage collection in which Go had to limit its processor time, as it does when memory is short.
    pub limited_gc_cycle: f64,
    /// Seconds that goroutines were ready and waited for a core.
    pub core_waits: Buckets,
    /// Times of the server's threads; `None` if it is not on this machine.
    pub core_times: Option<CoreTimes>,
    /// Times of the threads of its etcd.
    pub etcd_core_times: Option<CoreTimes>,
    pub requests: BTreeMap<RequestKey, Requests>,
    pub rejected: BTreeMap<RejectedKey, f64>,
    /// Seconds that requests waited in queues of API Priority and Fairness.
    pub waits: BTreeMap<WaitKey, Buckets>,
    /// Share of its seats that a priority level had in use, once for each nanosecond.
    pub seats_used: BTreeMap<String, Buckets>,
    /// Seconds that webhooks took.
    pub webhooks: BTreeMap<WebhookKey, Buckets>,
    /// Seconds that requests to etcd took.
    pub etcd: BTreeMap<EtcdKey, Buckets>,
    /// By resource, how often its watch cache was filled anew from etcd.
    pub cache_initializations: BTreeMap<String, f64>,
    /// By resource, watches that the server ended because their clients were too slow.
    pub terminated_watchers: BTreeMap<String, f64>,
}

impl Counters {
    /// What was added since `earlier`, and whether the server began anew in between. If it did, only what was counted
    /// after that is known.
    pub fn since(&self, earlier: &Self) -> (Self, bool) {
        self.without(earlier)
            .map_or_else(|| (self.clone(), true), |counters| (counters, false))
    }

    /// `None` if a counter went back.
    fn without(&self, earlier: &Self) -> Option<Self> {
        // A counter that is no longer there began anew as well.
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

    /// `other` is of another instance, or of a later time.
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

    /// Number of requests for resources. Watches are left out, since they are counted when they end.
    pub fn answered(&self) -> f64 {
        let requests = self.requests.iter();
        let answered = requests.filter(|(key, _)| key.verb != "WATCH" && !key.resource.is_empty());
        total(answered.map(|(_, requests)| requests.count()))
    }

    /// Times of requests for resources, without watches and connections.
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
