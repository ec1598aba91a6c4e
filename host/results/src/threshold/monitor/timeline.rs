//! Places each interval in time: how long the load sent requests in it, and how long the load generator was paused.
//!
//! A pause is a time in which the load generator itself was delayed. The drain period follows the last send of a phase.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kperf_engine::phase_result::{Counters, Interval, LoadState, counter};

use super::{
    failing_iterations::FailingIterations,
    in_flight::{InFlight, Waiting},
    target::finished,
};
use crate::estimate::MIN_LAG;

/// The times of one interval, and the state of its load. Instants count from the start of the load, without the gaps
/// between phases.
#[derive(Clone, Debug)]
pub(super) struct IntervalTiming {
    pub(super) start: Duration,
    pub(super) end: Duration,
    pub(super) starts_phase: bool,
    pub(super) ramping_up: Vec<StartingWorkflow>,
    /// The length without the drain period. A window of the drain period alone would hold only the slowest requests,
    /// and have a rate of zero.
    pub(super) sending: Duration,
    /// The time that counts towards the length of a window: like `sending`, but until the next arrival would have been
    /// due. Otherwise, the last interval of a slow load would be too short to complete a window.
    pub(super) span: Duration,
    /// The longest delay of the load generator that can affect the interval.
    pub(super) pause: Duration,
    /// True if the interval ended during a pause. Only the send lag of the next interval shows the length of that pause.
    pub(super) ends_in_pause: bool,
    /// True if arrivals waited for a client at the end of the previous interval.
    pub(super) follows_backlog: bool,
    /// Lengths that differ by less count as equal, because the timers of intervals are not exact.
    pub(super) tolerance: Duration,
    pub(super) waiting_requests: Vec<Waiting>,
    pub(super) waiting_iterations: Vec<Waiting>,
    /// One entry for each running phase.
    pub(super) phases: Vec<PhaseCounters>,
}

#[derive(Clone, Debug)]
pub(super) struct PhaseCounters {
    /// The names of the phase's series and workflows so far.
    pub(super) series_names: BTreeSet<String>,
    /// The phase's counters in this interval.
    pub(super) counters: Counters,
}

/// A workflow whose first iterations are in their think time, so that their later steps are not yet due.
#[derive(Clone, Debug)]
pub(super) struct StartingWorkflow {
    pub(super) name: String,
    pub(super) is_open_loop: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Timeline {
    /// The planned length of an interval.
    planned_length: Duration,
    elapsed: Duration,
    phase: PhaseState,
}

#[derive(Clone, Debug, Default)]
struct PhaseState {
    name: Option<String>,
    /// Arrivals per second in the last interval before the phase stopped sending.
    rate: Option<f64>,
    has_backlog: bool,
    /// A pause also delays the responses of the next interval, and all arrivals in the backlog that it has caused.
    carried_pause: Duration,
    series_names: BTreeSet<String>,
    /// The workflows that have had no successful iteration, and are still ramping up unless they keep failing.
    starting_workflows: BTreeMap<String, FailingIterations>,
    requests: InFlight,
    iterations: InFlight,
}

impl PhaseState {
    /// Returns [`IntervalTiming::ramping_up`].
    fn advance_ramp_up(
        &mut self,
        interval: &Interval,
        state: &LoadState,
        requests: &[Waiting],
    ) -> Vec<StartingWorkflow> {
        let counts = requests.iter().map(|waiting| waiting.count);
        // An iteration that is in flight without a request in flight is in its think time.
        let is_thinking = interval.in_flight > counts.fold(0, u64::saturating_add);
        // No iteration can think before its first response.
        let awaits_first_response =
            interval.in_flight > 0 && interval.series.iter().all(|series| finished(series) == 0);
        let mut ramping_up = Vec::new();
        for (name, _) in (state.first_iterations.iter()).filter(|(_, is_first)| **is_first) {
            let failures = self.starting_workflows.entry(name.clone()).or_default();
            if failures.keep_failing() {
                continue;
            }
            failures.observe(name, interval);
            if is_thinking || awaits_first_response {
                ramping_up.push(StartingWorkflow {
                    name: name.clone(),
                    is_open_loop: state.is_open_loop,
                });
            }
        }
        ramping_up
    }
}

impl Timeline {
    pub(super) fn new(planned_length: Duration) -> Self {
        Self {
            planned_length,
            elapsed: Duration::ZERO,
            phase: PhaseState::default(),
        }
    }

