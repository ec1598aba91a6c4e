//! kperf's percentiles: 0, 0.5, 0.9, 0.95, 0.99 and 1, nearest rank, in seconds.
//!
//! Input: raw latencies, or a histogram's quantiles. Output: pairs of percentile and seconds; none without a value.
//! From raw data they are exact; from a histogram they carry its precision (three significant digits).

use kperf_formats::go_json;
use kperf_sdk::report;

/// `[percentile, seconds]`, ascending.
pub(crate) type Pairs = Vec<[f64; 2]>;

const PERCENTILES: [f64; 6] = [0.0, 0.5, 0.9, 0.95, 0.99, 1.0];

/// Latencies in nanoseconds, ascending.
pub(crate) struct Latencies(Vec<u64>);

impl Latencies {
    pub(crate) fn new(mut values_ns: Vec<u64>) -> Self {
        values_ns.sort_unstable();
        Self(values_ns)
    }

    pub(crate) fn merged<'a>(parts: impl Iterator<Item = &'a Self>) -> Self {
        Self::new(parts.flat_map(|part| part.0.iter().copied()).collect())
    }

    pub(crate) fn seconds(self) -> Vec<f64> {
        self.0.into_iter().map(go_json::seconds).collect()
    }

    /// The index is `ceil(n × p)`, less one if it is above zero: kperf's rule, and no interpolation.
    pub(crate) fn percentiles(&self) -> Pairs {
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

/// The quantile itself if the histogram has it, else the next higher one.
pub(crate) fn of_histogram(histogram: &report::Histogram) -> Pairs {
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
