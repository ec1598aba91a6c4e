//! Converts scraped server metrics to report metrics. There are at most a few hundred, regardless of the cluster's
//! size.

use std::{collections::BTreeSet, time::UNIX_EPOCH};

use kperf_cluster::server_metrics::{Buckets, Counters, InstanceDelta, RequestKey, RequestStats};
use kperf_formats::report_names::MetricName;
use kperf_report as report;
use kperf_results::{
    lower_bound::{AT_LEAST, BOUND_LABEL},
    names::{OTHERS, metric},
};
use run_result::{Bucket, time_series::MIN_RATE_SECONDS};

use super::Observations;

/// Applies separately to request types, rejections, queues, webhooks, etcd operations and object kinds.
const MAX_ROWS: usize = 40;
/// Estimates; see [`Buckets::quantile`].
pub const QUANTILES: [(f64, &str); 3] = [(0.5, "0.5"), (0.9, "0.9"), (0.99, "0.99")];

#[derive(Default)]
struct MetricsBuilder(Vec<report::Metric>);

impl MetricsBuilder {
    fn add(&mut self, name: &MetricName, value: f64, unit: &str, pairs: &[(&str, &str)]) {
        self.0.push(report::Metric {
            labels: report::labels(pairs.iter().copied()),
            ..report::Metric::new(name, value, unit)
        });
    }

    fn add_optional(
        &mut self,
        name: &MetricName,
        value: Option<f64>,
        unit: &str,
        pairs: &[(&str, &str)],
    ) {
        if let Some(value) = value {
            self.add(name, value, unit, pairs);
        }
    }

    fn add_quantile(&mut self, name: &MetricName, times: &Buckets, q: f64, pairs: &[(&str, &str)]) {
        let Some(estimate) = times.quantile(q) else {
            return;
        };
        let bound = estimate
            .bound_side()
            .map(|side| (BOUND_LABEL, side.label()));
        let pairs: Vec<_> = pairs.iter().copied().chain(bound).collect();
        self.add(name, estimate.value, "seconds", &pairs);
        if let Some(quantile) = self.0.last().filter(|_| bound.is_none()) {
            let (lower, upper) = (estimate.lower_bound, estimate.upper_bound);
            let boundaries = Bucket { lower, upper }.to_boundaries(quantile, &self.0);
            self.0.extend(boundaries);
        }
    }

    fn add_latency(&mut self, name: &MetricName, buckets: &Buckets, pairs: &[(&str, &str)]) {
        for (q, text) in QUANTILES {
            self.add_quantile(name, buckets, q, &[pairs, &[("quantile", text)]].concat());
        }
        let labels = [pairs, &[("quantile", "mean")]].concat();
        self.add_optional(name, buckets.mean(), "seconds", &labels);
    }

    /// Adds the p99 of a wait time over all served requests, because most requests may not have waited at all. The
    /// value is 0 if at most 1 % waited. No metric is added if the servers do not expose the histogram.
    fn add_overall_p99<'a>(
        &mut self,
        name: &MetricName,
        rows: impl Iterator<Item = &'a Buckets>,
        served: f64,
    ) {
        let merged = rows.cloned().reduce(|mut merged, row| {
            merged.add(&row);
            merged
        });
        let Some(merged) = merged else { return };
        let one_percent = served.max(merged.count()) / 100.0;
        if merged.count() > one_percent {
            // For example, if 5% of the requests waited, the p99 of all requests is the p80 of the waits.
            self.add_quantile(name, &merged, 1.0 - one_percent / merged.count(), &[]);
        } else {
            self.add(name, 0.0, "seconds", &[]);
        }
    }
}

/// Returns no metrics if no scrape succeeded.
pub fn build(observations: &Observations) -> Vec<report::Metric> {
    let mut metrics = MetricsBuilder::default();
    add_instances(observations, &mut metrics);
    let counters = observations.changes.counters();
    add_totals(observations, &counters, &mut metrics);
    add_requests(&counters, &mut metrics);
    add_apf(&counters, &mut metrics);
    add_priority_levels(observations, &counters, &mut metrics);
    add_webhooks(&counters, &mut metrics);
    add_etcd(&counters, &mut metrics);
    add_storage(observations, &counters, &mut metrics);
    add_intervals(observations, &mut metrics);
    metrics.0
}

