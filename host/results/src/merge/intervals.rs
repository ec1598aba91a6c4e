//! Merges the intervals of all runners by position: the n-th interval of a phase is added to the n-th interval of the
//! other runners.
//!
//! Intervals contain no complete histograms, so counts, minima and maxima can be merged, but percentiles cannot.

use std::collections::HashMap;

use kperf_report::Interval;

use crate::{
    histogram::Decoded,
    in_order::InOrder,
    sum::{SumsByName, add_counts},
};

/// Maximum difference between the start times of one interval on different runners, in microseconds. Runners of a group
/// start together, but their clocks differ.
const SAME_START_US: u64 = 5_000_000;
/// Maximum number of intervals: one day at one interval per second.
const MOST: usize = 86_400;

#[derive(Debug, Default)]
pub(super) struct Intervals {
    /// Keyed by phase and by the index of the interval in the phase.
    kept: InOrder<(String, u32), (Interval, SumsByName)>,
    /// Number of intervals dropped because of [`MAX_INTERVALS`].
    pub(super) left_out: u64,
    /// Length of the first interval of each phase.
    lengths: HashMap<String, u64>,
    /// Why the intervals of the reports cannot be merged, if they cannot.
    pub(super) misfit: Option<&'static str>,
}

impl Intervals {
    pub(super) fn add(&mut self, intervals: &[Interval], is_first: bool) {
        if self.misfit.is_none() {
            self.misfit = self.try_add(intervals, is_first).err();
        }
        if self.misfit.is_some() {
            self.kept = InOrder::default();
        }
    }

    fn try_add(&mut self, intervals: &[Interval], is_first: bool) -> Result<(), &'static str> {
        if !is_first && intervals.is_empty() != self.kept.entries.is_empty() {
            return Err("some reports have no intervals");
        }
        // For each phase, the number of its intervals, and the length of the first.
        let mut phases: HashMap<&str, (u32, u64)> = HashMap::new();
        for one in intervals {
            let (count, length_ns) = phases.entry(&one.phase).or_insert((0, one.length_ns));
            // Compare the lengths only if a phase has a second interval: a single one is as long as its phase.
            if *count == 1 {
                let length_ns = *length_ns;
                let known = *self.lengths.entry(one.phase.clone()).or_insert(length_ns);
                let (short, long) = (length_ns.min(known), length_ns.max(known));
                if long > short.saturating_add(short / 2) {
                    return Err("the interval lengths differ because some runs were longer");
                }
            }
            let key = (one.phase.clone(), *count);
            *count += 1;
            let Some((sum, series)) = self.kept.entry(key, MOST) else {
                self.left_out += 1;
                continue;
            };
            if sum.start_unix_us == 0 {
                sum.start_unix_us = one.start_unix_us;
            } else if sum.start_unix_us.abs_diff(one.start_unix_us) > SAME_START_US {
                return Err("the runs were not concurrent");
            }
            sum.start_unix_us = sum.start_unix_us.min(one.start_unix_us);
            sum.length_ns = sum.length_ns.max(one.length_ns);
            add_counts(&mut sum.counters, &one.counters);
            series.add(&one.series, &Decoded::default());
        }
        Ok(())
    }

    /// Returns the intervals in the order of `phases`, numbered across the run.
    pub(super) fn finish(self, phases: &[&str]) -> Vec<Interval> {
        let place = |name: &str| phases.iter().position(|phase| *phase == name);
        let mut kept = self.kept.entries;
        kept.sort_by_cached_key(|((phase, number), _)| (place(phase), *number));
        let kept = kept.into_iter().zip(0..);
        kept.map(|(((phase, _), (sum, series)), index)| Interval {
            phase,
            index,
            series: series.finish(),
            ..sum
        })
        .collect()
    }
}
