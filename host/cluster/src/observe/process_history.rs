//! Converts the consecutive scrapes of a replica to increases, across counter resets and restarts.
//!
//! A new counter counts from 0. It counts from its first value, as a lower bound, if the previous scrape lacked the metrics of the
//! process, or if it appears in the second scrape above `MAX_INITIAL_COUNT`.
//!
//! A *baseline* is the first scrape of a process that is older than the observation; its increases are 0. The *metrics of the
//! process* are its start time, CPU time and memory. A `SeriesKey` is a quantity, such as the CPU time, and a hash of the labels.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use super::{
    InstanceEvent, Quantity, Reading, Value,
    endpoint_scrape::{MAX_SAMPLES, Scrape, SeriesKey},
    sample_clock::SampleClock,
};
use crate::server_metrics::is_same_start_time;

const MAX_CLOCK_SKEW_SECONDS: f64 = 5.0;
/// A start time is accurate to about a second.
const MIN_AGE_SECONDS: f64 = 1.0;
/// A process with more CPU time than this many cores have provided since the previous scrape is not new.
const MAX_STARTUP_CORES: f64 = 16.0;
/// The second scrape follows the first at once, so a counter that appears with a higher value is probably not new.
const MAX_INITIAL_COUNT: f64 = 1000.0;
const SEVERAL_PROCESSES: &str = "the scrapes reached several processes, as behind a load balancer; use the address of one \
    process, or `service` with the permissions to list and proxy its pods";

#[derive(Default)]
pub(super) struct ProcessHistory {
    previous: Option<Scrape>,
    /// The latest value of each series. A counter that is missing from a scrape may return with its old value.
    counters: BTreeMap<SeriesKey, Value>,
    clock: SampleClock,
    /// Whether `previous` is a baseline.
    follows_baseline: bool,
    has_several_processes: bool,
    /// Whether the next scrape is known to reach a new process.
    pub(super) is_replaced: bool,
}

impl ProcessHistory {
    /// Returns the gauges, and the increases since the previous scrape, summed by quantity. Adds a restart to `events`.
    pub(super) fn add(
        &mut self,
        mut scrape: Scrape,
        first_poll: Instant,
        events: &mut Vec<(Instant, InstanceEvent)>,
    ) -> Result<Reading, String> {
        let at = scrape.at;
        let age = scrape.process_age().map(|age| age.max(MIN_AGE_SECONDS));
        let observed_seconds = (at - first_poll).as_secs_f64();
        let started = age
            .filter(|age| *age < observed_seconds)
            .map(|age| at - Duration::from_secs_f64(age));
        let mut incomplete = scrape.invalid.clone();
        if let Some(previous) = &self.previous {
            scrape.drop_out_of_order_samples(previous);
        }
        scrape.series.retain(|key, _| !incomplete.contains(&key.0));
        // Only a process that started during the observation counts from 0.
        let is_baseline = self.previous.is_none() && started.is_none();
        let mut since = started.unwrap_or(at);
        if std::mem::take(&mut self.is_replaced)
            && let Some(previous) = self.previous.take()
        {
            (since, self.counters) = (previous.at, BTreeMap::new());
        }
        if let Some(previous) = &self.previous {
            since = previous.at;
            match compare(previous, &scrape, observed_seconds) {
                Process::Same => {
                    // A counter that has disappeared or returned makes the sum of its quantity incomplete.
                    let has_changed = |key: &&_| {
                        previous.series.contains_key(*key) != scrape.series.contains_key(*key)
                    };
                    incomplete.extend(self.counters.keys().filter(has_changed).map(|key| key.0));
                }
                Process::Restarted => {
                    events.push((started.unwrap_or(at).max(since), InstanceEvent::Restart));
                    (self.previous, self.counters) = (None, BTreeMap::new());
                }
                Process::Other => self.has_several_processes = true,
            }
        }
        if self.has_several_processes {
            return Err(SEVERAL_PROCESSES.to_owned());
        }
        let sums = self.sum_by_quantity(&scrape, is_baseline, &mut incomplete);
        if self.counters.len() > MAX_SAMPLES {
            self.counters.clear();
        }
        let timestamps = self.clock.advance(&scrape);
        self.store_counters(&scrape);
        let (latency, values) = (scrape.latency, sums.into_iter().collect());
        (self.previous, self.follows_baseline) = (Some(scrape), is_baseline);
        Ok(Reading {
            since,
            at,
            latency,
            values,
            timestamps,
            incomplete,
        })
    }