fn add_instances(observations: &Observations, metrics: &mut MetricsBuilder) {
    let changes = &observations.changes;
    let incomplete: BTreeSet<_> = changes
        .appeared
        .iter()
        .chain(&changes.disappeared)
        .collect();
    for change in &changes.instances {
        let instance = [("instance", change.instance.as_str())];
        for (name, value, unit) in [
            (metric::SERVER_CORES, change.cores.map(f64::from), "cores"),
            (metric::SERVER_CPU, change.counters.cpu_seconds, "seconds"),
            (metric::SERVER_CORES_USED, change.cores_used(), "cores"),
        ] {
            metrics.add_optional(name, value, unit, &instance);
        }
        add_cpu_waits(change, &instance, metrics);
        for (name, occurred) in [
            (
                metric::SERVER_MEMORY_SHORT,
                change.counters.limited_gc_cycle > 0.0,
            ),
            (metric::SERVER_RESTARTED, change.restarted),
        ] {
            if occurred {
                metrics.add(name, 1.0, "count", &instance);
            }
        }
        let seconds = change.elapsed.as_secs_f64();
        metrics.add(metric::SERVER_OBSERVED_TIME, seconds, "seconds", &instance);
        if !incomplete.contains(&change.instance) {
            let requests = change.counters.completed_requests();
            metrics.add(metric::SERVER_ANSWERED, requests, "requests", &instance);
        }
        // For a simulator, this would be the memory of this process.
        if !observations.in_process {
            for (when, bytes) in [
                ("before", change.resident_before),
                ("after", change.resident_after),
                ("max", change.resident_max),
            ] {
                let mut labels = vec![instance[0], ("when", when)];
                labels.extend(peak_bound(observations).filter(|_| when == "max"));
                metrics.add_optional(metric::SERVER_MEMORY, bytes, "bytes", &labels);
            }
        }
    }
    // Thresholds recognise an instance without a first or a last scrape by this bound.
    for name in incomplete
        .into_iter()
        .filter(|_| !changes.instances.is_empty())
    {
        let own = (changes.instances.iter()).filter(|change| change.instance == *name);
        let requests = own.fold(0.0, |sum, own| sum + own.counters.completed_requests());
        let labels = [("instance", name.as_str()), (BOUND_LABEL, AT_LEAST)];
        metrics.add(metric::SERVER_ANSWERED, requests, "requests", &labels);
    }
}

fn add_totals(observations: &Observations, counters: &Counters, metrics: &mut MetricsBuilder) {
    let instances = observations.changes.instances.iter();
    let cores = instances.filter_map(InstanceDelta::cores_used);
    let cores = cores.reduce(|sum, cores| sum + cores);
    metrics.add_optional(
        metric::SERVER_TOTAL_CPU,
        counters.cpu_seconds,
        "seconds",
        &[],
    );
    metrics.add_optional(metric::SERVER_TOTAL_CORES_USED, cores, "cores", &[]);
}

fn peak_bound(observations: &Observations) -> Option<(&'static str, &'static str)> {
    (!observations.is_sampled_throughout()).then_some((BOUND_LABEL, AT_LEAST))
}

/// Adds the time that a server waited for CPU cores that it shares with other processes. Such a server never uses all
/// cores itself.
fn add_cpu_waits(change: &InstanceDelta, instance: &[(&str, &str)], metrics: &mut MetricsBuilder) {
    metrics.add_latency(
        metric::SERVER_CORE_WAIT,
        &change.counters.scheduler_latency,
        instance,
    );
    // Divide by the duration to get the average number of concurrent threads.
    let seconds = change.elapsed.as_secs_f64().max(1e-9);
    if let Some(times) = &change.counters.cpu_times {
        let threads = times.waiting / seconds;
        metrics.add(metric::SERVER_WITHOUT_CORE, threads, "cores", instance);
        metrics.add_optional(
            metric::SERVER_THROTTLED,
            times.throttled_ratio(),
            "ratio",
            instance,
        );
    }
    if let Some(times) = &change.counters.etcd_cpu_times {
        let [with_core, without_core] = [times.running, times.waiting].map(|time| time / seconds);
        metrics.add(metric::SERVER_ETCD_CORES_USED, with_core, "cores", instance);
        metrics.add(
            metric::SERVER_ETCD_WITHOUT_CORE,
            without_core,
            "cores",
            instance,
        );
    }
}

