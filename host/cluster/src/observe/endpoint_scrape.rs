//! One scrape of a replica, reduced to the selected series.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    time::{Duration, Instant, UNIX_EPOCH},
};

use super::{EndpointClient, MetricSelector, Quantity, Replica, Value};
use crate::{
    api::{Idempotent, default_retry, retry_transient},
    server_metrics::{
        Buckets, MetricType, Sample,
        metrics_response::{MAX_COMPONENT_BYTES, metrics_request, read_metrics, server_time},
    },
};

const CPU: &str = "process_cpu_seconds_total";
const MEMORY: &str = "process_resident_memory_bytes";
const START_TIME: &str = "process_start_time_seconds";
const LEADER: [&str; 2] = ["leader_election_master_status", "etcd_server_is_leader"];
/// Identify a counter that has no `# TYPE` line.
const COUNTER_SUFFIXES: [&str; 4] = ["_total", "_sum", "_count", "_bucket"];
pub(super) const MAX_SAMPLES: usize = 50_000;
const RETRY_DURATION: Duration = Duration::from_secs(1);

pub(super) struct Scrape {
    pub(super) at: Instant,
    pub(super) latency: f64,
    /// The time of the scrape on the clock of the process, in Unix seconds.
    pub(super) time: f64,
    pub(super) start_time: Option<f64>,
    pub(super) cpu_seconds: Option<f64>,
    pub(super) is_leader: Option<bool>,
    /// The values since the start of the process, by the hash of their labels.
    pub(super) series: BTreeMap<(Quantity, u64), Value>,
    /// The latest timestamp among the samples of each quantity, in Unix milliseconds.
    pub(super) timestamps_ms: BTreeMap<Quantity, i64>,
    /// The quantities with a sample that is not finite, or is negative although it cannot be.
    pub(super) invalid: BTreeSet<Quantity>,
    selected_samples: usize,
}

impl Scrape {
    pub(super) fn new(at: Instant, time: f64) -> Self {
        Self {
            at,
            latency: 0.0,
            time,
            start_time: None,
            cpu_seconds: None,
            is_leader: None,
            series: BTreeMap::new(),
            timestamps_ms: BTreeMap::new(),
            invalid: BTreeSet::new(),
            selected_samples: 0,
        }
    }

    pub(super) async fn fetch(client: &EndpointClient, replica: &Replica) -> Result<Self, String> {
        let (path, selectors) = (&client.spec.path, &client.spec.metrics);
        let send = || client.send(replica, path, metrics_request());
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
            [CPU, MEMORY, START_TIME].contains(&name)
                || LEADER.contains(&name)
                || selectors
                    .iter()
                    .any(|metric| name.starts_with(&metric.name))
        };
        let record = |sample: &Sample<'_>| scrape.record(selectors, sample);
        let read = read_metrics(response, MAX_COMPONENT_BYTES, wanted, record).await;
        read.map_err(|error| error.to_string())?;
        match scrape.selected_samples {
            _ if is_empty => Err("the response has no metrics; check the path".to_owned()),
            ..=MAX_SAMPLES => Ok(scrape),
            count => Err(format!(
                "`metrics` selects {count} series, and the limit is {MAX_SAMPLES}; add labels"
            )),
        }
    }

    pub(super) fn process_age(&self) -> Option<f64> {
        Some(self.time - self.start_time?)
    }

    pub(super) fn to_local(&self, timestamp_ms: i64) -> Option<Instant> {
        let age = (self.time - timestamp_ms as f64 / 1e3).max(0.0);
        self.at.checked_sub(Duration::try_from_secs_f64(age).ok()?)
    }

    pub(super) fn has(&self, quantity: Quantity) -> bool {
        let keys = (quantity, 0)..=(quantity, u64::MAX);
        self.series.range(keys).next().is_some()
    }

    pub(super) fn record(&mut self, selectors: &[MetricSelector], sample: &Sample<'_>) {
        let Sample { name, value, .. } = *sample;
        match name {
            START_TIME if value.is_finite() => self.start_time = self.start_time.or(Some(value)),
            CPU => {
                self.insert(Quantity::Cpu, sample, Value::Increase(value));
                let is_valid = !self.invalid.contains(&Quantity::Cpu);
                self.cpu_seconds = is_valid.then_some(self.cpu_seconds.unwrap_or(0.0) + value);
            }
            MEMORY => _ = self.insert(Quantity::Memory, sample, Value::Gauge(value)),
            _ if LEADER.contains(&name) && !value.is_nan() => {
                self.is_leader = self.is_leader.max(Some(value > 0.0))
            }
            _ => {}
        }
        for (index, selector) in selectors.iter().enumerate() {
            let labels = &selector.labels;
            // The quantiles of a summary cannot be summed.
            let is_other_quantile = !sample.label("quantile").is_empty()
                && labels.iter().all(|(key, _)| key != "quantile");
            if let Some(suffix) = name.strip_prefix(&selector.name)
                && labels.iter().all(|(key, value)| sample.label(key) == value)
                && !is_other_quantile
            {
                self.record_selected(Quantity::Metric(index), suffix, sample);
            }
        }
    }

    fn record_selected(&mut self, quantity: Quantity, suffix: &str, sample: &Sample<'_>) {
        let Sample { name, value, .. } = *sample;
        let is_counter = match sample.metric_type {
            MetricType::Untyped => COUNTER_SUFFIXES.iter().any(|end| name.ends_with(end)),
            declared => declared == MetricType::Cumulative,
        };
        let initial = match suffix {
            "" if is_counter => Value::Increase(value),
            "" => Value::Gauge(value),
            "_bucket" | "_sum" | "_count" if is_counter => Value::Histogram(Buckets::default()),
            _ => return,
        };
        if let Some(Value::Histogram(buckets)) = self.insert(quantity, sample, initial) {
            let has_count = matches!(buckets.bounds(), [.., (f64::INFINITY, _)]);
            match (suffix, sample.label("le")) {
                ("_sum", _) => buckets.add_sum(value),
                (_, "" | "+Inf") if has_count => {}
                ("_count", _) => buckets.add_bucket("+Inf", value),
                (_, bound) => buckets.add_bucket(bound, value),
            }
        }
    }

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
        if let Some(timestamp_ms) = sample.timestamp_ms {
            let latest_ms = self.timestamps_ms.entry(quantity).or_insert(timestamp_ms);
            *latest_ms = timestamp_ms.max(*latest_ms);
        }
        let is_histogram = matches!(new, Value::Histogram(_));
        // The hash does not depend on the order of the labels.
        let hash = sample
            .labels
            .iter()
            .filter(|(key, _)| !is_histogram || *key != "le")
            .map(|label| BuildHasherDefault::<DefaultHasher>::new().hash_one(label))
            .fold(0, u64::wrapping_add);
        (self.selected_samples <= MAX_SAMPLES)
            .then(|| self.series.entry((quantity, hash)).or_insert(new))
    }
}
