//! Places each interval in time: how long the load sent requests in it, and how long the load generator was paused.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kperf_engine::phase_result::{Counters, Interval, counter};

use super::{
    failing_iterations::FailingIterations,
    in_flight::{InFlight, Waiting},
    target::finished,
};
use crate::estimate::MIN_LAG;

/// The times of one interval. Instants count from the start of the load, without the gaps between phases.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) start: Duration,
    pub(super) end: Duration,
    pub(super) starts_phase: bool,
    pub(super) ramping_up: Vec<StartingWorkflow>,
    /// The length without the drain period. A window of the drain period alone would hold only the slowest requests,
    /// and have a rate of zero.
    pub(super) sending: Duration,
    /// Like `sending`, but until the next arrival would have been due. Otherwise, the last interval of a slow load would
    /// be too short to complete a window.
    pub(super) span: Duration,
    /// The longest delay of the load generator that can affect the interval.
    pub(super) pause: Duration,
    /// True if the interval ended during a pause. Only the send lag of the next interval shows the length of that pause.
    pub(super) ends_in_pause: bool,
    /// True if arrivals may have waited during the previous interval, which had no free client. The engine counts such
    /// arrivals only once a client is free.
    pub(super) reveals_backlog: bool,
    /// Lengths that differ by less count as equal, because the timers of intervals are not exact.
    pub(super) tolerance: Duration,
    pub(super) waiting_requests: Vec<Waiting>,
    pub(super) waiting_iterations: Vec<Waiting>,
    /// For each running phase: the names of its series and workflows so far, and its counters in this interval.
    pub(super) phases: Vec<(BTreeSet<String>, Counters)>,
}