fn add_requests(counters: &Counters, metrics: &mut MetricsBuilder) {
    let rows = top_rows(
        counters
            .requests
            .iter()
            // Non-resource requests, such as scrapes, are not part of the run.
            .filter(|(key, requests)| !key.resource.is_empty() && requests.count() > 0.0)
            .map(|(key, requests)| (key.clone(), requests.clone())),
        RequestStats::count,
        RequestStats::add,
        RequestKey {
            verb: OTHERS.to_owned(),
            resource: OTHERS.to_owned(),
            ..RequestKey::default()
        },
    );
    for (key, requests) in &rows {
        let resource = key.qualified_resource();
        let labels = [("verb", key.verb.as_str()), ("resource", resource.as_str())];
        let total = requests.count();
        metrics.add(metric::SERVER_REQUESTS, total, "requests", &labels);
        for (code, count) in &requests.by_code {
            let is_error = code.parse::<u16>().is_ok_and(|code| code >= 400);
            if is_error && *count > 0.0 {
                let labels = [&labels[..], &[("code", code.as_str())]].concat();
                metrics.add(metric::SERVER_REQUESTS_FAILED, *count, "requests", &labels);
            }
        }
        metrics.add_latency(metric::SERVER_LATENCY, &requests.merged_latency(), &labels);
    }
}

fn add_apf(counters: &Counters, metrics: &mut MetricsBuilder) {
    let rejected: f64 = counters.rejected.values().sum();
    if rejected > 0.0 {
        metrics.add(metric::SERVER_REJECTED_SUM, rejected, "requests", &[]);
    }
    metrics.add_overall_p99(
        metric::SERVER_TIME_IN_QUEUES_P99,
        counters.waits.values(),
        counters.completed_requests(),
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
        metrics.add(metric::SERVER_REJECTED, *count, "requests", &labels);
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
        metrics.add_latency(metric::SERVER_QUEUE_WAIT, waits, &labels);
    }
}

/// Adds metrics for the APF priority levels that were in use.
fn add_priority_levels(
    observations: &Observations,
    counters: &Counters,
    metrics: &mut MetricsBuilder,
) {
    let seconds = observations
        .changes
        .instances
        .iter()
        .map(|change| change.elapsed.as_secs_f64())
        .fold(1e-9, f64::max);
    let seats = observations.changes.gauges().seats;
    for (level, used) in &counters.seats_used {
        // Exempt requests occupy no seats, although the server reports seat metrics for them.
        let is_limited = level != "exempt";
        let Some(used) = used.mean().filter(|used| is_limited && *used > 0.0) else {
            continue;
        };
        let labels = [("priority_level", level.as_str())];
        metrics.add_optional(
            metric::SERVER_SEATS,
            seats.get(level).copied(),
            "seats",
            &labels,
        );
        metrics.add(metric::SERVER_SEATS_USED, used, "ratio", &labels);
        // The average queue length is the total wait time divided by the duration (Little's law).
        let waits = counters.waits.iter();
        let level_waits = waits.filter(|(key, _)| key.priority_level == *level);
        let waited = level_waits.fold(0.0, |sum, (_, waits)| sum + waits.sum());
        let length = waited / seconds;
        metrics.add(metric::SERVER_QUEUE_LENGTH, length, "requests", &labels);
    }
}

fn add_webhooks(counters: &Counters, metrics: &mut MetricsBuilder) {
    // Conversion histograms have different bucket bounds, so they cannot be merged with admission histograms.
    let rows = counters.webhooks.iter();
    let (conversions, admissions): (Vec<_>, Vec<_>) =
        rows.partition(|(key, _)| key.kind == "conversion");
    let candidates = [conversions, admissions].map(|rows| {
        let mut candidate = MetricsBuilder::default();
        candidate.add_overall_p99(
            metric::SERVER_TIME_IN_WEBHOOKS_P99,
            rows.into_iter().map(|(_, times)| times),
            counters.completed_requests(),
        );
        candidate.0
    });
    // The first metric of a candidate is its p99, and the others are the boundaries of its bucket. An empty candidate loses.
    let p99 = |candidate: &[report::Metric]| candidate.first().map_or(-1.0, |p99| p99.value);
    let slower = candidates
        .into_iter()
        .max_by(|a, b| p99(a).total_cmp(&p99(b)));
    metrics.0.extend(slower.into_iter().flatten());
    if !counters.webhooks.is_empty() {
        let calls = counters.failed_open.values().fold(0.0, |a, b| a + b);
        metrics.add(metric::SERVER_WEBHOOK_FAILED_OPEN, calls, "requests", &[]);
    }
    let rows = top_rows(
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
        let calls = times.count();
        metrics.add(metric::SERVER_WEBHOOK_CALLS, calls, "requests", &labels);
        metrics.add(metric::SERVER_WEBHOOK_TIME, times.sum(), "seconds", &labels);
        metrics.add_latency(metric::SERVER_WEBHOOK_LATENCY, times, &labels);
    }
}