    pub(super) fn advance(&mut self, interval: &Interval) -> IntervalTiming {
        let starts_phase = self.phase.name.as_ref() != Some(&interval.phase);
        if starts_phase {
            self.phase = PhaseState {
                name: Some(interval.phase.clone()),
                ..PhaseState::default()
            };
        }
        let phase = &mut self.phase;
        let count = |name: &str| interval.counters.get(name).copied().unwrap_or(0);
        let started = count(counter::SENT).saturating_sub(count(counter::FOLLOW_UP_STEPS));
        let arrivals = count(counter::SCHEDULED).max(started) as f64;

        let tolerance = self.planned_length / 10;
        let state = interval.state.clone().unwrap_or_else(|| LoadState {
            is_sending: true,
            ..LoadState::default()
        });
        let follows_backlog = phase.has_backlog;
        phase.has_backlog = state.backlog > 0;
        let SendingTime { sending, span } = if state.is_sending {
            phase.rate = Some(arrivals / interval.length.as_secs_f64());
            SendingTime::uniform(interval.length)
        } else {
            let full_length = interval.length.max(self.planned_length) - tolerance;
            SendingTime::before_drain(interval, arrivals, phase.rate, full_length)
        };

        // An interval that ends late shows a pause even if no request was due.
        let overrun = interval.length.saturating_sub(self.planned_length);
        let own_pause = interval.max_send_lag.max(overrun);
        let pause = own_pause.max(phase.carried_pause);
        // After a long pause, the engine catches up with empty intervals.
        let is_catching_up = interval.length < self.planned_length / 2;
        let pause_persists = state.backlog > 1 || is_catching_up;
        phase.carried_pause = if pause_persists { pause } else { own_pause };

        let start = self.elapsed;
        self.elapsed = start.saturating_add(interval.length);
        let waiting_requests = phase.requests.update(&interval.series, self.elapsed);
        let ramping_up = phase.advance_ramp_up(interval, &state, &waiting_requests);
        let series = interval.series.iter().chain(&interval.workflows);
        let names = series.map(|series| series.name.clone());
        phase.series_names.extend(names);
        IntervalTiming {
            start,
            end: self.elapsed,
            starts_phase,
            ramping_up,
            sending,
            span,
            pause,
            ends_in_pause: overrun >= MIN_LAG,
            follows_backlog,
            tolerance,
            waiting_requests,
            waiting_iterations: phase.iterations.update(&interval.workflows, self.elapsed),
            phases: vec![PhaseCounters {
                series_names: phase.series_names.clone(),
                counters: interval.counters.clone(),
            }],
        }
    }
}

/// See [`IntervalTiming::sending`] and [`IntervalTiming::span`].
struct SendingTime {
    sending: Duration,
    span: Duration,
}

impl SendingTime {
    fn uniform(length: Duration) -> Self {
        Self {
            sending: length,
            span: length,
        }
    }

    /// For an interval that ends in the drain period. The phase has filled the interval if its next arrival would have been
    /// due after at least `full_length`. Otherwise, the times are estimated from the previous rate.
    ///
    /// For example, with intervals of 1 s and a previous rate of 5 arrivals per second:
    ///
    /// | arrivals | measured sending | filled | `sending` | `span` | case |
    /// | --- | --- | --- | --- | --- | --- |
    /// | 2 | 0.4 s | no | 0.4 s | 0.4 s | the load ends early in the interval |
    /// | 0 | 0.5 s | no | 0 s | 0 s | a closed loop ends between two bursts |
    /// | 4 | 0.8 s | yes | 0.8 s | 1 s | an open loop closes at its last arrival |
    /// | 0 | 1 s | yes | 1 s | 1 s | an outage blocks all clients of a closed loop |
    fn before_drain(
        interval: &Interval,
        arrivals: f64,
        previous_rate: Option<f64>,
        full_length: Duration,
    ) -> Self {
        let time_at_previous_rate =
            |count: f64| Duration::try_from_secs_f64(count / previous_rate?).ok();
        let estimated_sending = if arrivals == 0.0 {
            Duration::ZERO
        } else {
            time_at_previous_rate(arrivals)
                .map_or(interval.length, |time| time.min(interval.length))
        };
        let measured_sending = interval.sending.unwrap_or_default();
        // An open loop closes at its last arrival, one gap between arrivals before its planned end.
        let arrival_gap =
            match Duration::try_from_secs_f64(measured_sending.as_secs_f64() / arrivals) {
                Ok(mean_gap) => mean_gap.min(time_at_previous_rate(1.0).unwrap_or(mean_gap)),
                // There were no arrivals.
                Err(_) => Duration::ZERO,
            };
        let fills_interval = measured_sending.saturating_add(arrival_gap) >= full_length;
        if !fills_interval {
            // A part of an interval may fall between two bursts of a closed loop, so its own rate means nothing.
            return Self::uniform(estimated_sending);
        }
        Self {
            sending: estimated_sending.max(interval.length.saturating_sub(arrival_gap)),
            span: interval.length,
        }
    }
}
