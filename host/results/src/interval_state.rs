//! Stores the [`LoadState`] of an interval among its counters.
//!
//! These counters are no counts of events, so each has its own rule for the merging of intervals.

use std::time::Duration;

use kperf_engine::phase_result::{self, LoadState, counter};
use kperf_report::{Counts, Interval};

use crate::series_aggregation::add_counts;

/// A counter of a phase that has no intervals, although another phase with the same name has intervals.
pub(crate) const WITHOUT_INTERVALS: &str = "without_intervals";
/// A gauge: the requests in flight at the end of the interval.
pub(crate) const IN_FLIGHT: &str = "in_flight";
/// The length of the interval without the drain period. Only loads have it.
const SENDING_NS: &str = "state_sending_ns";
const PREFIX: &str = "state_";
const OPEN_LOOP: &str = "state_open_loop";
const SENDING: &str = "state_sending";
const BACKLOG: &str = "state_backlog";
const FIRST_ITERATION: &str = "state_first_iteration:";

pub fn to_counts(state: &LoadState) -> Counts {
    let mut counts = kperf_report::counts([
        (OPEN_LOOP, state.is_open_loop.into()),
        (SENDING, state.is_sending.into()),
        (BACKLOG, state.backlog),
    ]);
    for (workflow, is_first) in &state.first_iterations {
        counts.insert(format!("{FIRST_ITERATION}{workflow}"), u64::from(*is_first));
    }
    counts
}

/// Returns the counters for the state and the sending time of an interval.
pub(crate) fn from_interval(interval: &phase_result::Interval) -> Counts {
    let Some(state) = &interval.state else {
        return Counts::new();
    };
    let mut counts = to_counts(state);
    if let Some(time) = interval.sending {
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        counts.insert(SENDING_NS.to_owned(), nanos);
    }
    counts
}

/// Returns `None` if the counters have no state.
pub fn from_counts(counts: &Counts) -> Option<LoadState> {
    let first_iterations = counts.iter().filter_map(|(name, value)| {
        Some((name.strip_prefix(FIRST_ITERATION)?.to_owned(), *value > 0))
    });
    Some(LoadState {
        is_open_loop: *counts.get(OPEN_LOOP)? > 0,
        is_sending: *counts.get(SENDING)? > 0,
        backlog: *counts.get(BACKLOG)?,
        first_iterations: first_iterations.collect(),
    })
}

pub(crate) fn sending_time(interval: &Interval) -> Option<Duration> {
    let nanos = interval.counters.get(SENDING_NS)?;
    Some(Duration::from_nanos(*nanos))
}

/// True if the load is known to have sent its last request. Such an interval may be shorter than the others.
pub(crate) fn has_stopped_sending(interval: &Interval) -> bool {
    interval.counters.get(SENDING) == Some(&0)
}

/// Prepares the interval of a bulk for the windows of thresholds, live or stored. A busy bulk must not look idle, because idle
/// windows are skipped, although an operation can stall before it is sent. For the same reason, a bulk has no drain period.
pub fn set_bulk_arrivals(interval: &mut phase_result::Interval, is_busy: bool) {
    let sent = interval.counters.get(counter::SENT).copied().unwrap_or(0);
    interval
        .counters
        .insert(counter::SCHEDULED, sent.max(is_busy.into()));
    if let Some(state) = &mut interval.state {
        state.is_sending = true;
    }
}

/// Adds the counters of another runner for the same period.
pub(crate) fn add_concurrent(sum: &mut Counts, other: &Counts) {
    combine(sum, other, LoadState::add_concurrent, u64::max);
}

/// Adds the counters of the following period.
pub(crate) fn add_later(sum: &mut Counts, later: &Counts) {
    combine(sum, later, LoadState::add_later, u64::saturating_add);
    if let Some(in_flight) = later.get(IN_FLIGHT) {
        sum.insert(IN_FLIGHT.to_owned(), *in_flight);
    }
}

/// The sum has a state only if both parts have one.
fn combine(
    sum: &mut Counts,
    other: &Counts,
    add_state: fn(&mut LoadState, &LoadState),
    add_sending_ns: fn(u64, u64) -> u64,
) {
    let states = from_counts(sum).zip(from_counts(other));
    let sending_ns = sum.get(SENDING_NS).zip(other.get(SENDING_NS));
    let sending_ns = sending_ns.map(|(own, other)| add_sending_ns(*own, *other));
    let mut events = other.clone();
    for counts in [&mut *sum, &mut events] {
        counts.retain(|name, _| !name.starts_with(PREFIX));
    }
    add_counts(sum, &events);
    if let Some((mut state, other)) = states {
        add_state(&mut state, &other);
        sum.extend(to_counts(&state));
        sum.extend(sending_ns.map(|nanos| (SENDING_NS.to_owned(), nanos)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(is_sending: bool, backlog: u64, workflows: &[(&str, bool)]) -> Counts {
        let workflows = workflows.iter();
        let mut counts = to_counts(&LoadState {
            is_open_loop: true,
            is_sending,
            backlog,
            first_iterations: workflows
                .map(|(name, is_first)| ((*name).to_owned(), *is_first))
                .collect(),
        });
        let others = [("sent", 5), (IN_FLIGHT, 2), (SENDING_NS, 10)];
        counts.extend(kperf_report::counts(others));
        counts
    }

    fn with(mut counts: Counts, changes: &[(&str, u64)]) -> Counts {
        counts.extend(kperf_report::counts(changes.iter().copied()));
        counts
    }

    #[test]
    fn first_success_of_any_runner_ends_the_first_iteration() {
        let mut sum = counts(true, 3, &[("a", true), ("b", true)]);
        add_concurrent(&mut sum, &counts(false, 4, &[("a", false), ("c", true)]));
        let expected = counts(true, 7, &[("a", false), ("b", true), ("c", true)]);
        assert_eq!(sum, with(expected, &[("sent", 10), (IN_FLIGHT, 4)]));
    }

    #[test]
    fn downsampling_keeps_the_latest_gauges_and_the_first_iteration() {
        let mut sum = counts(true, 3, &[("a", true)]);
        add_later(&mut sum, &counts(false, 4, &[("a", false), ("b", true)]));
        let expected = counts(false, 4, &[("a", true), ("b", true)]);
        assert_eq!(sum, with(expected, &[("sent", 10), (SENDING_NS, 20)]));
    }

    #[test]
    fn sum_with_a_stateless_part_has_no_state() {
        let stateless = kperf_report::counts([("sent", 1)]);
        let mut sum = counts(true, 3, &[("a", true)]);
        add_concurrent(&mut sum, &stateless);
        add_concurrent(&mut sum, &counts(true, 3, &[]));
        assert_eq!(sum, kperf_report::counts([("sent", 11), (IN_FLIGHT, 4)]));
    }
}
