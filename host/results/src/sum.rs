//! Aggregates series and their histograms.

use std::mem;

use kperf_load::histogram::TimeHistogram;
use kperf_report::{Counts, Histogram, Labels, Series};

use crate::{
    histogram::{Decoded, decoded, histogram},
    in_order::InOrder,
};

/// Maximum number of distinct series in a sum; further series are counted under [`OTHER`].
const MOST_SERIES: usize = 20_000;
const OTHER: &str = "other";
/// Maximum number of distinct error classes or counters in a sum; further keys are counted under [`OTHER_ERRORS`].
const MOST_COUNTS: usize = 1_000;
const OTHER_ERRORS: &str = "unknown/other";

#[derive(Debug, Default)]
pub struct SeriesSum {
    /// The sum without its histograms.
    whole: Series,
    response: Times,
    service: Times,
}

impl SeriesSum {
    /// An empty sum with this name.
    pub fn new(name: &str) -> Self {
        let mut sum = Self::default();
        name.clone_into(&mut sum.whole.name);
        sum
    }

    /// Returns the sum of the given series.
    pub fn of<'a>(name: &str, all: impl IntoIterator<Item = &'a Series>) -> Series {
        let mut sum = Self::new(name);
        all.into_iter().for_each(|series| sum.add(series));
        sum.finish()
    }

    /// Adds a series; its name is ignored.
    pub fn add(&mut self, from: &Series) {
        self.add_decoded(from, &Decoded::default());
    }

    fn add_decoded(&mut self, from: &Series, known: &Decoded) {
        let sum = &mut self.whole;
        sum.sent = sum.sent.saturating_add(from.sent);
        sum.succeeded = sum.succeeded.saturating_add(from.succeeded);
        sum.failed = sum.failed.saturating_add(from.failed);
        sum.received_bytes = sum.received_bytes.saturating_add(from.received_bytes);
        add_counts(&mut sum.errors, &from.errors);
        add_counts(&mut sum.counters, &from.counters);
        self.response.add(&from.response_time, known);
        self.service.add(&from.service_time, known);
    }

    pub fn finish(self) -> Series {
        Series {
            response_time: self.response.finish(),
            service_time: self.service.finish(),
            ..self.whole
        }
    }
}

/// A sum of histograms.
#[derive(Debug, Default)]
pub(crate) struct Times {
    /// Count, minimum, maximum and mean, which can be merged without buckets.
    outline: Histogram,
    buckets: Buckets,
}

#[derive(Debug, Default)]
enum Buckets {
    #[default]
    None,
    /// A single histogram. It is decoded only when another one is added.
    One(Histogram),
    Sum(TimeHistogram),
    /// At least one histogram had no buckets, so there is no sum.
    Unknown,
}

impl Times {
    pub(crate) fn add(&mut self, from: &Histogram, known: &Decoded) {
        if from.count == 0 {
            return;
        }
        let sum = &mut self.outline;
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

        let so_far = match mem::take(&mut self.buckets) {
            Buckets::None => {
                self.buckets = Buckets::One(from.clone());
                return;
            }
            Buckets::One(first) => decoded(&first).ok(),
            Buckets::Sum(sum) => Some(sum),
            Buckets::Unknown => None,
        };
        self.buckets = match so_far.and_then(|sum| Some((sum, known.of(from)?))) {
            Some((mut sum, more)) => {
                sum.add(&more);
                Buckets::Sum(sum)
            }
            None => Buckets::Unknown,
        };
    }

    pub(crate) fn finish(self) -> Histogram {
        match self.buckets {
            Buckets::None | Buckets::Unknown => self.outline,
            Buckets::One(mut only) => {
                // Other programs may have sorted the percentiles as text, with p100 before p50.
                let quantiles = &mut only.percentiles_ns.0;
                quantiles.sort_by(|one, other| one.q.total_cmp(&other.q));
                only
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
        } = self.outline;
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
        let is_known = into.len() < MOST_COUNTS || into.contains_key(name);
        let name = if is_known { name } else { OTHER_ERRORS };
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
pub(crate) struct SumsByName(InOrder<(String, Labels), SeriesSum>);

impl SumsByName {
    /// Adds series. Returns, for each series, the index of the sum that it was added to.
    pub(crate) fn add<'a>(
        &mut self,
        all: impl IntoIterator<Item = &'a Series>,
        known: &Decoded,
    ) -> Vec<usize> {
        let mut places = Vec::new();
        for series in all {
            let key = (series.name.clone(), series.labels.clone());
            let other = || (OTHER.to_owned(), Labels::new());
            let place = self.0.place(key, MOST_SERIES);
            let place = place.or_else(|| self.0.place(other(), usize::MAX));
            let place = place.unwrap_or_default();
            if let Some((_, sum)) = self.0.entries.get_mut(place) {
                sum.add_decoded(series, known);
            }
            places.push(place);
        }
        places
    }

    pub(crate) fn finish(self) -> Vec<Series> {
        let sums = self.0.entries.into_iter();
        sums.map(|((name, labels), sum)| Series {
            name,
            labels,
            ..sum.finish()
        })
        .collect()
    }
}

/// Sums series with the same name and labels, in order of their first occurrence.
pub fn by_name<'a>(all: impl IntoIterator<Item = &'a Series>) -> Vec<Series> {
    let mut sums = SumsByName::default();
    sums.add(all, &Decoded::default());
    sums.finish()
}

#[cfg(test)]
mod tests;
