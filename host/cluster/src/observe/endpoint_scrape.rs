//! One scrape of a replica, reduced to the selected series.
//!
//! As in Prometheus, a duplicate series counts once, and a sample is dropped unless its timestamp is later than that of the
//! previous sample.
//!
//! A *quantity* is the CPU time, the memory, or a metric that the user has selected. It consists of one or more series.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant, UNIX_EPOCH},
};

use super::{EndpointClient, EndpointSpec, GroupLabels, MetricSelector, Quantity, Replica, Value};
use crate::{
    api::{Idempotent, default_retry, retry_transient},
    server_metrics::{
        Buckets, MetricType, Sample,
        metrics_response::{MAX_COMPONENT_BYTES, metrics_request, read_metrics, server_time},
    },
};

const CPU: &str = "process_cpu_seconds_total";
/// Micrometer's name. It counts only if the process lacks [`CPU`].
const CPU_NANOSECONDS: &str = "process_cpu_time_ns_total";
const MEMORY: &str = "process_resident_memory_bytes";
const START_TIME: &str = "process_start_time_seconds";
const LEADER: [&str; 2] = ["leader_election_master_status", "etcd_server_is_leader"];
/// The names of [`Quantity::Runtime`].
const RUNTIME_GAUGES: [&str; 6] = [
    "go_gc_gogc_percent",
    "go_gc_gomemlimit_bytes",
    "go_gc_heap_live_bytes",
    "go_goroutines",
    "go_memstats_next_gc_bytes",
    "process_open_fds",
];
/// Identify a counter that has no `# TYPE` line.
const COUNTER_SUFFIXES: [&str; 4] = ["_total", "_sum", "_count", "_bucket"];
/// client-go and controller-runtime create the series for a value of these labels only with its first event.
const OUTCOME_LABELS: [&str; 2] = ["code", "result"];
pub(super) const MAX_SAMPLES: usize = 50_000;
/// A period keeps a time series for each sum of a group.
const MAX_GROUP_SUMS: usize = 5_000;
const RETRY_DURATION: Duration = Duration::from_secs(1);

/// A quantity and the hash of the labels of a series.
pub(super) type SeriesKey = (Quantity, u64);

pub(super) struct Scrape {
    pub(super) at: Instant,
    pub(super) latency: f64,
    /// The time of the scrape on the clock of the process, in Unix seconds.
    pub(super) time: f64,
    pub(super) start_time: Option<f64>,
    pub(super) is_leader: Option<bool>,
    /// The values since the start of the process.
    pub(super) series: BTreeMap<SeriesKey, Value>,
    /// The timestamps of the series that have one, in Unix milliseconds.
    pub(super) timestamps_ms: BTreeMap<SeriesKey, i64>,
    /// The quantities with a sample that is not finite, or is negative although it cannot be.
    pub(super) invalid: BTreeSet<Quantity>,
    pub(super) groups: BTreeMap<Quantity, GroupLabels>,
    selected_samples: usize,
    has_cpu_seconds: bool,
}

impl Scrape {
    pub(super) fn new(at: Instant, time: f64) -> Self {
        Self {
            at,
            latency: 0.0,
            time,
            start_time: None,
            is_leader: None,
            series: BTreeMap::new(),
            timestamps_ms: BTreeMap::new(),
            invalid: BTreeSet::new(),
            groups: BTreeMap::new(),
            selected_samples: 0,
            has_cpu_seconds: false,
        }
    }

