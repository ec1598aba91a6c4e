//! Merges the intervals of all runners by position: the n-th interval of a phase is added to the n-th interval of the
//! other runners.
//!
//! Intervals contain no complete histograms, so counts, minima and maxima can be merged, but percentiles cannot.

use std::collections::HashMap;

use kperf_report::Interval;

use crate::{
    histogram::DecodeCache, interval_state, ordered_map::OrderedMap, series_aggregation::SumsByName,
};

/// Maximum difference between the start times of one interval on different runners, in microseconds. Runners of a group
/// start together, but their clocks differ.
const MAX_START_SKEW_US: u64 = 5_000_000;
/// Maximum number of intervals: one day at one interval per second.
const MAX_INTERVALS: usize = 86_400;
const NOT_CONCURRENT: &str = "the runs were not concurrent";

#[derive(Debug, Default)]
pub(super) struct Intervals {
    /// Keyed by phase and by the index of the interval in the phase.
    merged: OrderedMap<(String, u32), (Interval, SumsByName)>,
    /// Number of intervals dropped because of [`MAX_INTERVALS`].
    pub(super) dropped: u64,
    /// Length of the first interval of each phase.
    lengths: HashMap<String, u64>,
    /// Why the intervals of the reports cannot be merged, if they cannot.
    pub(super) mismatch: Option<&'static str>,
}

impl Intervals {
    pub(super) fn add(&mut self, intervals: &[Interval], is_first: bool) {
        if self.mismatch.is_none() {
            self.mismatch = self.try_add(intervals, is_first).err();
        }
        if self.mismatch.is_some() {
            self.merged = OrderedMap::default();
        }
    }

    /// Discards the intervals, because their sums would show the rates of consecutive runs as one rate.
    pub(super) fn discard_consecutive(&mut self) {
        if !std::mem::take(&mut self.merged).entries.is_empty() {
            self.mismatch = Some(NOT_CONCURRENT);
        }
    }

    fn try_add(&mut self, intervals: &[Interval], is_first: bool) -> Result<(), &'static str> {
        if !is_first && intervals.is_empty() != self.merged.entries.is_empty() {
            return Err("some reports have no intervals");
        }
        // For each phase, the number of its intervals, and the first.
        let mut phases: HashMap<&str, (u32, &Interval)> = HashMap::new();
        for interval in intervals {
            let (count, first) = phases.entry(&interval.phase).or_insert((0, interval));
            // Check the length of the first interval when the second arrives. If the phase ended within its first interval,
            // that interval is shorter than usual, even if another bulk of the same name follows.
            if *count == 1 && !interval_state::has_stopped_sending(first) {
                let length_ns = first.length_ns;
                let expected = *self
                    .lengths
                    .entry(interval.phase.clone())
                    .or_insert(length_ns);
                let (short, long) = (length_ns.min(expected), length_ns.max(expected));
                if long > short.saturating_add(short / 2) {
                    return Err(
                        "the reports have different interval lengths because some runs were longer",
                    );
                }
            }
            let key = (interval.phase.clone(), *count);
            *count += 1;
            let Some((sum, series)) = self.merged.entry(key, MAX_INTERVALS) else {
                self.dropped += 1;
                continue;
            };
            let is_new_entry = sum.start_unix_us == 0 && sum.counters.is_empty();
            if is_new_entry {
                sum.start_unix_us = interval.start_unix_us;
                sum.counters.clone_from(&interval.counters);
            } else if sum.start_unix_us.abs_diff(interval.start_unix_us) > MAX_START_SKEW_US {
                return Err(NOT_CONCURRENT);
            } else {
                interval_state::add_concurrent(&mut sum.counters, &interval.counters);
            }
            sum.start_unix_us = sum.start_unix_us.min(interval.start_unix_us);
            sum.length_ns = sum.length_ns.max(interval.length_ns);
            series.add(&interval.series, &DecodeCache::default());
        }
        Ok(())
    }

    /// Returns the intervals in the order of `phases`, numbered across the run.
    pub(super) fn finish(self, phases: &[&str]) -> Vec<Interval> {
        let position = |name: &str| phases.iter().position(|phase| *phase == name);
        let mut entries = self.merged.entries;
        entries.sort_by_cached_key(|((phase, index), _)| (position(phase), *index));
        let entries = entries.into_iter().zip(0..);
        entries
            .map(|(((phase, _), (sum, series)), index)| Interval {
                phase,
                index,
                series: series.finish(),
                ..sum
            })
            .collect()
    }
}