/// Adds metrics for storage and for the watch caches in front of it.
fn add_storage(observations: &Observations, counters: &Counters, metrics: &mut MetricsBuilder) {
    let sizes = observations.changes.gauges();
    metrics.add_optional(
        metric::SERVER_STORAGE_SIZE,
        sizes.storage_bytes,
        "bytes",
        &[],
    );
    for (name, unit, rows) in [
        (metric::SERVER_OBJECTS, "objects", &sizes.objects),
        (
            metric::SERVER_WATCH_CACHE_INITIALIZATIONS,
            "count",
            &counters.cache_initializations,
        ),
        (
            metric::SERVER_TERMINATED_WATCHERS,
            "watches",
            &counters.terminated_watchers,
        ),
    ] {
        let rows = rows.iter().filter(|(_, count)| **count > 0.0);
        let rows = top_rows(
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

fn add_etcd(counters: &Counters, metrics: &mut MetricsBuilder) {
    metrics.add_overall_p99(
        metric::SERVER_TIME_IN_ETCD_P99,
        counters.etcd.values(),
        counters.completed_requests(),
    );
    let rows = top_rows(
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
        let requests = times.count();
        metrics.add(metric::SERVER_ETCD_REQUESTS, requests, "requests", &labels);
        metrics.add_latency(metric::SERVER_ETCD_LATENCY, times, &labels);
    }
}

/// Returns the rows with the largest counts, in descending order. Beyond the limit, the last row is the sum of the
/// rest.
fn top_rows<K: Ord, V: Clone>(
    rows: impl Iterator<Item = (K, V)>,
    count: impl Fn(&V) -> f64,
    merge: impl Fn(&mut V, &V),
    others: K,
) -> Vec<(K, V)> {
    let mut rows: Vec<(K, V)> = rows.collect();
    rows.sort_by(|(a_key, a), (b_key, b)| {
        count(b).total_cmp(&count(a)).then_with(|| a_key.cmp(b_key))
    });
    if rows.len() > MAX_ROWS {
        let mut rest = rows.drain(MAX_ROWS - 1..).map(|(_, row)| row);
        if let Some(mut sum) = rest.next() {
            rest.for_each(|row| merge(&mut sum, &row));
            rows.push((others, sum));
        }
    }
    rows
}

fn add_intervals(observations: &Observations, metrics: &mut MetricsBuilder) {
    let since = observations
        .started
        .filter(|_| !observations.points.is_empty());
    let since = since.and_then(|since| Some(since.duration_since(UNIX_EPOCH).ok()?.as_secs_f64()));
    metrics.add_optional(metric::SERVER_OBSERVED_SINCE, since, "seconds", &[]);
    let last = observations.points.iter().flatten().last();
    for point in observations.points.iter().flatten() {
        let at = format!("{:.3}", point.offset.as_secs_f64());
        let length = format!("{:.3}", point.elapsed.as_secs_f64());
        let labels = [
            ("instance", point.instance.as_str()),
            ("at", at.as_str()),
            ("length", length.as_str()),
        ];
        let seconds = point.elapsed.as_secs_f64().max(1e-9);
        let bound = point.has_gap.then_some((BOUND_LABEL, AT_LEAST));
        metrics.add_optional(
            metric::SERVER_INTERVAL_CORES_USED,
            point.cpu_seconds.map(|cpu| cpu / seconds),
            "cores",
            &[&labels[..], bound.as_slice()].concat(),
        );
        if !observations.in_process {
            metrics.add_optional(
                metric::SERVER_INTERVAL_MEMORY,
                point.resident_bytes,
                "bytes",
                &[&labels[..], peak_bound(observations).as_slice()].concat(),
            );
        }
        // The load has ended before the last scrape. The rest of that interval may be too short for a rate.
        let loaded_seconds = if last.is_some_and(|last| last.offset == point.offset) {
            Some(seconds - observations.settle_delay.as_secs_f64())
                .filter(|seconds| *seconds >= MIN_RATE_SECONDS)
        } else {
            Some(seconds)
        };
        metrics.add_optional(
            metric::SERVER_INTERVAL_RATE,
            loaded_seconds.map(|seconds| point.requests / seconds),
            "requests-per-second",
            &labels,
        );
        metrics.add_quantile(
            metric::SERVER_INTERVAL_LATENCY_P99,
            &point.latency,
            0.99,
            &labels,
        );
    }
}

#[cfg(test)]
mod tests;