/// A workflow whose first iterations think, so that their later steps are not yet due.
#[derive(Clone, Debug)]
pub(super) struct StartingWorkflow {
    pub(super) name: String,
    /// The workflow's share of the busy clients.
    pub(super) clients: f64,
    /// True if the number of busy clients has changed, which a closed loop keeps constant.
    pub(super) is_open_loop: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Timeline {
    interval: Duration,
    elapsed: Duration,
    phase: PhaseState,
}

#[derive(Clone, Debug, Default)]
struct PhaseState {
    name: Option<String>,
    /// Arrivals per second in the last interval before the phase stopped sending.
    rate: Option<f64>,
    is_draining: bool,
    /// Arrivals that wait for a client.
    backlog: u64,
    /// The busy clients at the end of the previous interval.
    busy_clients: u64,
    /// A pause also delays the responses of the next interval, and all arrivals in the backlog that it has caused.
    carried_pause: Duration,
    series_names: BTreeSet<String>,
    /// The workflows whose ramp-up has not ended.
    starting_workflows: BTreeMap<String, FailingIterations>,
    /// The busy clients at the end of the first interval.
    initial_clients: u64,
    requests: InFlight,
    iterations: InFlight,
}

impl PhaseState {
    /// Returns [`Step::ramping_up`].
    fn advance_ramp_up(
        &mut self,
        interval: &Interval,
        requests: &[Waiting],
    ) -> Vec<StartingWorkflow> {
        for workflow in &interval.workflows {
            if !self.series_names.contains(&workflow.name) {
                self.starting_workflows
                    .insert(workflow.name.clone(), FailingIterations::default());
            }
        }
        for (workflow, iterations) in &mut self.starting_workflows {
            iterations.observe(workflow, interval);
        }
        let counts = requests.iter().map(|waiting| waiting.count);
        let is_thinking = interval.in_flight > counts.fold(0, u64::saturating_add);
        // No iteration can think before its first response.
        let may_think = is_thinking || interval.series.iter().all(|series| finished(series) == 0);
        let total: f64 = self
            .starting_workflows
            .values()
            .map(FailingIterations::started)
            .sum();
        let unfinished_share = (interval.in_flight as f64 / total).min(1.0);
        // A few clients of a closed loop may be between two iterations.
        let is_open_loop = !self.is_draining
            && interval.in_flight.abs_diff(self.initial_clients) > 1 + self.initial_clients / 20;
        let ramping_up = self
            .starting_workflows
            .iter()
            .filter(|(_, iterations)| may_think && iterations.started() * unfinished_share > 0.0)
            .map(|(workflow, iterations)| StartingWorkflow {
                name: workflow.clone(),
                clients: iterations.started() * unfinished_share,
                is_open_loop,
            })
            .collect();
        self.starting_workflows
            .retain(|_, iterations| !iterations.has_ended());
        ramping_up
    }
}

impl Timeline {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval,
            elapsed: Duration::ZERO,
            phase: PhaseState::default(),
        }
    }

    pub(super) fn advance(&mut self, interval: &Interval) -> Step {
        let starts_phase = self.phase.name.as_ref() != Some(&interval.phase);
        if starts_phase {
            self.phase = PhaseState {
                name: Some(interval.phase.clone()),
                initial_clients: interval.in_flight,
                ..PhaseState::default()
            };
        }
        let phase = &mut self.phase;
        let count = |name: &str| interval.counters.get(name).copied().unwrap_or(0);
        let scheduled = count(counter::SCHEDULED);
        let started = count(counter::SENT).saturating_sub(count(counter::FOLLOW_UP_STEPS));
        let arrivals = scheduled.max(started) as f64;

        let tolerance = self.interval / 10;
        // The engine counts the requests in flight when a phase stops sending, but not the last request itself.
        phase.is_draining |= count(counter::IN_FLIGHT_AT_END) > 0
            || interval
                .sending
                .is_some_and(|time| time.saturating_add(tolerance) < interval.length);
        let (sending, span) = if phase.is_draining {
            let full_length = interval.length.max(self.interval) - tolerance;
            sending_before_drain(interval, arrivals, phase.rate, full_length)
        } else {
            phase.rate = Some(arrivals / interval.length.as_secs_f64());
            (interval.length, interval.length)
        };

        // An interval that ends late shows a pause even if no request was due.
        let overrun = interval.length.saturating_sub(self.interval);
        let own_pause = interval.max_send_lag.max(overrun);
        let pause = own_pause.max(phase.carried_pause);
        let left = started.saturating_add(count(counter::DROPPED));
        phase.backlog = phase.backlog.saturating_add(scheduled).saturating_sub(left);
        let had_free_client = phase.busy_clients < interval.in_flight.max(1);
        let reveals_backlog = !had_free_client && scheduled.saturating_sub(started) > 1;
        phase.busy_clients = interval.in_flight;
        // After a long pause, the engine catches up with empty intervals.
        let persists = phase.backlog > 1 || interval.length < self.interval / 2;
        phase.carried_pause = if persists { pause } else { own_pause };

        let start = self.elapsed;
        self.elapsed = start.saturating_add(interval.length);
        let waiting_requests = phase.requests.update(&interval.series, self.elapsed);
        let ramping_up = phase.advance_ramp_up(interval, &waiting_requests);
        // This marks the interval's workflows as known, so it must follow `advance_ramp_up`.
        let series = interval.series.iter().chain(&interval.workflows);
        let names = series.map(|series| series.name.clone());
        phase.series_names.extend(names);
        Step {
            start,
            end: self.elapsed,
            starts_phase,
            ramping_up,
            sending,
            span,
            pause,
            ends_in_pause: overrun >= MIN_LAG,
            reveals_backlog,
            tolerance,
            waiting_requests,
            waiting_iterations: phase.iterations.update(&interval.workflows, self.elapsed),
            phases: vec![(phase.series_names.clone(), interval.counters.clone())],
        }
    }
}

/// Returns [`Step::sending`] and [`Step::span`] of an interval that ends in the drain period. Both are estimated from the
/// previous rate, unless the phase is known to have sent for at least `full_length`.
fn sending_before_drain(
    interval: &Interval,
    arrivals: f64,
    previous_rate: Option<f64>,
    full_length: Duration,
) -> (Duration, Duration) {
    let time_for = |count: f64| Duration::try_from_secs_f64(count / previous_rate?).ok();
    let estimate = if arrivals == 0.0 {
        Duration::ZERO
    } else {
        time_for(arrivals).map_or(interval.length, |time| time.min(interval.length))
    };
    let measured = interval.sending.unwrap_or_default();
    // An open loop closes at its last arrival, one gap before its planned end.
    let gap = Duration::try_from_secs_f64(measured.as_secs_f64() / arrivals)
        .map_or(Duration::ZERO, |gap| gap.min(time_for(1.0).unwrap_or(gap)));
    // A part of an interval may fall between two bursts of a closed loop, so its own rate means nothing.
    if measured.saturating_add(gap) < full_length {
        return (estimate, estimate);
    }
    let sending = estimate.max(interval.length.saturating_sub(gap));
    (sending, interval.length)
}
