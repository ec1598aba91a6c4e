//! Groups the latencies of a distribution by the arrival of their objects: into the periods of the report, and into the windows
//! of thresholds. Memory does not grow with the number of objects.
//!
//! An object *arrives* when it or its change is requested. An `arrival_ns` of 0 means that the time is unknown.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::histogram::TimeHistogram;
use kperf_formats::missing_samples::MissingSamples;
use kperf_results::threshold::ObjectWindow;
use kperf_runtime::benchmark::{LatencySample, ObjectLatency};
use run_result::latency_by_arrival::ArrivalPeriod;

const MIN_PERIOD_NS: u64 = 1_000_000_000;
/// Beyond this number, the periods become twice as long.
const MAX_PERIODS: u64 = 120;
/// A window slides by this fraction of its length.
const STEPS_PER_WINDOW: u64 = 10;

/// The objects that arrived in one period.
#[derive(Clone, Default)]
struct Cohort {
    times: TimeHistogram,
    missing: u64,
    absent: MissingSamples,
    /// The highest possible latency of the untimed objects, or `u64::MAX`.
    max_untimed_ns: u64,
}

impl Cohort {
    fn add(&mut self, sample: LatencySample) {
        match sample {
            LatencySample::Exact(ns) => return self.times.record(ns),
            LatencySample::Bounded(latency) => return self.times.record(latency.value_ns),
            LatencySample::Untimed(upper_ns) => {
                self.max_untimed_ns = self.max_untimed_ns.max(upper_ns.unwrap_or(u64::MAX))
            }
            LatencySample::Pending(age_ns) => self.absent.add_pending(age_ns),
            LatencySample::Unfinished => self.absent.unfinished += 1,
        }
        self.missing += 1;
    }

    fn merge(&mut self, other: &Self) {
        self.times.add(&other.times);
        self.missing += other.missing;
        self.absent.unfinished += other.absent.unfinished;
        for (age_ms, count) in &other.absent.pending {
            *self.absent.pending.entry(*age_ms).or_default() += count;
        }
        self.max_untimed_ns = self.max_untimed_ns.max(other.max_untimed_ns);
    }
}

/// Times are nanoseconds since the first arrival.
struct SlidingWindow {
    length: Duration,
    step_ns: u64,
    /// By the number of their step. Earlier steps than those of the next window have been removed.
    cohorts: BTreeMap<u64, Cohort>,
    /// The first step of the next window.
    next: u64,
}

impl SlidingWindow {
    fn new(length: Duration) -> Self {
        let length_ns = u64::try_from(length.as_nanos()).unwrap_or(u64::MAX);
        Self {
            length,
            step_ns: (length_ns / STEPS_PER_WINDOW).max(1),
            cohorts: BTreeMap::new(),
            next: 0,
        }
    }

    /// An object whose step has been removed counts in the next window.
    fn add(&mut self, at_ns: u64, sample: LatencySample) {
        let step = (at_ns / self.step_ns).max(self.next);
        self.cohorts.entry(step).or_default().add(sample);
    }

    /// Returns the next window that has objects, if it ends by `until_ns`. No window extends beyond the step of the last
    /// arrival, except for the only window of a shorter run.
    fn pop(&mut self, until_ns: u64) -> Option<ObjectWindow> {
        let (first, last) = (
            *self.cohorts.first_key_value()?.0,
            *self.cohorts.last_key_value()?.0,
        );
        // Skip the empty windows: start with the first one that contains the step `first`.
        let start = self.next.max((first + 1).saturating_sub(STEPS_PER_WINDOW));
        let end = start + STEPS_PER_WINDOW;
        let is_only_window = start == 0 && until_ns == u64::MAX;
        if !is_only_window && end > (last + 1).min(until_ns / self.step_ns) {
            return None;
        }
        let mut sum = Cohort::default();
        self.cohorts
            .range(start..end)
            .for_each(|(_, cohort)| sum.merge(cohort));
        self.cohorts.remove(&start);
        self.next = start + 1;
        Some(ObjectWindow {
            length: self.length,
            start: Duration::from_nanos(start * self.step_ns),
            times: sum.times,
            missing: sum.missing,
            description: MissingSamples {
                max_untimed_ns: Some(sum.max_untimed_ns),
                ..sum.absent
            },
        })
    }
}

pub(super) struct Arrivals {
    /// The first arrival, in nanoseconds since the start of the run.
    origin_ns: Option<u64>,
    period_ns: u64,
    /// By the number of their period.
    periods: BTreeMap<u64, Cohort>,
    windows: Vec<SlidingWindow>,
}

impl Arrivals {
    pub(super) fn new(window_lengths: impl IntoIterator<Item = Duration>) -> Self {
        Self {
            origin_ns: None,
            period_ns: MIN_PERIOD_NS,
            periods: BTreeMap::new(),
            windows: window_lengths.into_iter().map(SlidingWindow::new).collect(),
        }
    }

