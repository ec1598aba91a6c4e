//! Converts the consecutive scrapes of a replica to increases, across counter resets and restarts.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use super::{
    InstanceEvent, Reading, Value,
    endpoint_scrape::{MAX_SAMPLES, Scrape},
};
use crate::server_metrics::is_same_start_time;

const MAX_CLOCK_SKEW_SECONDS: f64 = 5.0;
/// A start time is accurate to about a second.
const MIN_AGE_SECONDS: f64 = 1.0;
/// A process with more CPU time than this many cores have provided since the previous scrape is not new.
const MAX_STARTUP_CORES: f64 = 16.0;
const SEVERAL_PROCESSES: &str = "the scrapes reached several processes, as behind a load balancer; use the address of one \
    process, or `service` with the permissions to list and proxy its pods";

#[derive(Default)]
pub(super) struct ProcessHistory {
    previous: Option<Scrape>,
    has_several_processes: bool,
}

impl ProcessHistory {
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
        let (since, mut earlier) = match self.previous.take() {
            // Only a process that started during the observation counts from 0.
            None => started.map_or_else(|| (at, scrape.series.clone()), |at| (at, BTreeMap::new())),
            Some(previous) => match compare(&previous, &scrape, observed_seconds) {
                Process::Same => (previous.at, previous.series),
                Process::Restarted => {
                    let restarted = started.unwrap_or(at).max(previous.at);
                    events.push((restarted, InstanceEvent::Restart));
                    (previous.at, BTreeMap::new())
                }
                Process::Other => {
                    self.has_several_processes = true;
                    (at, BTreeMap::new())
                }
            },
        };
        if self.has_several_processes {
            return Err(SEVERAL_PROCESSES.to_owned());
        }
        // A counter that is missing from a scrape may return with its old value.
        earlier.retain(|_, value| !matches!(value, Value::Gauge(_)));
        for (key, value) in &earlier {
            if scrape.series.len() < MAX_SAMPLES {
                scrape.series.entry(*key).or_insert_with(|| value.clone());
            }
        }
        let mut sums = BTreeMap::new();
        for (key, value) in &scrape.series {
            let value = increase(earlier.get(key), value).unwrap_or_else(|| value.clone());
            match (sums.get_mut(&key.0), value) {
                (Some(Value::Gauge(sum)), Value::Gauge(value))
                | (Some(Value::Increase(sum)), Value::Increase(value)) => *sum += value,
                (Some(Value::Histogram(sum)), Value::Histogram(buckets)) => sum.add(&buckets),
                // A metric with the exact name takes precedence over `NAME_count`.
                (Some(_), Value::Histogram(_)) => {}
                (_, value) => _ = sums.insert(key.0, value),
            }
        }
        self.previous = Some(scrape);
        let values = sums.into_iter().collect();
        Ok(Reading { since, at, values })
    }
}

enum Process {
    Same,
    Restarted,
    Other,
}

fn compare(previous: &Scrape, scrape: &Scrape, observed_seconds: f64) -> Process {
    let start_times = previous.start_time.zip(scrape.start_time);
    let is_new = match (start_times, previous.cpu_seconds.zip(scrape.cpu_seconds)) {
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
