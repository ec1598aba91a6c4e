//! Converts scraped server metrics to report metrics. There are at most a few hundred, regardless of the cluster's
//! size.

use kperf_cluster::server_metrics::{Buckets, Change, Counters, RequestKey, Requests, Side};
use kperf_report as report;
use kperf_results::terminal::BOUND;

use super::Observed;

/// Applies separately to request types, rejections, queues, webhooks, etcd operations and object kinds.
const MAX_ROWS: usize = 40;
/// The label value of the row that aggregates all rows beyond the limit.
pub(crate) const OTHERS: &str = "(others)";
/// Estimates; see [`Buckets::quantile`].
const QUANTILES: [(f64, &str); 3] = [(0.5, "0.5"), (0.9, "0.9"), (0.99, "0.99")];

#[derive(Default)]
struct Metrics(Vec<report::Metric>);

impl Metrics {
    fn add(&mut self, name: &str, value: f64, unit: &str, pairs: &[(&str, &str)]) {
        self.0.push(report::Metric {
            labels: report::labels(pairs.iter().copied()),
            ..report::Metric::new(name, value, unit)
        });
    }

    fn maybe(&mut self, name: &str, value: Option<f64>, unit: &str, pairs: &[(&str, &str)]) {
        if let Some(value) = value {
            self.add(name, value, unit, pairs);
        }
    }

    fn quantile(&mut self, name: &str, times: &Buckets, q: f64, pairs: &[(&str, &str)]) {
        let Some(estimate) = times.quantile(q) else {
            return;
        };
        let bound = estimate.side().map(|side| match side {
            Side::AtMost => (BOUND, "at-most"),
            Side::Above => (BOUND, "above"),
        });
        let pairs: Vec<_> = pairs.iter().copied().chain(bound).collect();
        self.add(name, estimate.value, "seconds", &pairs);
    }

    fn times(&mut self, name: &str, times: &Buckets, pairs: &[(&str, &str)]) {
        for (q, text) in QUANTILES {
            self.quantile(name, times, q, &[pairs, &[("quantile", text)]].concat());
        }
        let labels = [pairs, &[("quantile", "mean")]].concat();
        self.maybe(name, times.mean(), "seconds", &labels);
    }

    /// Adds the p99 of a wait time over all served requests, because most requests may not have waited at all. The
    /// value is 0 if at most 1 % waited. No metric is added if the servers do not expose the histogram.
    fn of_all<'a>(&mut self, name: &str, rows: impl Iterator<Item = &'a Buckets>, answered: f64) {
        let whole = rows.cloned().reduce(|mut whole, row| {
            whole.add(&row);
            whole
        });
        let Some(whole) = whole else { return };
        let few = answered.max(whole.count()) / 100.0;
        if whole.count() > few {
            self.quantile(name, &whole, 1.0 - few / whole.count(), &[]);
        } else {
            self.add(name, 0.0, "seconds", &[]);
        }
    }
}

/// Returns no metrics if no scrape succeeded.
pub(super) fn metrics(observed: &Observed) -> Vec<report::Metric> {
    let mut metrics = Metrics::default();
    instances(observed, &mut metrics);
    let counters = observed.changes.counters();
    requests(&counters, &mut metrics);
    fairness(&counters, &mut metrics);
    priority_levels(observed, &counters, &mut metrics);
    webhooks(&counters, &mut metrics);
    etcd(&counters, &mut metrics);
    storage(observed, &counters, &mut metrics);
    intervals(observed, &mut metrics);
    metrics.0
}

fn instances(observed: &Observed, metrics: &mut Metrics) {
    for change in &observed.changes.instances {
        let instance = [("instance", change.instance.as_str())];
        metrics.maybe(
            "server_cores",
            change.cores.map(f64::from),
            "cores",
            &instance,
        );
        metrics.maybe(
            "server_cpu",
            change.counters.cpu_seconds,
            "seconds",
            &instance,
        );
        metrics.maybe("server_cores_used", change.cores_used(), "cores", &instance);
        waits_for_cores(change, &instance, metrics);
        for (name, is_so) in [
            (
                "server_memory_short",
                change.counters.limited_gc_cycle > 0.0,
            ),
            ("server_restarted", change.restarted),
        ] {
            if is_so {
                metrics.add(name, 1.0, "count", &instance);
            }
        }
        metrics.add(
            "server_observed_time",
            change.elapsed.as_secs_f64(),
            "seconds",
            &instance,
        );
        metrics.add(
            "server_answered",
            change.counters.answered(),
            "requests",
            &instance,
        );
        // For a simulator, this would be the memory of this process.
        if !observed.in_process {
            for (when, bytes) in [
                ("before", change.resident_before),
                ("after", change.resident_after),
                ("max", change.resident_max),
            ] {
                let labels = [instance[0], ("when", when)];
                metrics.maybe("server_memory", bytes, "bytes", &labels);
            }
        }
    }
}