    /// The first call must have the first arrival, among the `ended` or the `pending` objects. Only the former are added.
    pub(super) fn add(&mut self, ended: &[ObjectLatency], pending: &[ObjectLatency]) {
        self.origin_ns = self
            .origin_ns
            .or_else(|| earliest_ns(ended.iter().chain(pending)));
        for object in ended.iter().filter(|object| object.arrival_ns > 0) {
            let at_ns = self.since_origin(object.arrival_ns);
            while at_ns / self.period_ns >= MAX_PERIODS {
                self.period_ns *= 2;
                for (index, cohort) in std::mem::take(&mut self.periods) {
                    self.periods.entry(index / 2).or_default().merge(&cohort);
                }
            }
            self.periods
                .entry(at_ns / self.period_ns)
                .or_default()
                .add(object.sample);
            for window in &mut self.windows {
                window.add(at_ns, object.sample);
            }
        }
    }

    /// Returns the next window that ends before the oldest pending object arrived. With `None`, no further object will arrive.
    pub(super) fn pop_window(&mut self, oldest_pending_ns: Option<u64>) -> Option<ObjectWindow> {
        let until_ns = oldest_pending_ns.map_or(u64::MAX, |ns| self.since_origin(ns));
        self.windows
            .iter_mut()
            .find_map(|window| window.pop(until_ns))
    }

    /// `run_start` is in seconds since the Unix epoch.
    pub(super) fn periods(&self, run_start: f64) -> Vec<ArrivalPeriod> {
        let origin = run_start + self.origin_ns.unwrap_or(0) as f64 / 1e9;
        let unix_seconds = |index: u64| {
            ((origin + index as f64 * self.period_ns as f64 / 1e9) * 1e3).round() / 1e3
        };
        let periods = self.periods.iter().map(|(index, cohort)| {
            let [p50, p90, p99, max] =
                [0.5, 0.9, 0.99, 1.0].map(|q| Some(cohort.times.quantile(q)? as f64 / 1e9));
            ArrivalPeriod {
                start: unix_seconds(*index),
                end: unix_seconds(index + 1),
                count: cohort.times.len(),
                missing: cohort.missing,
                p50,
                p90,
                p99,
                max,
            }
        });
        periods.collect()
    }

    /// A plugin may pass any time, so the result leaves room for the arithmetic of windows.
    fn since_origin(&self, ns: u64) -> u64 {
        ns.saturating_sub(self.origin_ns.unwrap_or(ns)).min(1 << 62)
    }
}

/// Returns the first of the arrivals that are known.
pub(super) fn earliest_ns<'a>(objects: impl IntoIterator<Item = &'a ObjectLatency>) -> Option<u64> {
    let arrivals = objects.into_iter().map(|object| object.arrival_ns);
    arrivals.filter(|ns| *ns > 0).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// One object per second, which takes as many milliseconds as its number.
    fn objects(seconds: std::ops::Range<u64>) -> Vec<ObjectLatency> {
        let object = |second| ObjectLatency {
            arrival_ns: (second + 5) * SECOND,
            sample: LatencySample::Exact(second * 1_000_000),
        };
        seconds.map(object).collect()
    }

    /// Returns the start and the number of objects of each complete window.
    fn windows(arrivals: &mut Arrivals, oldest_pending_ns: Option<u64>) -> Vec<(u64, u64)> {
        let windows = std::iter::from_fn(|| arrivals.pop_window(oldest_pending_ns));
        windows
            .map(|window| (window.start.as_secs(), window.times.len()))
            .collect()
    }

    #[test]
    fn window_waits_for_its_pending_objects_and_ends_with_the_last_arrival() {
        let mut arrivals = Arrivals::new([Duration::from_secs(10)]);
        let pending = objects(11..12);
        arrivals.add(&[objects(0..11), objects(12..14)].concat(), &pending);
        assert_eq!(
            windows(&mut arrivals, earliest_ns(&pending)),
            [(0, 10), (1, 10)]
        );
        arrivals.add(&pending, &[]);
        assert_eq!(windows(&mut arrivals, None), [(2, 10), (3, 10), (4, 10)]);
    }

    #[test]
    fn run_that_is_shorter_than_the_window_has_one_window() {
        let mut arrivals = Arrivals::new([Duration::from_secs(10)]);
        arrivals.add(&objects(0..3), &[]);
        assert_eq!(windows(&mut arrivals, Some(100 * SECOND)), []);
        assert_eq!(windows(&mut arrivals, None), [(0, 3)]);
    }

    #[test]
    fn long_run_has_longer_periods_and_loses_no_object() {
        let mut arrivals = Arrivals::new([]);
        arrivals.add(&objects(0..1000), &[]);
        let periods = arrivals.periods(0.0);
        assert_eq!(
            (periods.len(), periods[1].start, periods[1].count),
            (63, 21.0, 16)
        );
        assert_eq!(periods.iter().map(|period| period.count).sum::<u64>(), 1000);
    }
}
