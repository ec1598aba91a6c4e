//! The API server's counters and histograms, which only increase while its process runs.

use std::collections::BTreeMap;

use super::{histogram::Buckets, is_extension_group, kernel_cpu_stats::CpuTimes};

#[derive(
    Clone,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Serialize,
    serde::Deserialize,
)]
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
    /// Returns true for a custom resource, and for a resource of an aggregated API.
    pub fn is_extension(&self) -> bool {
        is_extension_group(&self.group)
    }

    /// Returns the resource for display, such as `deployments.apps` or `pods/log`.
    pub fn qualified_resource(&self) -> String {
        let mut name = self.resource.clone();
        if !self.group.is_empty() {
            name.push('.');
            name.push_str(&self.group);
        }
        if !self.subresource.is_empty() {
            name.push('/');
            name.push_str(&self.subresource);
        }
        name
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
pub struct RequestStats {
    /// By status code.
    pub by_code: BTreeMap<String, f64>,
    /// Seconds from the first byte received to the last byte written; for a watch, how long it was open. Keyed by
    /// scope: `resource`, `namespace` or `cluster`.
    pub latencies: BTreeMap<String, Buckets>,
    /// The same latency without the time in APF queues and admission webhooks. Excludes dry runs.
    pub sli_latency: Buckets,
}

impl RequestStats {
    pub fn count(&self) -> f64 {
        total(self.by_code.values().copied())
    }

    /// Returns the latency histogram over all scopes.
    pub fn merged_latency(&self) -> Buckets {
        let mut merged = Buckets::default();
        for histogram in self.latencies.values() {
            merged.add(histogram);
        }
        merged
    }

    pub fn add(&mut self, other: &Self) {
        add_series(&mut self.by_code, &other.by_code, add_count);
        add_series(&mut self.latencies, &other.latencies, Buckets::add);
        self.sli_latency.add(&other.sli_latency);
    }

    fn since(&self, earlier: &Self) -> Option<Self> {
        Some(Self {
            by_code: series_since(&self.by_code, &earlier.by_code, counter_increase)?,
            latencies: series_since(&self.latencies, &earlier.latencies, Buckets::since)?,
            sli_latency: self.sli_latency.since(&earlier.sli_latency)?,
        })
    }
}

/// Returns the increase of each series, or `None` if a counter decreased, as it does after a restart.
fn series_since<K: Ord + Clone, V: Default>(
    now: &BTreeMap<K, V>,
    earlier: &BTreeMap<K, V>,
    since: impl Fn(&V, &V) -> Option<V>,
) -> Option<BTreeMap<K, V>> {
    let zero = V::default();
    now.iter()
        .map(|(key, value)| {
            let increase = since(value, earlier.get(key).unwrap_or(&zero))?;
            Some((key.clone(), increase))
        })
        .collect()
}

fn add_series<K: Ord + Clone, V: Default>(
    totals: &mut BTreeMap<K, V>,
    other: &BTreeMap<K, V>,
    add: impl Fn(&mut V, &V),
) {
    for (key, value) in other {
        add(totals.entry(key.clone()).or_default(), value);
    }
}

fn counter_increase(now: &f64, before: &f64) -> Option<f64> {
    (now >= before).then_some(now - before)
}

fn add_count(sum: &mut f64, count: &f64) {
    *sum += count;
}

/// `Iterator::sum` returns -0 for an empty iterator, which would show up in reports.
fn total(counts: impl Iterator<Item = f64>) -> f64 {
    counts.fold(0.0, |sum, count| sum + count)
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Counters {
    /// User and system CPU time of the process; `None` if the server does not expose it.
    pub cpu_seconds: Option<f64>,
    /// The last garbage collection cycle in which Go's GC CPU limiter was active, which happens under memory pressure.
    pub limited_gc_cycle: f64,
    /// Seconds that runnable goroutines waited for a CPU.
    pub scheduler_latency: Buckets,
    /// Kernel CPU statistics of the server; `None` if it does not run on this machine.
    pub cpu_times: Option<CpuTimes>,
    /// Kernel CPU statistics of the server's etcd.
    pub etcd_cpu_times: Option<CpuTimes>,
    pub requests: BTreeMap<RequestKey, RequestStats>,
    pub rejected: BTreeMap<RejectedKey, f64>,
    /// Seconds that requests waited in API Priority and Fairness queues.
    pub waits: BTreeMap<WaitKey, Buckets>,
    /// Seat utilisation by priority level, with one observation per nanosecond.
    pub seats_used: BTreeMap<String, Buckets>,
    /// Seconds that requests occupied seats, by priority level.
    pub executions: BTreeMap<String, Buckets>,
    /// Seconds that requests waited for admission webhooks, by operation: `CREATE`, `UPDATE`, `DELETE`. Unlike in
    /// `webhooks`, parallel calls count once.
    pub admission: BTreeMap<String, Buckets>,
    /// Seconds that consistent reads waited for the watch cache to catch up with etcd, by resource.
    pub cache_waits: BTreeMap<String, Buckets>,
    /// Webhook latency in seconds.
    pub webhooks: BTreeMap<WebhookKey, Buckets>,
    /// Failed calls that the server ignored because of `failurePolicy: Ignore`.
    pub failed_open: BTreeMap<WebhookKey, f64>,
    /// Seconds for which the process was running, by one of its own timers. `None` if the server lacks that timer.
    pub running_seconds: Option<f64>,
    /// Seconds in each request filter, such as `authorization`, and in the admission controllers for CEL policies.
    pub stages: BTreeMap<String, Buckets>,
    /// Latency of the server's own POST requests in seconds, by host. They include the calls of all kinds of webhooks.
    pub outgoing_posts: BTreeMap<String, Buckets>,
    pub audit_events: f64,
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
        self.checked_since(earlier)
            .map_or_else(|| (self.clone(), true), |counters| (counters, false))
    }

    /// Returns `None` if a counter decreased.
    pub(super) fn checked_since(&self, earlier: &Self) -> Option<Self> {
        // A counter that has disappeared also indicates a restart.
        let all_present = earlier
            .requests
            .keys()
            .all(|key| self.requests.contains_key(key));
        let cpu_seconds = match (self.cpu_seconds, earlier.cpu_seconds) {
            (Some(now), Some(before)) => Some(counter_increase(&now, &before)?),
            (now, _) => now,
        };
        all_present.then_some(Self {
            cpu_seconds,
            limited_gc_cycle: counter_increase(&self.limited_gc_cycle, &earlier.limited_gc_cycle)?,
            scheduler_latency: self.scheduler_latency.since(&earlier.scheduler_latency)?,
            cpu_times: cpu_times_since(self.cpu_times.as_ref(), earlier.cpu_times.as_ref()),
            etcd_cpu_times: cpu_times_since(
                self.etcd_cpu_times.as_ref(),
                earlier.etcd_cpu_times.as_ref(),
            ),
            requests: series_since(&self.requests, &earlier.requests, RequestStats::since)?,
            rejected: series_since(&self.rejected, &earlier.rejected, counter_increase)?,
            waits: series_since(&self.waits, &earlier.waits, Buckets::since)?,
            seats_used: series_since(&self.seats_used, &earlier.seats_used, Buckets::since)?,
            executions: series_since(&self.executions, &earlier.executions, Buckets::since)?,
            admission: series_since(&self.admission, &earlier.admission, Buckets::since)?,
            cache_waits: series_since(&self.cache_waits, &earlier.cache_waits, Buckets::since)?,
            webhooks: series_since(&self.webhooks, &earlier.webhooks, Buckets::since)?,
            failed_open: series_since(&self.failed_open, &earlier.failed_open, counter_increase)?,
            running_seconds: (self.running_seconds.zip(earlier.running_seconds))
                .map(|(now, before)| now - before),
            stages: series_since(&self.stages, &earlier.stages, Buckets::since)?,
            outgoing_posts: series_since(
                &self.outgoing_posts,
                &earlier.outgoing_posts,
                Buckets::since,
            )?,
            audit_events: counter_increase(&self.audit_events, &earlier.audit_events)?,
            etcd: series_since(&self.etcd, &earlier.etcd, Buckets::since)?,
            cache_initializations: series_since(
                &self.cache_initializations,
                &earlier.cache_initializations,
                counter_increase,
            )?,
            terminated_watchers: series_since(
                &self.terminated_watchers,
                &earlier.terminated_watchers,
                counter_increase,
            )?,
        })
    }

    /// Adds the counters of another instance or of a later interval.
    pub fn add(&mut self, other: &Self) {
        if let Some(seconds) = other.cpu_seconds {
            *self.cpu_seconds.get_or_insert(0.0) += seconds;
        }
        self.limited_gc_cycle += other.limited_gc_cycle;
        self.scheduler_latency.add(&other.scheduler_latency);
        for (totals, addend) in [
            (&mut self.cpu_times, &other.cpu_times),
            (&mut self.etcd_cpu_times, &other.etcd_cpu_times),
        ] {
            if let Some(times) = addend {
                totals.get_or_insert_default().add(times);
            }
        }
        add_series(&mut self.requests, &other.requests, RequestStats::add);
        add_series(&mut self.rejected, &other.rejected, add_count);
        add_series(&mut self.waits, &other.waits, Buckets::add);
        add_series(&mut self.seats_used, &other.seats_used, Buckets::add);
        add_series(&mut self.executions, &other.executions, Buckets::add);
        add_series(&mut self.admission, &other.admission, Buckets::add);
        add_series(&mut self.cache_waits, &other.cache_waits, Buckets::add);
        add_series(&mut self.webhooks, &other.webhooks, Buckets::add);
        add_series(&mut self.failed_open, &other.failed_open, add_count);
        if let Some(seconds) = other.running_seconds {
            *self.running_seconds.get_or_insert(0.0) += seconds;
        }
        add_series(&mut self.stages, &other.stages, Buckets::add);
        add_series(
            &mut self.outgoing_posts,
            &other.outgoing_posts,
            Buckets::add,
        );
        self.audit_events += other.audit_events;
        add_series(&mut self.etcd, &other.etcd, Buckets::add);
        let (totals, addend) = (
            &mut self.cache_initializations,
            &other.cache_initializations,
        );
        add_series(totals, addend, add_count);
        let (totals, addend) = (&mut self.terminated_watchers, &other.terminated_watchers);
        add_series(totals, addend, add_count);
    }

    /// Removes the request types and storage operations that did not occur, which are most of a delta's size.
    pub fn remove_idle_series(&mut self) {
        self.requests.retain(|_, requests| requests.count() > 0.0);
        self.etcd.retain(|_, times| times.count() > 0.0);
    }

    /// Returns the number of completed resource requests. Excludes watches, which are only counted when they end.
    pub fn completed_requests(&self) -> f64 {
        let requests = self.requests.iter();
        let completed = requests.filter(|(key, _)| key.verb != "WATCH" && !key.resource.is_empty());
        total(completed.map(|(_, requests)| requests.count()))
    }

    /// Returns the latency of resource requests, excluding `WATCH` and `CONNECT`.
    pub fn latency(&self) -> Buckets {
        let mut merged = Buckets::default();
        for (key, requests) in &self.requests {
            if key.verb != "WATCH" && key.verb != "CONNECT" && !key.resource.is_empty() {
                merged.add(&requests.merged_latency());
            }
        }
        merged
    }
}

fn cpu_times_since(now: Option<&CpuTimes>, before: Option<&CpuTimes>) -> Option<CpuTimes> {
    now.zip(before).map(|(now, before)| now.since(before))
}