/// Adds the time that a server waited for CPU cores that it shares with other processes. Such a server never uses all
/// cores itself.
fn waits_for_cores(change: &Change, instance: &[(&str, &str)], metrics: &mut Metrics) {
    metrics.times("server_core_wait", &change.counters.core_waits, instance);
    // Divide by the duration to get the average number of concurrent threads.
    let seconds = change.elapsed.as_secs_f64().max(1e-9);
    if let Some(times) = &change.counters.core_times {
        let threads = times.without_core / seconds;
        metrics.add("server_without_core", threads, "cores", instance);
        metrics.maybe("server_throttled", times.throttled(), "ratio", instance);
    }
    if let Some(times) = &change.counters.etcd_core_times {
        let [with_core, without_core] =
            [times.with_core, times.without_core].map(|time| time / seconds);
        metrics.add("server_etcd_cores_used", with_core, "cores", instance);
        metrics.add("server_etcd_without_core", without_core, "cores", instance);
    }
}

fn requests(counters: &Counters, metrics: &mut Metrics) {
    let rows = largest(
        counters
            .requests
            .iter()
            // Non-resource requests, such as scrapes, are not part of the run.
            .filter(|(key, requests)| !key.resource.is_empty() && requests.count() > 0.0)
            .map(|(key, requests)| (key.clone(), requests.clone())),
        Requests::count,
        Requests::add,
        RequestKey {
            verb: OTHERS.to_owned(),
            resource: OTHERS.to_owned(),
            ..RequestKey::default()
        },
    );
    for (key, requests) in &rows {
        let what = key.what();
        let labels = [("verb", key.verb.as_str()), ("resource", what.as_str())];
        metrics.add("server_requests", requests.count(), "requests", &labels);
        for (code, count) in &requests.by_code {
            let refused = code.parse::<u16>().is_ok_and(|code| code >= 400);
            if refused && *count > 0.0 {
                let labels = [&labels[..], &[("code", code.as_str())]].concat();
                metrics.add("server_requests_failed", *count, "requests", &labels);
            }
        }
        metrics.times("server_latency", &requests.all_times(), &labels);
    }
}

fn fairness(counters: &Counters, metrics: &mut Metrics) {
    let rejected: f64 = counters.rejected.values().sum();
    if rejected > 0.0 {
        metrics.add("server_rejected_sum", rejected, "requests", &[]);
    }
    metrics.of_all(
        "server_time_in_queues_p99",
        counters.waits.values(),
        counters.answered(),
    );
    for (key, count) in counters
        .rejected
        .iter()
        .filter(|(_, count)| **count > 0.0)
        .take(MAX_ROWS)
    {
        let labels = [
            ("priority_level", key.priority_level.as_str()),
            ("flow_schema", key.flow_schema.as_str()),
            ("reason", key.reason.as_str()),
        ];
        metrics.add("server_rejected", *count, "requests", &labels);
    }
    for (key, waits) in counters
        .waits
        .iter()
        .filter(|(_, waits)| waits.count() > 0.0)
        .take(MAX_ROWS)
    {
        let executed = if key.executed { "true" } else { "false" };
        let labels = [
            ("priority_level", key.priority_level.as_str()),
            ("executed", executed),
        ];
        metrics.times("server_queue_wait", waits, &labels);
    }
}

/// Adds metrics for the APF priority levels that were in use.
fn priority_levels(observed: &Observed, counters: &Counters, metrics: &mut Metrics) {
    let instances = observed.changes.instances.iter();
    let seconds = instances.map(|change| change.elapsed.as_secs_f64());
    let seconds = seconds.fold(1e-9, f64::max);
    let seats = observed.changes.sizes().seats;
    for (level, used) in &counters.seats_used {
        // Exempt requests occupy no seats, although the server reports seat metrics for them.
        let is_limited = level != "exempt";
        let Some(used) = used.mean().filter(|used| is_limited && *used > 0.0) else {
            continue;
        };
        let labels = [("priority_level", level.as_str())];
        metrics.maybe("server_seats", seats.get(level).copied(), "seats", &labels);
        metrics.add("server_seats_used", used, "ratio", &labels);
        // The average queue length is the total wait time divided by the duration (Little's law).
        let waits = counters.waits.iter();
        let of_level = waits.filter(|(key, _)| key.priority_level == *level);
        let waited = of_level.fold(0.0, |sum, (_, waits)| sum + waits.sum());
        metrics.add("server_queue_length", waited / seconds, "requests", &labels);
    }
}

