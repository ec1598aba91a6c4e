//! Converts a report histogram into a Prometheus latency distribution.
//!
//! Input: the report's histogram, with counts in HdrHistogram's V2 encoding. Output: bucket counts, sum, count and
//! quantiles, in seconds. A value is counted in the first bucket whose bound is at least the value. The histogram has a
//! precision of three significant digits, so a value close to a bound can fall into the adjacent bucket.

use std::{collections::BTreeMap, io::Cursor};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hdrhistogram::{Histogram, serialization::Deserializer};
use kperf_sdk::Failure;

use kperf_sdk::report;

/// A latency distribution. The default value has no buckets and adopts the buckets of the first distribution added to
/// it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Latency {
    /// Upper bound in seconds and sample count of each bucket.
    buckets: Vec<(f64, u64)>,
    count: u64,
    sum_seconds: f64,
    quantiles: Vec<(f64, f64)>,
}

impl Latency {
    /// Converts a histogram. `bounds` are in seconds, in ascending order. If `bounds` is empty, only the count, sum and
    /// quantiles are read, and the histogram is not decoded.
    pub(crate) fn from_histogram(
        histogram: &report::Histogram,
        bounds: &[f64],
    ) -> Result<Self, Failure> {
        let mut latency = if bounds.is_empty() || histogram.count == 0 {
            Self {
                buckets: bounds.iter().map(|bound| (*bound, 0)).collect(),
                ..Self::default()
            }
        } else {
            let decoded = decode(&histogram.hdr_v2_deflate_base64)?;
            if decoded.len() != histogram.count {
                let message = format!(
                    "invalid histogram in the report: count is {}, but the encoded sample count is {}",
                    histogram.count,
                    decoded.len()
                );
                return Err(Failure::new("invalid-report", message));
            }
            let values: Vec<(u64, u64)> = decoded
                .iter_recorded()
                .map(|step| {
                    (
                        decoded.lowest_equivalent(step.value_iterated_to()),
                        step.count_at_value(),
                    )
                })
                .collect();
            Self::from_values(bounds, &values)
        };
        latency.count = histogram.count;
        latency.sum_seconds = histogram.mean_ns * histogram.count as f64 / 1e9;
        latency.quantiles = histogram
            .percentiles_ns
            .0
            .iter()
            .map(|quantile| (quantile.q, seconds(quantile.value_ns)))
            .collect();
        Ok(latency)
    }

    /// Builds a distribution from pairs of a value in nanoseconds and its number of occurrences.
    pub(crate) fn from_values(bounds: &[f64], values: &[(u64, u64)]) -> Self {
        let mut buckets: Vec<(f64, u64)> = bounds.iter().map(|bound| (*bound, 0)).collect();
        let (mut count, mut sum_seconds) = (0, 0.0);
        for &(value_ns, occurrences) in values {
            let value = seconds(value_ns);
            let index = buckets.partition_point(|(bound, _)| *bound < value);
            if let Some((_, bucket)) = buckets.get_mut(index) {
                *bucket += occurrences;
            }
            count += occurrences;
            sum_seconds += value * occurrences as f64;
        }
        Self {
            buckets,
            count,
            sum_seconds,
            quantiles: Vec::new(),
        }
    }

    /// Adds the counts of another distribution. Quantiles cannot be summed, so the quantiles of `newer` replace the
    /// current ones if it has any samples.
    pub(crate) fn add(&mut self, newer: &Self) {
        if self.buckets.is_empty() {
            self.buckets.clone_from(&newer.buckets);
        } else {
            let counts: BTreeMap<u64, u64> = newer
                .buckets
                .iter()
                .map(|(bound, n)| (bound.to_bits(), *n))
                .collect();
            for (bound, count) in &mut self.buckets {
                *count = count.saturating_add(counts.get(&bound.to_bits()).copied().unwrap_or(0));
            }
        }
        self.count = self.count.saturating_add(newer.count);
        self.sum_seconds += newer.sum_seconds;
        if newer.count > 0 {
            self.quantiles.clone_from(&newer.quantiles);
        }
    }

    /// Returns the cumulative buckets that Prometheus expects, ending with `+Inf`.
    pub(crate) fn cumulative(&self) -> impl Iterator<Item = (f64, u64)> {
        let finite_buckets = self.buckets.iter().scan(0_u64, |sum, (bound, count)| {
            *sum = sum.saturating_add(*count);
            Some((*bound, *sum))
        });
        finite_buckets.chain(std::iter::once((f64::INFINITY, self.count)))
    }

    pub(crate) fn quantiles(&self) -> &[(f64, f64)] {
        &self.quantiles
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn sum_seconds(&self) -> f64 {
        self.sum_seconds
    }
}

fn decode(base64: &str) -> Result<Histogram<u64>, Failure> {
    let invalid = |error: String| {
        let message = format!("cannot decode a histogram in the report: {error}");
        Failure::new("invalid-report", message)
    };
    let deflated = STANDARD
        .decode(base64)
        .map_err(|error| invalid(error.to_string()))?;
    Deserializer::new()
        .deserialize(&mut Cursor::new(deflated))
        .map_err(|error| invalid(format!("{error:?}")))
}

pub(crate) fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

#[cfg(test)]
pub(crate) mod tests;
