//! Records when runners were active during a run or a phase.
//!
//! Overlapping runners are measured from the earliest start to the latest end. Gaps, such as those between runs on
//! different days, must not count towards a rate.

use kperf_report::Metric;

use crate::names::metric;

#[derive(Debug, Default)]
pub(super) struct ActivePeriods {
    /// Periods in which at least one runner was active: disjoint, ascending, in nanoseconds since the Unix epoch.
    ranges: Vec<(u64, u64)>,
    latest_start_unix_us: u64,
    max_length_ns: u64,
    /// Largest start skew found in reports that are themselves merged.
    inner_skew_ns: u64,
}

impl ActivePeriods {
    /// Adds a run or phase. If it was merged before, its `metrics` contain its start skew and its slowest runner.
    pub(super) fn add(&mut self, start_unix_us: u64, length_ns: u64, metrics: &[Metric]) {
        let ns = |name| {
            let metric = metrics.iter().find(|metric| metric.name == name)?;
            Some((metric.value * 1e9).round() as u64)
        };
        let max_length_ns = ns(metric::LONGEST_RUNNER).unwrap_or(length_ns);
        self.max_length_ns = self.max_length_ns.max(max_length_ns);
        self.inner_skew_ns = self.inner_skew_ns.max(ns(metric::START_SKEW).unwrap_or(0));
        self.latest_start_unix_us = self.latest_start_unix_us.max(start_unix_us);

        let start = start_unix_us.saturating_mul(1_000);
        self.ranges.push((start, start.saturating_add(length_ns)));
        self.ranges.sort_unstable();
        self.ranges.dedup_by(|next, last| {
            let is_disjoint = next.0 > last.1;
            if !is_disjoint {
                last.1 = last.1.max(next.1);
            }
            !is_disjoint
        });
    }

    pub(super) fn start_unix_us(&self) -> u64 {
        self.ranges.first().map_or(0, |(start, _)| start / 1_000)
    }

    /// Total length of all periods.
    pub(super) fn length_ns(&self) -> u64 {
        self.ranges.iter().map(|(start, end)| end - start).sum()
    }

    /// The number of disjoint periods.
    pub(super) fn count(&self) -> usize {
        self.ranges.len()
    }

    /// True if there was a gap in which no runner was active.
    pub(super) fn has_gaps(&self) -> bool {
        self.ranges.len() > 1
    }

    pub(super) fn start_skew(&self) -> Metric {
        let skew_us = self.latest_start_unix_us - self.start_unix_us();
        // With gaps, the input reports come from different times, so only the skew within each report is meaningful.
        let outer_skew_ns = if self.inner_skew_ns > 0 && self.has_gaps() {
            0
        } else {
            skew_us.saturating_mul(1_000)
        };
        seconds(metric::START_SKEW, self.inner_skew_ns.max(outer_skew_ns))
    }

    pub(super) fn longest_runner(&self) -> Metric {
        seconds(metric::LONGEST_RUNNER, self.max_length_ns)
    }
}

fn seconds(name: &str, ns: u64) -> Metric {
    Metric::new(name, ns as f64 / 1e9, "seconds")
}

#[cfg(test)]
mod tests;
