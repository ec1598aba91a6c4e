//! Stores the intervals of a run in bounded memory by merging adjacent intervals when there are too many.

use kperf_report::Interval;

use crate::sum::{add_counts, by_name};

/// Maximum number of series in all intervals of one phase. Each series takes about 1.5 KB.
const MOST_SERIES: usize = 2_000;
/// Maximum number of series in all intervals of all phases. A benchmark may have thousands of phases.
const MOST_SERIES_IN_ALL: usize = 10 * MOST_SERIES;

#[derive(Clone, Debug, Default)]
pub struct Intervals {
    /// In the order in which the phases started. Phases may run concurrently.
    phases: Vec<PhaseIntervals>,
    series: usize,
}

#[derive(Clone, Debug, Default)]
struct PhaseIntervals {
    kept: Vec<Interval>,
    series: usize,
    /// Number of measured intervals per stored interval.
    each: u32,
    /// Number of measured intervals in the last stored interval so far.
    in_last: u32,
}

impl Intervals {
    pub fn push(&mut self, interval: Interval) {
        let of_phase = |known: &PhaseIntervals| {
            let first = known.kept.first();
            first.is_some_and(|first| first.phase == interval.phase)
        };
        let at = self.phases.iter().rposition(of_phase);
        let at = at.unwrap_or_else(|| {
            self.phases.push(PhaseIntervals {
                each: 1,
                ..PhaseIntervals::default()
            });
            self.phases.len() - 1
        });
        if let Some(phase) = self.phases.get_mut(at) {
            self.series -= phase.series;
            phase.push(interval);
            self.series += phase.series;
        }
        if self.series > MOST_SERIES_IN_ALL {
            self.phases.iter_mut().for_each(PhaseIntervals::join);
            self.series = self.phases.iter().map(|phase| phase.series).sum();
        }
    }

    /// Returns all intervals, sorted by start time.
    pub fn into_all(self) -> Vec<Interval> {
        let phases = self.phases.into_iter();
        let mut all: Vec<Interval> = phases.flat_map(|phase| phase.kept).collect();
        all.sort_by_key(|interval| interval.start_unix_us);
        for (index, interval) in (0..).zip(&mut all) {
            interval.index = index;
        }
        all
    }
}

impl PhaseIntervals {
    fn push(&mut self, interval: Interval) {
        match self.kept.last_mut() {
            Some(last) if self.in_last < self.each => {
                self.series -= last.series.len();
                join(last, &interval);
                self.series += last.series.len();
                self.in_last += 1;
            }
            _ => {
                self.series += interval.series.len();
                self.kept.push(interval);
                self.in_last = 1;
            }
        }
        if self.series > MOST_SERIES && self.in_last == self.each {
            self.join();
        }
    }

    /// Merges each pair of adjacent intervals.
    fn join(&mut self) {
        let is_odd = self.kept.len() % 2 == 1;
        let mut joined: Vec<Interval> = Vec::with_capacity(self.kept.len() / 2 + 1);
        for (at, interval) in self.kept.drain(..).enumerate() {
            match joined.last_mut() {
                Some(last) if at % 2 == 1 => join(last, &interval),
                _ => joined.push(interval),
            }
        }
        self.in_last += if is_odd { 0 } else { self.each };
        self.each *= 2;
        self.series = joined.iter().map(|interval| interval.series.len()).sum();
        self.kept = joined;
    }
}

fn join(into: &mut Interval, from: &Interval) {
    into.length_ns += from.length_ns;
    let in_flight = from.counters.get("in_flight").copied();
    add_counts(&mut into.counters, &from.counters);
    if let Some(in_flight) = in_flight {
        // `in_flight` is a gauge: keep the latest value instead of the sum.
        into.counters.insert("in_flight".to_owned(), in_flight);
    }
    into.series = by_name(into.series.iter().chain(&from.series));
}

#[cfg(test)]
mod tests;
