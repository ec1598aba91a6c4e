//! Accumulates counts and latencies per request type, from a run's intervals or phases.

use std::{collections::BTreeMap, io::Cursor};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hdrhistogram::{Histogram, serialization::Deserializer};
use kperf_sdk::{Failure, exporter::prelude::Series, report::Counts};

/// Upper bounds of the buckets in seconds.
pub(crate) const BOUNDS: [f64; 18] = [
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0, 30.0, 60.0,
];

/// Totals by phase and series.
#[derive(Default)]
pub(crate) struct Totals(pub(crate) BTreeMap<(String, String), SeriesTotals>);

#[derive(Default)]
pub(crate) struct SeriesTotals {
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    pub(crate) errors: Counts,
    pub(crate) received_bytes: u64,
    pub(crate) response_time: LatencyHistogram,
    pub(crate) service_time: LatencyHistogram,
}

#[derive(Default)]
pub(crate) struct LatencyHistogram {
    /// One bucket per bound, plus an overflow bucket.
    pub(crate) buckets: [u64; BOUNDS.len() + 1],
    pub(crate) count: u64,
    pub(crate) sum_seconds: f64,
}

impl Totals {
    pub(crate) fn add(&mut self, phase: &str, series_list: &[Series]) -> Result<(), Failure> {
        for series in series_list {
            let key = (phase.to_owned(), series.name.clone());
            let requests = self.0.entry(key).or_default();
            requests.succeeded += series.succeeded;
            requests.failed += series.failed;
            requests.received_bytes += series.received_bytes;
            for (class, count) in &series.errors {
                *requests.errors.entry(class.clone()).or_default() += count;
            }
            requests.response_time.add(&series.response_time)?;
            requests.service_time.add(&series.service_time)?;
        }
        Ok(())
    }
}

impl LatencyHistogram {
    pub(crate) fn add(&mut self, times: &kperf_sdk::report::Histogram) -> Result<(), Failure> {
        if times.count == 0 {
            return Ok(());
        }
        for step in decode(&times.hdr_v2_deflate_base64)?.iter_recorded() {
            let seconds = step.value_iterated_to() as f64 / 1e9;
            let bucket = BOUNDS.partition_point(|bound| *bound < seconds);
            if let Some(bucket) = self.buckets.get_mut(bucket) {
                *bucket += step.count_at_value();
            }
        }
        self.count += times.count;
        self.sum_seconds += times.mean_ns * times.count as f64 / 1e9;
        Ok(())
    }
}

fn decode(text: &str) -> Result<Histogram<u64>, Failure> {
    let deflated = STANDARD.decode(text).ok();
    deflated
        .and_then(|bytes| {
            Deserializer::new()
                .deserialize(&mut Cursor::new(bytes))
                .ok()
        })
        .ok_or_else(|| Failure::new("invalid-report", "cannot decode a histogram in the report"))
}
