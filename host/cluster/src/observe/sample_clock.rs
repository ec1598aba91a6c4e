//! Follows the timestamps of samples across scrapes. The series of one metric may be refreshed at different times, as
//! those of cAdvisor and `/federate` are.
//!
//! A *quantity* is the CPU time, the memory or a selected metric. A `SeriesKey` is a quantity and a hash of the labels.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use super::{
    Quantity, SampleTimes,
    endpoint_scrape::{Scrape, SeriesKey},
};

/// A series has no rate once it has missed this many of its refreshes.
const MAX_MISSED_REFRESHES: i64 = 2;
/// Samples that are closer together are too noisy for a rate of their own.
const MIN_RATE_INTERVAL_MS: i64 = 1000;

#[derive(Default)]
pub(super) struct SampleClock {
    /// The newest timestamp of each quantity, and its time on the local clock.
    newest: BTreeMap<Quantity, (i64, Instant)>,
    /// The quantities whose newest timestamp did not change in the latest scrape.
    repeated: BTreeSet<Quantity>,
    counters: BTreeMap<SeriesKey, CounterSample>,
}

#[derive(Clone, Copy)]
struct CounterSample {
    timestamp_ms: i64,
    value: f64,
    /// The time since the previous sample, or 0 for the first.
    interval_ms: i64,
    rate: f64,
}

impl SampleClock {
    /// Returns the times of each quantity that has a series with a timestamp.
    pub(super) fn advance(&mut self, scrape: &Scrape) -> BTreeMap<Quantity, SampleTimes> {
        let previous = std::mem::take(self);
        let quantities: BTreeSet<Quantity> = scrape.timestamps_ms.keys().map(|key| key.0).collect();
        quantities
            .into_iter()
            .filter_map(|quantity| Some((quantity, self.add(quantity, scrape, &previous)?)))
            .collect()
    }

    pub(super) fn is_repeated(&self, quantity: Quantity) -> bool {
        self.repeated.contains(&quantity)
    }

    fn add(&mut self, quantity: Quantity, scrape: &Scrape, previous: &Self) -> Option<SampleTimes> {
        let scrape_ms = (scrape.time * 1e3) as i64;
        let timestamp_ms =
            |key: &SeriesKey| scrape.timestamps_ms.get(key).copied().unwrap_or(scrape_ms);
        let timestamps_ms = || scrape.series_of(quantity).map(|(key, _)| timestamp_ms(key));
        let (oldest_ms, newest_ms) = (timestamps_ms().min()?, timestamps_ms().max()?);
        let newest = match previous.newest.get(&quantity) {
            // A repeated sample keeps its time, although each scrape estimates the offset of the clocks anew.
            Some(&(known_ms, at)) if known_ms == newest_ms => {
                self.repeated.insert(quantity);
                at
            }
            _ => scrape.to_local(newest_ms)?,
        };
        self.newest.insert(quantity, (newest_ms, newest));
        // `refreshes` has the distinct pairs of timestamp and interval among the quantity's counters.
        let (mut rate, mut refreshes) = (0.0, BTreeSet::new());
        for (key, value) in scrape.series_of(quantity) {
            if let Some(value) = value.as_increase() {
                let sample =
                    CounterSample::new(timestamp_ms(key), value, previous.counters.get(key));
                rate += sample.rate_at(newest_ms);
                refreshes.insert((sample.timestamp_ms, sample.interval_ms));
                self.counters.insert(*key, sample);
            }
        }
        // The sum of the rates is needed only if the series are refreshed rarely (`is_cached`) or at different times.
        let is_cached = refreshes
            .iter()
            .any(|(_, interval_ms)| *interval_ms >= MIN_RATE_INTERVAL_MS);
        Some(SampleTimes {
            newest,
            oldest: scrape.to_local(oldest_ms).unwrap_or(newest),
            rate: (is_cached || refreshes.len() > 1).then_some(rate),
        })
    }
}

impl CounterSample {
    fn new(timestamp_ms: i64, value: f64, previous: Option<&Self>) -> Self {
        let (interval_ms, rate) = match previous {
            None => (0, 0.0),
            Some(previous) if timestamp_ms <= previous.timestamp_ms => return *previous,
            Some(previous) => {
                let interval_ms = timestamp_ms.saturating_sub(previous.timestamp_ms);
                let was_reset = value < previous.value;
                let increase = value - if was_reset { 0.0 } else { previous.value };
                (interval_ms, increase * 1e3 / interval_ms as f64)
            }
        };
        Self {
            timestamp_ms,
            value,
            interval_ms,
            rate,
        }
    }

    fn rate_at(&self, now_ms: i64) -> f64 {
        let age_ms = now_ms.saturating_sub(self.timestamp_ms);
        if age_ms > self.interval_ms.saturating_mul(MAX_MISSED_REFRESHES) {
            0.0
        } else {
            self.rate
        }
    }
}
