//! Derives the [`LoadState`] of intervals from their counts, for the reports and runners of earlier releases.

use std::time::Duration;

use kperf_engine::phase_result::{Interval, LoadState, counter};

#[derive(Clone, Debug, Default)]
pub(super) struct EstimatedState {
    state: LoadState,
    is_draining: bool,
    /// The busy clients at the end of the previous interval.
    busy_clients: u64,
    /// The busy clients at the end of the first interval.
    initial_clients: Option<u64>,
}

impl EstimatedState {
    /// Returns the state of the next interval of a phase, and whether arrivals may have waited before that interval.
    pub(super) fn advance(
        &mut self,
        interval: &Interval,
        tolerance: Duration,
    ) -> (LoadState, bool) {
        let count = |name: &str| interval.counters.get(name).copied().unwrap_or(0);
        let scheduled = count(counter::SCHEDULED);
        let started = count(counter::SENT).saturating_sub(count(counter::FOLLOW_UP_STEPS));
        let left = started.saturating_add(count(counter::DROPPED));
        // The engine counts the requests in flight when a phase stops sending, but not the last request itself.
        self.is_draining |= count(counter::IN_FLIGHT_AT_END) > 0
            || (interval.sending)
                .is_some_and(|time| time.saturating_add(tolerance) < interval.length);
        // The engine counts an arrival only once a client is free.
        let had_free_client = self.busy_clients < interval.in_flight.max(1);
        let follows_backlog = !had_free_client && scheduled.saturating_sub(started) > 1;
        self.busy_clients = interval.in_flight;

        let state = &mut self.state;
        // A closed loop keeps its clients busy, except for a few that are between two iterations.
        let initial_clients = *self.initial_clients.get_or_insert(interval.in_flight);
        state.is_open_loop |= !self.is_draining
            && interval.in_flight.abs_diff(initial_clients) > 1 + initial_clients / 20;
        state.is_sending = !self.is_draining;
        state.backlog = state.backlog.saturating_add(scheduled).saturating_sub(left);
        for workflow in &interval.workflows {
            state
                .first_iterations
                .entry(workflow.name.clone())
                .or_insert(true);
        }
        let current = state.clone();
        for workflow in interval
            .workflows
            .iter()
            .filter(|workflow| workflow.succeeded > 0)
        {
            state.first_iterations.insert(workflow.name.clone(), false);
        }
        (current, follows_backlog)
    }
}
