//! Stores the intervals of a run in bounded memory by merging adjacent intervals when there are too many.

use kperf_report::Interval;

use crate::{interval_state, series_aggregation::sum_by_name};

/// Maximum number of series in all intervals of one phase. Each series takes about 1.5 KB.
const MAX_SERIES_PER_PHASE: usize = 2_000;
/// Maximum number of series in all intervals of all phases. A benchmark may have thousands of phases.
const MAX_TOTAL_SERIES: usize = 10 * MAX_SERIES_PER_PHASE;

#[derive(Clone, Debug, Default)]
pub struct Intervals {
    /// In the order in which the phases started. Phases may run concurrently.
    phases: Vec<PhaseIntervals>,
    series_count: usize,
}

#[derive(Clone, Debug, Default)]
struct PhaseIntervals {
    stored: Vec<Interval>,
    series_count: usize,
    /// Number of measured intervals per stored interval.
    merge_factor: u32,
    /// Number of measured intervals in the last stored interval so far.
    merged_in_last: u32,
}

impl Intervals {
    pub fn push(&mut self, interval: Interval) {
        let is_same_phase = |phase: &PhaseIntervals| {
            let first = phase.stored.first();
            first.is_some_and(|first| first.phase == interval.phase)
        };
        let index = self.phases.iter().rposition(is_same_phase);
        let index = index.unwrap_or_else(|| {
            self.phases.push(PhaseIntervals {
                merge_factor: 1,
                ..PhaseIntervals::default()
            });
            self.phases.len() - 1
        });
        if let Some(phase) = self.phases.get_mut(index) {
            self.series_count -= phase.series_count;
            phase.push(interval);
            self.series_count += phase.series_count;
        }
        if self.series_count > MAX_TOTAL_SERIES {
            self.phases.iter_mut().for_each(PhaseIntervals::downsample);
            self.series_count = self.phases.iter().map(|phase| phase.series_count).sum();
        }
    }

    /// Returns all intervals, sorted by start time.
    pub fn into_sorted(self) -> Vec<Interval> {
        let mut intervals: Vec<Interval> = self
            .phases
            .into_iter()
            .flat_map(|phase| phase.stored)
            .collect();
        intervals.sort_by_key(|interval| interval.start_unix_us);
        for (index, interval) in (0..).zip(&mut intervals) {
            interval.index = index;
        }
        intervals
    }
}

impl PhaseIntervals {
    fn push(&mut self, interval: Interval) {
        match self.stored.last_mut() {
            Some(last) if self.merged_in_last < self.merge_factor => {
                self.series_count -= last.series.len();
                merge_into(last, &interval);
                self.series_count += last.series.len();
                self.merged_in_last += 1;
            }
            _ => {
                self.series_count += interval.series.len();
                self.stored.push(interval);
                self.merged_in_last = 1;
            }
        }
        if self.series_count > MAX_SERIES_PER_PHASE && self.merged_in_last == self.merge_factor {
            self.downsample();
        }
    }

    /// Merges each pair of adjacent intervals.
    fn downsample(&mut self) {
        if self.stored.len() < 2 {
            return;
        }
        let is_odd = self.stored.len() % 2 == 1;
        let mut merged: Vec<Interval> = Vec::with_capacity(self.stored.len() / 2 + 1);
        for (index, interval) in self.stored.drain(..).enumerate() {
            match merged.last_mut() {
                Some(last) if index % 2 == 1 => merge_into(last, &interval),
                _ => merged.push(interval),
            }
        }
        // With an even number, the last interval has been merged with its predecessor, which was full.
        self.merged_in_last += if is_odd { 0 } else { self.merge_factor };
        self.merge_factor *= 2;
        self.series_count = merged.iter().map(|interval| interval.series.len()).sum();
        self.stored = merged;
    }
}

fn merge_into(into: &mut Interval, from: &Interval) {
    // Bulks of the same name may overlap, or have gaps between them.
    let start_ns = |interval: &Interval| interval.start_unix_us.saturating_mul(1_000);
    let end_ns = |interval: &Interval| start_ns(interval).saturating_add(interval.length_ns);
    let end_ns = end_ns(into).max(end_ns(from));
    into.start_unix_us = into.start_unix_us.min(from.start_unix_us);
    into.length_ns = end_ns - start_ns(into);
    interval_state::add_later(&mut into.counters, &from.counters);
    into.series = sum_by_name(into.series.iter().chain(&from.series));
}

#[cfg(test)]
mod tests;