    pub(super) async fn fetch(client: &EndpointClient, replica: &Replica) -> Result<Self, String> {
        let (path, selectors) = (&client.spec.path, &client.spec.metrics);
        let send = || client.send(replica, path, metrics_request);
        let attempts = retry_transient(Idempotent::Yes, send, |sent| sent.as_ref().err().cloned());
        let started = tokio::time::Instant::now();
        let response = default_retry::until(started + RETRY_DURATION, attempts).await;
        let response = response.map_err(|failure| failure.message)?;
        // The `Date` header has whole seconds, so the local clock is more precise unless it is skewed.
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
        let time = server_time(&response).map_or(now, |date| now.clamp(date, date + 1.0));
        let (mut scrape, mut is_empty) = (Self::new(Instant::now(), time), true);
        scrape.latency = started.elapsed().as_secs_f64();
        let wanted = |name: &str| {
            is_empty = false;
            [CPU, CPU_NANOSECONDS, MEMORY, START_TIME].contains(&name)
                || LEADER.contains(&name)
                || RUNTIME_GAUGES.contains(&name)
                || selectors
                    .iter()
                    .any(|metric| name.starts_with(&metric.name))
                || (client.spec.groups.iter()).any(|group| name.contains(&group.metric))
        };
        let record = |sample: &Sample<'_>| {
            scrape.record(selectors, sample);
            scrape.record_groups(&client.spec, sample);
        };
        let read = read_metrics(response, MAX_COMPONENT_BYTES, wanted, record).await;
        read.map_err(|error| error.to_string())?;
        match scrape.selected_samples {
            _ if is_empty => Err("the response has no metrics; check the path".to_owned()),
            _ if scrape.groups.len() > MAX_GROUP_SUMS => Err(format!(
                "`groups` has {} sums, and the limit is {MAX_GROUP_SUMS}; group by fewer labels",
                scrape.groups.len()
            )),
            ..=MAX_SAMPLES => Ok(scrape),
            count => Err(format!(
                "`metrics` selects {count} series, and the limit is {MAX_SAMPLES}; add labels"
            )),
        }
    }

    pub(super) fn process_age(&self) -> Option<f64> {
        Some(self.time - self.start_time?)
    }

    /// Converts a timestamp on the clock of the process to the local clock.
    pub(super) fn to_local(&self, timestamp_ms: i64) -> Option<Instant> {
        let age = (self.time - timestamp_ms as f64 / 1e3).max(0.0);
        self.at.checked_sub(Duration::try_from_secs_f64(age).ok()?)
    }

    pub(super) fn has(&self, quantity: Quantity) -> bool {
        self.series_of(quantity).next().is_some()
    }

    pub(super) fn series_of(
        &self,
        quantity: Quantity,
    ) -> impl Iterator<Item = (&SeriesKey, &Value)> {
        self.series.range((quantity, 0)..=(quantity, u64::MAX))
    }

    pub(super) fn cpu_seconds(&self) -> Option<f64> {
        self.series_of(Quantity::Cpu)
            .filter_map(|(_, value)| value.as_increase())
            .reduce(|a, b| a + b)
    }

    /// Replaces each sample that is no newer than in the previous scrape, because Prometheus drops such a sample.
    pub(super) fn drop_out_of_order_samples(&mut self, previous: &Self) {
        for (key, timestamp_ms) in &mut self.timestamps_ms {
            if let Some(&previous_ms) = previous.timestamps_ms.get(key)
                && *timestamp_ms <= previous_ms
                && let Some(value) = previous.series.get(key)
            {
                *timestamp_ms = previous_ms;
                self.series.insert(*key, value.clone());
            }
        }
    }

    pub(super) fn record(&mut self, selectors: &[MetricSelector], sample: &Sample<'_>) {
        let Sample { name, value, .. } = *sample;
        match name {
            START_TIME if value.is_finite() => self.start_time = self.start_time.or(Some(value)),
            CPU => {
                if !self.has_cpu_seconds {
                    self.has_cpu_seconds = true;
                    // Discard the samples of `CPU_NANOSECONDS` that came first.
                    self.remove(Quantity::Cpu);
                }
                self.insert(Quantity::Cpu, sample, Value::Increase(value));
            }
            CPU_NANOSECONDS if !self.has_cpu_seconds => {
                self.insert(Quantity::Cpu, sample, Value::Increase(value / 1e9));
            }
            MEMORY => _ = self.insert(Quantity::Memory, sample, Value::Gauge(value)),
            _ if let Some(gauge) = RUNTIME_GAUGES.into_iter().find(|gauge| *gauge == name) => {
                self.insert(Quantity::Runtime(gauge), sample, Value::Gauge(value));
            }
            _ if LEADER.contains(&name) && !value.is_nan() => {
                self.is_leader = self.is_leader.max(Some(value > 0.0))
            }
            _ => {}
        }
        for (index, selector) in selectors.iter().enumerate() {
            let Some(suffix) = name.strip_prefix(&selector.name) else {
                continue;
            };
            let mut mismatches = (selector.labels.iter())
                .filter(|(key, value)| sample.label(key) != value)
                .peekable();
            if mismatches.peek().is_some() {
                // For example, the selector has `code="500"`, and the sample differs only in `code="200"`.
                let has_other_outcome = mismatches.all(|(key, value)| {
                    OUTCOME_LABELS.contains(&key.as_str())
                        && !value.is_empty()
                        && !sample.label(key).is_empty()
                });
                if has_other_outcome {
                    self.record_zero(Quantity::Metric(index), suffix, sample);
                }
                continue;
            }
            if sample.label("quantile").is_empty() {
                self.record_selected(Quantity::Metric(index), suffix, sample);
            } else if suffix.is_empty() && selector.selects_quantile() {
                self.record_quantile(Quantity::Metric(index), sample);
            }
        }
    }

    fn record_groups(&mut self, spec: &EndpointSpec, sample: &Sample<'_>) {
        let mut groups = spec.groups.iter();
        let Some(name) = groups.find_map(|group| group.unprefixed(sample.name)) else {
            return;
        };
        let unprefixed = Sample {
            name,
            labels: sample.labels.clone(),
            ..*sample
        };
        if name != sample.name {
            self.record(&spec.metrics, &unprefixed);
        }
        let value = match is_counter(sample) {
            true => Value::Increase(sample.value),
            false => Value::Gauge(sample.value),
        };
        for (quantity, labels) in (spec.groups.iter()).filter_map(|group| group.assign(&unprefixed))
        {
            if self.insert(quantity, sample, value.clone()).is_some() {
                self.groups.insert(quantity, labels);
            }
        }
    }

    /// Adds a series that stays 0, because `sample` shows that the counter exists and would have counted the selected outcome.
    fn record_zero(&mut self, quantity: Quantity, suffix: &str, sample: &Sample<'_>) {
        let zero = match suffix {
            "" if is_counter(sample) => Value::Increase(0.0),
            "_count" if is_counter(sample) => Value::Histogram(Buckets::default()),
            _ => return,
        };
        // The key must not collide with a selected series, whose key has the hash of its labels.
        let key = (quantity, 0);
        self.record_timestamp(key, sample);
        self.series.entry(key).or_insert(zero);
    }

    fn record_timestamp(&mut self, key: SeriesKey, sample: &Sample<'_>) {
        if let Some(timestamp_ms) = sample.timestamp_ms {
            let latest_ms = self.timestamps_ms.entry(key).or_insert(timestamp_ms);
            *latest_ms = timestamp_ms.max(*latest_ms);
        }
    }

    /// Keeps only the highest series. A summary without recent observations has the quantile NaN.
    fn record_quantile(&mut self, quantity: Quantity, sample: &Sample<'_>) {
        if sample.value.is_nan() {
            return;
        }
        let unlabelled = Sample {
            labels: Vec::new(),
            ..*sample
        };
        if let Some(Value::Gauge(highest)) =
            self.insert(quantity, &unlabelled, Value::Gauge(sample.value))
        {
            *highest = highest.max(sample.value);
        }
    }

    fn record_selected(&mut self, quantity: Quantity, suffix: &str, sample: &Sample<'_>) {
        let (value, is_counter) = (sample.value, is_counter(sample));
        let initial = match suffix {
            "" if is_counter => Value::Increase(value),
            "" => Value::Gauge(value),
            "_bucket" | "_sum" | "_count" if is_counter => Value::Histogram(Buckets::default()),
            _ => return,
        };
        if let Some(Value::Histogram(buckets)) = self.insert(quantity, sample, initial) {
            // `_count` and the bucket `+Inf` have the same value, so only the first of the two is added.
            let has_count = matches!(buckets.bounds(), [.., (f64::INFINITY, _)]);
            match (suffix, sample.label("le")) {
                ("_sum", _) => buckets.add_sum(value),
                (_, "" | "+Inf") if has_count => {}
                ("_count", _) => buckets.add_bucket("+Inf", value),
                (_, bound) => buckets.add_bucket(bound, value),
            }
        }
    }

    fn remove(&mut self, quantity: Quantity) {
        self.series.retain(|key, _| key.0 != quantity);
        self.timestamps_ms.retain(|key, _| key.0 != quantity);
        self.invalid.remove(&quantity);
    }

    /// Returns the value of the sample's series, which is `new` if the series is new. Returns `None` if the sample is invalid
    /// or exceeds [`MAX_SAMPLES`].
    fn insert(
        &mut self,
        quantity: Quantity,
        sample: &Sample<'_>,
        new: Value,
    ) -> Option<&mut Value> {
        let is_signed = sample.name.ends_with("_sum")
            || (matches!(new, Value::Gauge(_)) && sample.name != MEMORY);
        if !sample.value.is_finite() || (sample.value < 0.0 && !is_signed) {
            self.invalid.insert(quantity);
            return None;
        }
        self.selected_samples += 1;
        if self.selected_samples > MAX_SAMPLES {
            return None;
        }
        // All buckets of a histogram share one key, so the hash omits `le`.
        let bound_label = matches!(new, Value::Histogram(_)).then_some("le");
        let key = (quantity, sample.labels_hash(bound_label));
        self.record_timestamp(key, sample);
        Some(self.series.entry(key).or_insert(new))
    }
}

fn is_counter(sample: &Sample<'_>) -> bool {
    match sample.metric_type {
        MetricType::Untyped => (COUNTER_SUFFIXES.iter()).any(|end| sample.name.ends_with(end)),
        declared => declared == MetricType::Cumulative,
    }
}
