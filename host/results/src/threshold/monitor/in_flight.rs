//! Tracks how long requests have been in flight without any response. A stalled server produces no samples, so a window
//! would otherwise look idle.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::Series;

use super::target::finished;

/// Requests of one series, or iterations of one workflow, that are in flight.
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    pub(super) name: String,
    /// A lower bound.
    pub(super) age: Duration,
    pub(super) count: u64,
}

/// For each series of one load: numbers of requests, each with the instant since which they have been in flight at least.
/// Each entry has at least one request, so there are no more entries than clients.
#[derive(Clone, Debug, Default)]
pub(super) struct InFlight(BTreeMap<String, Vec<(Duration, u64)>>);

impl InFlight {
    /// Adds the series of an interval that ends at `now`, and returns the requests in flight.
    pub(super) fn update(&mut self, interval: &[Series], now: Duration) -> Vec<Waiting> {
        for series in interval {
            let entries = self.0.entry(series.name.clone()).or_default();
            let mut new = series.sent;
            // Intervals do not show which requests of a series finished, so all others count as just sent.
            if finished(series) > 0 {
                new = entries
                    .drain(..)
                    .map(|(_, count)| count)
                    .fold(new, u64::saturating_add)
                    .saturating_sub(finished(series));
            }
            if new > 0 {
                entries.push((now, new));
            }
        }
        self.0.retain(|_, entries| !entries.is_empty());
        self.0
            .iter()
            .flat_map(|(name, entries)| {
                entries.iter().map(move |(since, count)| Waiting {
                    name: name.clone(),
                    age: now.saturating_sub(*since),
                    count: *count,
                })
            })
            .collect()
    }
}
