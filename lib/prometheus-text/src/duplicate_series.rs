//! Reduces a scrape to one sample for each series.
//!
//! Prometheus drops a repeated sample unless it has a later timestamp, and a query returns the latest sample.

use std::collections::{BTreeMap, HashSet};

use crate::parser::{MetricType, Sample};

/// Limits the memory. Of any further series with timestamps, the first sample applies.
const MAX_DEFERRED_SERIES: usize = 100_000;

#[derive(Default)]
pub struct Deduplicator {
    seen: HashSet<u64, foldhash::fast::RandomState>,
    /// The samples with a timestamp, which a later line may supersede.
    deferred: BTreeMap<u64, DeferredSample>,
}

struct DeferredSample {
    name: String,
    labels: Vec<(String, String)>,
    value: f64,
    timestamp_ms: Option<i64>,
    metric_type: MetricType,
}

impl Deduplicator {
    pub fn add(&mut self, sample: &Sample<'_>, on_sample: &mut dyn FnMut(&Sample<'_>)) {
        let series = sample.series_hash();
        if !self.seen.insert(series) {
            if let Some(deferred) = self.deferred.get_mut(&series)
                && sample.timestamp_ms > deferred.timestamp_ms
            {
                (deferred.value, deferred.timestamp_ms) = (sample.value, sample.timestamp_ms);
            }
        } else if sample.timestamp_ms.is_some() && self.deferred.len() < MAX_DEFERRED_SERIES {
            self.deferred.insert(series, DeferredSample::new(sample));
        } else {
            on_sample(sample);
        }
    }

    pub fn finish(self, on_sample: &mut dyn FnMut(&Sample<'_>)) {
        for deferred in self.deferred.values() {
            on_sample(&deferred.as_sample());
        }
    }
}

impl DeferredSample {
    fn new(sample: &Sample<'_>) -> Self {
        let labels = sample.labels.iter();
        Self {
            name: sample.name.to_owned(),
            labels: labels
                .map(|(key, value)| ((*key).to_owned(), value.to_string()))
                .collect(),
            value: sample.value,
            timestamp_ms: sample.timestamp_ms,
            metric_type: sample.metric_type,
        }
    }

    fn as_sample(&self) -> Sample<'_> {
        let labels = self.labels.iter();
        Sample {
            name: &self.name,
            labels: labels
                .map(|(key, value)| (key.as_str(), value.as_str().into()))
                .collect(),
            value: self.value,
            timestamp_ms: self.timestamp_ms,
            metric_type: self.metric_type,
        }
    }
}
