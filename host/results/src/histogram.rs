//! Converts histograms for reports. A report histogram has percentiles for readers, and all buckets so that it can be
//! merged.

use std::{borrow::Cow, collections::HashMap};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_engine::histogram::{self, TimeHistogram};
use kperf_report as report;

/// The percentiles of each histogram in a report, as defined by the report's schema.
const QUANTILES: [f64; 9] = [0.0, 0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 0.9999, 1.0];

/// Converts a measured histogram to the report's type.
pub fn histogram(measured: &TimeHistogram) -> report::Histogram {
    let count = measured.len();
    if count == 0 {
        return report::Histogram::default();
    }
    report::Histogram {
        count,
        min_ns: measured.min(),
        max_ns: measured.max(),
        mean_ns: measured.mean(),
        stddev_ns: measured.stdev(),
        percentiles_ns: report::Quantiles(
            QUANTILES
                .iter()
                .filter_map(|&q| {
                    let value_ns = measured.quantile(q)?;
                    Some(report::Quantile { q, value_ns })
                })
                .collect(),
        ),
        hdr_v2_deflate_base64: STANDARD.encode(histogram::encode(measured)),
    }
}

/// Decodes all buckets. Values in histograms from other programs may be rounded slightly.
pub fn decode(times: &report::Histogram) -> anyhow::Result<TimeHistogram> {
    let deflated = STANDARD.decode(&times.hdr_v2_deflate_base64)?;
    Ok(histogram::decode(&deflated)?)
}

/// Decoded histograms, keyed by their encoding. Decoding is most of the cost of merging a histogram, so the threads
/// that validate reports pass their decoded histograms to the single thread that merges them.
#[derive(Debug, Default)]
pub(crate) struct DecodeCache(HashMap<String, TimeHistogram>);

impl DecodeCache {
    pub(crate) fn insert(&mut self, times: &report::Histogram, buckets: TimeHistogram) {
        self.0.insert(times.hdr_v2_deflate_base64.clone(), buckets);
    }

    /// Returns the cached histogram or decodes it; `None` if it has no buckets.
    pub(crate) fn get_or_decode(
        &self,
        times: &report::Histogram,
    ) -> Option<Cow<'_, TimeHistogram>> {
        let cached = self.0.get(&times.hdr_v2_deflate_base64).map(Cow::Borrowed);
        cached.or_else(|| decode(times).ok().map(Cow::Owned))
    }
}

/// Decodes all buckets, and checks that they can be merged without loss. The error is a message for users.
pub(crate) fn decode_validated(times: &report::Histogram) -> Result<TimeHistogram, String> {
    let deflated = STANDARD
        .decode(&times.hdr_v2_deflate_base64)
        .map_err(|error| format!("the histogram is not valid base64: {error}"))?;
    let buckets = histogram::decode_exact(&deflated)?;
    let (actual, count) = (buckets.len(), times.count);
    if actual != count {
        return Err(format!(
            "the histogram's buckets sum to {actual}, but `count` is {count}"
        ));
    }
    Ok(buckets)
}

/// Returns the quantile that the report stores, which may be exact. Otherwise computes it from the buckets.
pub(crate) fn quantile_seconds(times: &kperf_report::Histogram, q: f64) -> Option<f64> {
    let ns = times
        .quantile_ns(q)
        .or_else(|| decode(times).ok()?.quantile(q))?;
    Some(ns as f64 / 1e9)
}

#[cfg(test)]
mod tests;