fn webhooks(counters: &Counters, metrics: &mut Metrics) {
    // Conversion histograms have different bucket bounds, so they cannot be merged with admission histograms.
    let rows = counters.webhooks.iter();
    let (conversions, admissions): (Vec<_>, Vec<_>) =
        rows.partition(|(key, _)| key.kind == "conversion");
    let mut both = Metrics::default();
    for rows in [conversions, admissions] {
        let times = rows.into_iter().map(|(_, times)| times);
        both.of_all("server_time_in_webhooks_p99", times, counters.answered());
    }
    let slower = both.0.into_iter();
    let slower = slower.max_by(|one, other| one.value.total_cmp(&other.value));
    metrics.0.extend(slower);
    let rows = largest(
        counters
            .webhooks
            .iter()
            .filter(|(_, times)| times.count() > 0.0)
            .map(|(key, times)| ((key.webhook.clone(), key.kind.clone()), times.clone())),
        Buckets::sum,
        Buckets::add,
        (OTHERS.to_owned(), OTHERS.to_owned()),
    );
    for ((webhook, kind), times) in &rows {
        let labels = [("webhook", webhook.as_str()), ("type", kind.as_str())];
        metrics.add("server_webhook_calls", times.count(), "requests", &labels);
        metrics.add("server_webhook_time", times.sum(), "seconds", &labels);
        metrics.times("server_webhook_latency", times, &labels);
    }
}

/// Adds metrics for storage and for the watch caches in front of it.
fn storage(observed: &Observed, counters: &Counters, metrics: &mut Metrics) {
    let sizes = observed.changes.sizes();
    metrics.maybe("server_storage_size", sizes.storage_bytes, "bytes", &[]);
    for (name, unit, rows) in [
        ("server_objects", "objects", &sizes.objects),
        (
            "server_watch_cache_initializations",
            "count",
            &counters.cache_initializations,
        ),
        (
            "server_terminated_watchers",
            "watches",
            &counters.terminated_watchers,
        ),
    ] {
        let rows = rows.iter().filter(|(_, count)| **count > 0.0);
        let rows = largest(
            rows.map(|(kind, count)| (kind.clone(), *count)),
            |count| *count,
            |rest, count| *rest += count,
            OTHERS.to_owned(),
        );
        for (kind, count) in rows {
            metrics.add(name, count, unit, &[("resource", &kind)]);
        }
    }
}

fn etcd(counters: &Counters, metrics: &mut Metrics) {
    metrics.of_all(
        "server_time_in_etcd_p99",
        counters.etcd.values(),
        counters.answered(),
    );
    let rows = largest(
        counters
            .etcd
            .iter()
            .filter(|(_, times)| times.count() > 0.0)
            .map(|(key, times)| {
                let key = (key.operation.clone(), key.kind.clone());
                (key, times.clone())
            }),
        Buckets::count,
        Buckets::add,
        (OTHERS.to_owned(), OTHERS.to_owned()),
    );
    for ((operation, kind), times) in &rows {
        let labels = [("operation", operation.as_str()), ("type", kind.as_str())];
        metrics.add("server_etcd_requests", times.count(), "requests", &labels);
        metrics.times("server_etcd_latency", times, &labels);
    }
}

/// Returns the rows with the largest counts, in descending order. Beyond the limit, the last row is the sum of the
/// rest.
fn largest<K: Ord, V: Clone>(
    rows: impl Iterator<Item = (K, V)>,
    count: impl Fn(&V) -> f64,
    join: impl Fn(&mut V, &V),
    others: K,
) -> Vec<(K, V)> {
    let mut rows: Vec<(K, V)> = rows.collect();
    rows.sort_by(|(one_key, one), (other_key, other)| {
        count(other)
            .total_cmp(&count(one))
            .then_with(|| one_key.cmp(other_key))
    });
    if rows.len() > MAX_ROWS {
        let mut rest = rows.drain(MAX_ROWS - 1..).map(|(_, row)| row);
        if let Some(mut all) = rest.next() {
            rest.for_each(|row| join(&mut all, &row));
            rows.push((others, all));
        }
    }
    rows
}

fn intervals(observed: &Observed, metrics: &mut Metrics) {
    for point in observed.points.iter().flatten() {
        let at = format!("{:.3}", point.at.as_secs_f64());
        let length = format!("{:.3}", point.elapsed.as_secs_f64());
        let labels = [
            ("instance", point.instance.as_str()),
            ("at", at.as_str()),
            ("length", length.as_str()),
        ];
        let seconds = point.elapsed.as_secs_f64().max(1e-9);
        metrics.maybe(
            "server_interval_cores_used",
            point.cpu_seconds.map(|cpu| cpu / seconds),
            "cores",
            &labels,
        );
        if !observed.in_process {
            metrics.maybe(
                "server_interval_memory",
                point.resident_bytes,
                "bytes",
                &labels,
            );
        }
        metrics.add(
            "server_interval_rate",
            point.requests / seconds,
            "requests-per-second",
            &labels,
        );
        metrics.quantile("server_interval_latency_p99", &point.times, 0.99, &labels);
    }
}

#[cfg(test)]
mod tests;
