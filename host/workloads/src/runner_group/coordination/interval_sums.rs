//! Adds the n-th interval of a phase to the n-th interval of the other runners, as they arrive.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kperf_engine::phase_result::{Interval, Series};

use super::{PhaseEvent, message::TimedEvent};

/// The position of an event in its phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Position {
    Start,
    Interval(u32),
    End,
}

#[derive(Default)]
struct PhaseSums {
    pending: BTreeMap<Position, TimedEvent>,
    /// The latest event of each runner.
    received: BTreeMap<u32, Position>,
    /// The latest sum that has been returned.
    completed: Option<Position>,
    /// The latest pause of each runner.
    pauses: BTreeMap<u32, Pause>,
}

/// A time in which a runner sent nothing, as its send lag shows.
#[derive(Default)]
struct Pause {
    length: Duration,
    /// For how much longer the runner's intervals show this pause. Starts at `length`.
    remaining: Duration,
}

impl PhaseSums {
    /// After a pause, a runner catches up with short intervals, which the sums do not show. Its late responses would
    /// otherwise arrive in a sum without send lag. So a pause of 3 s remains the send lag of the next 3 s of intervals.
    fn carry_pause(&mut self, runner: u32, interval: &mut Interval) {
        let pause = self.pauses.entry(runner).or_default();
        pause.remaining = pause.remaining.saturating_sub(interval.length);
        if pause.remaining.is_zero() || interval.max_send_lag > pause.length {
            pause.length = interval.max_send_lag;
            pause.remaining = interval.max_send_lag;
        }
        interval.max_send_lag = pause.length;
    }
}

#[derive(Default)]
pub(super) struct IntervalSums(BTreeMap<String, PhaseSums>);

impl IntervalSums {
    pub(super) fn add(&mut self, runner: u32, mut timed: TimedEvent) {
        let phase = self.0.entry(timed.phase.clone()).or_default();
        let position = match &mut timed.event {
            PhaseEvent::Start => Position::Start,
            PhaseEvent::Interval(interval) => {
                phase.carry_pause(runner, interval);
                Position::Interval(interval.index)
            }
            PhaseEvent::End => Position::End,
        };
        phase.received.insert(runner, position);
        let position = match (position, phase.completed) {
            _ if Some(position) > phase.completed => position,
            // The requests of a runner that was not awaited count in the next sum.
            (Position::Interval(_), Some(Position::Interval(last))) => {
                // The state at the end of an earlier interval is outdated.
                if let PhaseEvent::Interval(Interval {
                    state: Some(state), ..
                }) = &mut timed.event
                {
                    (state.is_sending, state.backlog) = (false, 0);
                }
                Position::Interval(last.saturating_add(1))
            }
            _ => return,
        };
        let Some(sum) = phase.pending.get_mut(&position) else {
            phase.pending.insert(position, timed);
            return;
        };
        sum.time = sum.time.max(timed.time);
        if let (PhaseEvent::Interval(sum), PhaseEvent::Interval(interval)) =
            (&mut sum.event, timed.event)
        {
            add_interval(sum, interval);
        }
    }

    /// Returns the earliest event that all `awaited` runners have reached.
    pub(super) fn pop(&mut self, awaited: &BTreeSet<u32>) -> Option<TimedEvent> {
        let candidates = self.0.values_mut().filter_map(|phase| {
            let (position, first) = phase.pending.first_key_value()?;
            let is_complete = awaited
                .iter()
                .all(|runner| phase.received.get(runner) >= Some(position));
            is_complete.then_some((first.time, phase))
        });
        let (_, phase) = candidates.min_by_key(|(time, _)| *time)?;
        let (position, event) = phase.pending.pop_first()?;
        phase.completed = Some(position);
        Some(event)
    }
}

fn add_interval(sum: &mut Interval, interval: Interval) {
    sum.start = sum.start.max(interval.start);
    sum.length = sum.length.max(interval.length);
    sum.sending = sum.sending.zip(interval.sending).map(|(a, b)| a.max(b));
    sum.max_send_lag = sum.max_send_lag.max(interval.max_send_lag);
    sum.in_flight += interval.in_flight;
    match (&mut sum.state, &interval.state) {
        (Some(state), Some(other)) => state.add_concurrent(other),
        _ => sum.state = None,
    }
    add_series(&mut sum.series, interval.series);
    add_series(&mut sum.workflows, interval.workflows);
    for (name, count) in interval.counters {
        *sum.counters.entry(name).or_default() += count;
    }
}

fn add_series(sums: &mut Vec<Series>, added: Vec<Series>) {
    for series in added {
        match sums.iter_mut().find(|sum| sum.name == series.name) {
            Some(sum) => sum.merge(&series),
            None => sums.push(series),
        }
    }
}
