//! Sums the intervals of concurrent loads, whose timers are not aligned, into one sequence of intervals.
//!
//! Each sum has one interval of every running load, so that its rates are right.
//!
//! Intervals are matched by their start time, to within 1.5 intervals.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use kperf_engine::phase_result::Interval;

use super::timeline::{IntervalTiming, Timeline};

/// A sum does not wait longer than this for the interval of a load.
const MAX_LAG: Duration = Duration::from_secs(10);

/// Identifies one of the loads of a [`Monitor`](super::Monitor).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LoadId(u64);

#[derive(Clone, Debug)]
struct Load {
    timeline: Timeline,
    queue: VecDeque<(Interval, IntervalTiming)>,
    /// True if the load was part of the last sum for which it had an interval.
    has_joined: bool,
    has_ended: bool,
}

#[derive(Clone, Debug)]
pub(super) struct ConcurrentLoads {
    interval: Duration,
    loads: BTreeMap<LoadId, Load>,
    last_id: LoadId,
    elapsed: Duration,
}

impl ConcurrentLoads {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval,
            loads: BTreeMap::new(),
            last_id: LoadId::default(),
            elapsed: Duration::ZERO,
        }
    }

    pub(super) fn start(&mut self) -> LoadId {
        self.last_id.0 += 1;
        self.load(self.last_id);
        self.last_id
    }

    fn load(&mut self, id: LoadId) -> &mut Load {
        self.loads.entry(id).or_insert_with(|| Load {
            timeline: Timeline::new(self.interval),
            queue: VecDeque::new(),
            has_joined: false,
            has_ended: false,
        })
    }

    pub(super) fn push(&mut self, id: LoadId, interval: &Interval) {
        let load = self.load(id);
        load.queue
            .push_back((interval.clone(), load.timeline.advance(interval)));
    }

    pub(super) fn end(&mut self, id: LoadId) {
        self.load(id).has_ended = true;
    }

    /// Returns the next sum, if it is complete. A series may occur in it more than once. Its counters are in the timing.
    pub(super) fn pop(&mut self) -> Option<(Interval, IntervalTiming)> {
        self.loads
            .retain(|_, load| !load.has_ended || !load.queue.is_empty());
        let has_waited_too_long = |load: &Load| {
            let lengths = load
                .queue
                .iter()
                .skip(1)
                .map(|(interval, _)| interval.length);
            lengths.fold(Duration::ZERO, Duration::saturating_add) > MAX_LAG
        };
        if self.loads.values().any(|load| load.queue.is_empty())
            && !self.loads.values().any(has_waited_too_long)
        {
            return None;
        }
        let (sum, mut timing) = self.pop_fragment().or_else(|| self.pop_sum())?;
        timing.start = self.elapsed;
        self.elapsed = self.elapsed.saturating_add(sum.length);
        timing.end = self.elapsed;
        Some((sum, timing))
    }

    /// Returns a short interval, such as the last of a phase. It adds no time, because the other loads cover that time.
    fn pop_fragment(&mut self) -> Option<(Interval, IntervalTiming)> {
        let is_short = |load: &Load| {
            load.queue
                .front()
                .is_some_and(|(next, _)| next.length < self.interval / 2)
        };
        if self.loads.values().all(is_short) {
            return None;
        }
        let load = self.loads.values_mut().find(|load| is_short(load))?;
        let (mut interval, mut timing) = load.queue.pop_front()?;
        interval.length = Duration::ZERO;
        (timing.sending, timing.span) = (Duration::ZERO, Duration::ZERO);
        Some((interval, timing))
    }

    /// Sums the next intervals of the loads that start close to the earliest of these intervals.
    fn pop_sum(&mut self) -> Option<(Interval, IntervalTiming)> {
        let earliest = self
            .loads
            .values()
            .filter_map(|load| Some(load.queue.front()?.0.start))
            .min()?;
        let parts = self.loads.values_mut().filter_map(|load| {
            let offset = load.queue.front()?.0.start.duration_since(earliest).ok()?;
            // The hysteresis keeps the jitter of timers from moving a load from one sum to the next: a load joins
            // within 0.5 intervals of the earliest start, and then stays within 1.5 intervals.
            let half_intervals = if load.has_joined { 3 } else { 1 };
            load.has_joined = offset <= (self.interval / 2).saturating_mul(half_intervals);
            if load.has_joined {
                load.queue.pop_front()
            } else {
                None
            }
        });
        parts.reduce(|(mut sum, mut timing), (interval, other)| {
            sum.length = sum.length.max(interval.length);
            sum.series.extend(interval.series);
            sum.workflows.extend(interval.workflows);
            timing.phases.extend(other.phases);
            timing.sending = timing.sending.max(other.sending);
            timing.span = timing.span.max(other.span);
            timing.pause = timing.pause.max(other.pause);
            timing.ramping_up.extend(other.ramping_up);
            timing.follows_backlog |= other.follows_backlog;
            timing.ends_in_pause |= other.ends_in_pause;
            timing.waiting_requests.extend(other.waiting_requests);
            timing.waiting_iterations.extend(other.waiting_iterations);
            (sum, timing)
        })
    }
}