    /// Sums the gauges and the increases of each quantity. A counter without a baseline is stored first, so that its increase
    /// is 0. Adds the quantities whose sum lacks counts to `incomplete`.
    fn sum_by_quantity(
        &mut self,
        scrape: &Scrape,
        is_baseline: bool,
        incomplete: &mut BTreeSet<Quantity>,
    ) -> BTreeMap<Quantity, Value> {
        let mut sums = BTreeMap::new();
        for (key, value) in &scrape.series {
            let (quantity, _) = *key;
            if self.lacks_baseline(scrape, key, value) {
                incomplete.insert(quantity);
                self.counters.insert(*key, value.clone());
            }
            let before = self.counters.get(key).or(is_baseline.then_some(value));
            let increase = increase(before, value);
            // Without the metrics of the process, a reset is the only sign of a restart, which loses counts.
            let was_reset = increase.is_none() && self.counters.contains_key(key);
            if was_reset && scrape.start_time.or(scrape.cpu_seconds()).is_none() {
                incomplete.insert(quantity);
            }
            let value = increase.unwrap_or_else(|| value.clone());
            match (sums.get_mut(&quantity), value) {
                (Some(Value::Gauge(sum)), Value::Gauge(value))
                | (Some(Value::Increase(sum)), Value::Increase(value)) => *sum += value,
                (Some(Value::Histogram(sum)), Value::Histogram(buckets)) => sum.add(&buckets),
                // A metric with the exact name takes precedence over `NAME_count`.
                (Some(_), Value::Histogram(_)) => {}
                (_, value) => _ = sums.insert(quantity, value),
            }
        }
        sums
    }

    /// Stores the values from which the next increases are computed.
    fn store_counters(&mut self, scrape: &Scrape) {
        // The increase of a series that lags behind the others counts once the quantity has a newer timestamp.
        let new_series = scrape
            .series
            .iter()
            .filter(|(key, _)| !self.clock.is_repeated(key.0));
        self.counters
            .extend(new_series.map(|(key, value)| (*key, value.clone())));
        self.counters
            .retain(|_, value| !matches!(value, Value::Gauge(_)));
    }

    /// Many counters are exposed only from their first increase. Detects an older counter that the previous scrape lacked.
    fn lacks_baseline(&self, scrape: &Scrape, key: &SeriesKey, value: &Value) -> bool {
        let (previous, count) = match (&self.previous, value) {
            (Some(previous), Value::Increase(count)) => (previous, *count),
            (Some(previous), Value::Histogram(buckets)) => (previous, buckets.count()),
            _ => return false,
        };
        if self.counters.contains_key(key) {
            // Its increase would cover a longer time than those of the other series, and cause a false peak.
            return !previous.series.contains_key(key) && previous.has(key.0);
        }
        let was_missing = |quantity| scrape.has(quantity) && !previous.has(quantity);
        was_missing(Quantity::Cpu)
            || was_missing(Quantity::Memory)
            || previous.invalid.contains(&key.0)
            || (self.follows_baseline && count > MAX_INITIAL_COUNT)
    }
}

enum Process {
    Same,
    Restarted,
    /// A different process that is not new, as behind a load balancer.
    Other,
}

/// Decides which process has produced `scrape`. A changed start time or a lower CPU time shows a different process. That
/// process is a restart if it started during the observation, or if its CPU time fits into the time since `previous`.
fn compare(previous: &Scrape, scrape: &Scrape, observed_seconds: f64) -> Process {
    let start_times = previous.start_time.zip(scrape.start_time);
    let is_new = match (
        start_times,
        previous.cpu_seconds().zip(scrape.cpu_seconds()),
    ) {
        (Some((before, start)), _) if !is_same_start_time(before, start) => {
            start > before.max(scrape.time - observed_seconds - MAX_CLOCK_SKEW_SECONDS)
        }
        (_, Some((before, cpu))) if cpu < before => {
            cpu <= (scrape.at - previous.at).as_secs_f64() * MAX_STARTUP_CORES
        }
        _ => return Process::Same,
    };
    if is_new {
        Process::Restarted
    } else {
        Process::Other
    }
}

/// Returns `None` for a gauge, and for a series that is new or was reset, and so has counted from 0.
fn increase(before: Option<&Value>, value: &Value) -> Option<Value> {
    match (before?, value) {
        (Value::Increase(old), Value::Increase(new)) if new >= old => {
            Some(Value::Increase(new - old))
        }
        (Value::Histogram(old), Value::Histogram(new)) => new.since(old).map(Value::Histogram),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
