//! Aggregates series and their histograms.

use std::mem;

use kperf_engine::histogram::TimeHistogram;
use kperf_report::{Counts, Histogram, Labels, Series};

use crate::{
    histogram::{DecodeCache, decode, histogram},
    ordered_map::OrderedMap,
};

/// Maximum number of distinct series in a sum; further series are counted under [`OTHER`].
const MAX_SERIES: usize = 20_000;
const OTHER: &str = "other";
/// Maximum number of distinct error classes or counters in a sum; further keys are counted under [`OTHER_ERRORS`].
const MAX_COUNT_KEYS: usize = 1_000;
const OTHER_ERRORS: &str = "unknown/other";

#[derive(Debug, Default)]
pub struct SeriesSum {
    /// The sum without its histograms.
    totals: Series,
    response: HistogramSum,
    service: HistogramSum,
}

impl SeriesSum {
    /// An empty sum with this name.
    pub fn new(name: &str) -> Self {
        let mut sum = Self::default();
        name.clone_into(&mut sum.totals.name);
        sum
    }

    /// Returns the sum of the given series.
    pub fn total<'a>(name: &str, parts: impl IntoIterator<Item = &'a Series>) -> Series {
        let mut sum = Self::new(name);
        parts.into_iter().for_each(|series| sum.add(series));
        sum.finish()
    }

    /// Adds a series; its name is ignored.
    pub fn add(&mut self, from: &Series) {
        self.add_decoded(from, &DecodeCache::default());
    }

    fn add_decoded(&mut self, from: &Series, cache: &DecodeCache) {
        let sum = &mut self.totals;
        sum.sent = sum.sent.saturating_add(from.sent);
        sum.succeeded = sum.succeeded.saturating_add(from.succeeded);
        sum.failed = sum.failed.saturating_add(from.failed);
        sum.received_bytes = sum.received_bytes.saturating_add(from.received_bytes);
        add_counts(&mut sum.errors, &from.errors);
        add_counts(&mut sum.counters, &from.counters);
        self.response.add(&from.response_time, cache);
        self.service.add(&from.service_time, cache);
    }

    pub fn finish(self) -> Series {
        Series {
            response_time: self.response.finish(),
            service_time: self.service.finish(),
            ..self.totals
        }
    }
}

/// A sum of histograms.
#[derive(Debug, Default)]
pub(crate) struct HistogramSum {
    /// Count, minimum, maximum and mean, which can be merged without buckets.
    summary: Histogram,
    buckets: Buckets,
}

#[derive(Debug, Default)]
enum Buckets {
    #[default]
    None,
    /// A single histogram. It is decoded only when another one is added.
    Single(Histogram),
    Sum(TimeHistogram),
    /// At least one histogram had no buckets, so there is no sum.
    Unknown,
}

impl HistogramSum {
    pub(crate) fn add(&mut self, from: &Histogram, cache: &DecodeCache) {
        if from.count == 0 {
            return;
        }
        let sum = &mut self.summary;
        let count = sum.count.saturating_add(from.count);
        let is_first = sum.count == 0;
        sum.min_ns = if is_first {
            from.min_ns
        } else {
            sum.min_ns.min(from.min_ns)
        };
        sum.max_ns = sum.max_ns.max(from.max_ns);
        sum.mean_ns += (from.mean_ns - sum.mean_ns) * (from.count as f64 / count as f64);
        sum.count = count;

        let accumulated = match mem::take(&mut self.buckets) {
            Buckets::None => {
                self.buckets = Buckets::Single(from.clone());
                return;
            }
            Buckets::Single(first) => decode(&first).ok(),
            Buckets::Sum(sum) => Some(sum),
            Buckets::Unknown => None,
        };
        self.buckets = match accumulated.and_then(|sum| Some((sum, cache.get_or_decode(from)?))) {
            Some((mut sum, addend)) => {
                sum.add(&addend);
                Buckets::Sum(sum)
            }
            None => Buckets::Unknown,
        };
    }

    pub(crate) fn finish(self) -> Histogram {
        match self.buckets {
            Buckets::None | Buckets::Unknown => self.summary,
            Buckets::Single(mut single) => {
                // Other programs may have sorted the percentiles as text, with p100 before p50.
                let quantiles = &mut single.percentiles_ns.0;
                quantiles.sort_by(|a, b| a.q.total_cmp(&b.q));
                single
            }
            Buckets::Sum(sum) => histogram(&sum),
        }
    }

    /// Uses the exact minimum, maximum and mean; those computed from buckets are rounded.
    pub(crate) fn finish_exact(self) -> Histogram {
        let Histogram {
            min_ns,
            max_ns,
            mean_ns,
            ..
        } = self.summary;
        let mut times = self.finish();
        for quantile in &mut times.percentiles_ns.0 {
            quantile.value_ns = quantile.value_ns.min(max_ns).max(min_ns);
        }
        Histogram {
            min_ns,
            max_ns,
            mean_ns,
            ..times
        }
    }
}

/// Adds counts with the same name.
pub(crate) fn add_counts(into: &mut Counts, from: &Counts) {
    for (name, count) in from {
        let fits = into.len() < MAX_COUNT_KEYS || into.contains_key(name);
        let name = if fits { name } else { OTHER_ERRORS };
        match into.get_mut(name) {
            Some(sum) => *sum = sum.saturating_add(*count),
            None => {
                into.insert(name.to_owned(), *count);
            }
        }
    }
}

/// Sums of series with the same name and labels, in order of their first occurrence.
#[derive(Debug, Default)]
pub(crate) struct SumsByName(OrderedMap<(String, Labels), SeriesSum>);

impl SumsByName {
    /// Adds series. Returns, for each series, the index of the sum that it was added to.
    pub(crate) fn add<'a>(
        &mut self,
        parts: impl IntoIterator<Item = &'a Series>,
        cache: &DecodeCache,
    ) -> Vec<usize> {
        let mut indices = Vec::new();
        for series in parts {
            let key = (series.name.clone(), series.labels.clone());
            let other = || (OTHER.to_owned(), Labels::new());
            let index = self.0.index_or_insert(key, MAX_SERIES);
            // The sum of the further series is exempt from the limit, so this insertion cannot fail.
            let index = index.or_else(|| self.0.index_or_insert(other(), usize::MAX));
            let index = index.unwrap_or_default();
            if let Some((_, sum)) = self.0.entries.get_mut(index) {
                sum.add_decoded(series, cache);
            }
            indices.push(index);
        }
        indices
    }

    pub(crate) fn finish(self) -> Vec<Series> {
        self.0
            .entries
            .into_iter()
            .map(|((name, labels), sum)| Series {
                name,
                labels,
                ..sum.finish()
            })
            .collect()
    }
}

/// Sums series with the same name and labels, in order of their first occurrence.
pub fn sum_by_name<'a>(series: impl IntoIterator<Item = &'a Series>) -> Vec<Series> {
    let mut sums = SumsByName::default();
    sums.add(series, &DecodeCache::default());
    sums.finish()
}

#[cfg(test)]
mod tests;
