//! Computes kperf's percentiles (0, 0.5, 0.9, 0.95, 0.99 and 1) by nearest rank, in seconds.
//!
//! Input: raw latencies, or a histogram's quantiles. Output: pairs of percentile and seconds, empty if there are no
//! samples. Percentiles of raw data are exact. Percentiles of a histogram have its precision of three significant
//! digits.

use kperf_formats::go_json;
use kperf_sdk::report;

/// `[percentile, seconds]` pairs in ascending order.
pub(crate) type PercentilePairs = Vec<[f64; 2]>;

const PERCENTILES: [f64; 6] = [0.0, 0.5, 0.9, 0.95, 0.99, 1.0];

/// Latencies in nanoseconds, in ascending order.
pub(crate) struct Latencies(Vec<u64>);

impl Latencies {
    pub(crate) fn new(mut values_ns: Vec<u64>) -> Self {
        values_ns.sort_unstable();
        Self(values_ns)
    }

    pub(crate) fn merge<'a>(parts: impl Iterator<Item = &'a Self>) -> Self {
        Self::new(parts.flat_map(|part| part.0.iter().copied()).collect())
    }

    pub(crate) fn into_seconds(self) -> Vec<f64> {
        self.0.into_iter().map(go_json::seconds).collect()
    }

    /// Uses kperf's rule, without interpolation: the index is `ceil(n × p)`, minus one if it is above zero.
    pub(crate) fn percentiles(&self) -> PercentilePairs {
        let count = self.0.len() as f64;
        PERCENTILES
            .iter()
            .filter_map(|&p| {
                let rank = (count * p).ceil() as usize;
                self.0
                    .get(rank.saturating_sub(1))
                    .map(|ns| [p, go_json::seconds(*ns)])
            })
            .collect()
    }
}

/// Reads the percentiles from a histogram, using the next higher quantile if the exact one is missing.
pub(crate) fn histogram_percentiles(histogram: &report::Histogram) -> PercentilePairs {
    if histogram.count == 0 {
        return Vec::new();
    }
    PERCENTILES
        .iter()
        .map(|&p| {
            let at_or_above = histogram
                .percentiles_ns
                .0
                .iter()
                .find(|quantile| quantile.q >= p - 1e-9);
            let ns = match at_or_above {
                _ if p == 0.0 => histogram.min_ns,
                Some(quantile) if p < 1.0 => quantile.value_ns,
                _ => histogram.max_ns,
            };
            [p, go_json::seconds(ns)]
        })
        .collect()
}

#[cfg(test)]
mod tests;
