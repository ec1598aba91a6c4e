//! Detects that a server or a controller falls behind the rate of a step.
//!
//! A step is one load at a fixed rate. Its backlog is the number of requests that are due but have no response. The growth
//! of the backlog is the difference between the end of the step and its midpoint.

use crate::{throughput::Throughput, workflow_timing::WorkflowTiming};

/// A step fails if its backlog grows by more than this fraction of its requests, because a threshold would fail in a
/// longer step.
const MAX_BACKLOG_RATIO: f64 = 0.004;
/// A backlog of up to this many requests fails a step only if the latency rises too.
const MIN_BACKLOG: f64 = 5.0;
/// The number of requests in flight varies by one even at a constant latency.
const MIN_GROWTH: f64 = 2.0;
/// A smaller rise of the latency is the jitter of a busy machine.
const MIN_RISE_SECONDS: f64 = 0.05;
/// A step also fails if more than this fraction of its requests is never sent because all clients are waiting for
/// responses.
const MAX_UNSENT_RATIO: f64 = 0.002;
/// With Poisson arrivals, a backlog must grow by this many standard deviations of the number of requests in flight.
const MIN_POISSON_SIGMAS: f64 = 2.0;
/// The rate at which a backlog drains is mostly noise if it drains in less time.
const MIN_DRAIN_SECONDS: f64 = 0.1;
/// If the backlog at the midpoint was below this fraction of the final backlog, the overload may have begun later.
const LATE_OVERLOAD_RATIO: f64 = 0.25;

/// The measurements of a step that show a backlog. Times are in seconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StepValues {
    /// The number of sent requests without a response at the scheduled time of the last request.
    unanswered: f64,
    /// The same number at the midpoint of the step.
    unanswered_halfway: f64,
    dropped: f64,
    arrival_period: Option<f64>,
    /// The time from the end of the arrivals to the last response.
    drain_time: Option<f64>,
    p10: Option<f64>,
    p50: Option<f64>,
    p90: Option<f64>,
}

impl StepValues {
    pub(crate) const EXPRESSIONS: [&'static str; 8] = [
        "unanswered",
        "dropped",
        "unanswered_halfway",
        "arrival_period",
        "completion_period",
        "response p10",
        "response p50",
        "response p90",
    ];

    /// `values` has the value of each of [`Self::EXPRESSIONS`].
    pub(crate) fn from_evaluated(values: &[Option<f64>]) -> Self {
        let &[
            unanswered,
            dropped,
            unanswered_halfway,
            arrival_period,
            completion_period,
            p10,
            p50,
            p90,
        ] = values
        else {
            return Self::default();
        };
        Self {
            unanswered: unanswered.unwrap_or(0.0),
            unanswered_halfway: unanswered_halfway.unwrap_or(0.0),
            dropped: dropped.unwrap_or(0.0),
            arrival_period,
            drain_time: completion_period
                .zip(arrival_period)
                .map(|(completion, arrival)| completion - arrival),
            p10,
            p50,
            p90,
        }
    }

    pub(crate) fn has_samples(&self) -> bool {
        self.p90.is_some()
    }

    /// The final rate is that of the second half of the step. If the overload began later, or exhausted the clients, it is the
    /// rate at which the backlog drained.
    pub(crate) fn throughput(
        &self,
        backlog: Backlog,
        has_workflows: bool,
        success_ratio: f64,
    ) -> Option<Throughput> {
        let (arrival_period, drain_time) = (self.arrival_period?, self.drain_time?);
        let is_late = backlog.baseline < LATE_OVERLOAD_RATIO * backlog.pending;
        // Think times delay the last response of a workflow.
        let has_drain_rate = !has_workflows && drain_time > MIN_DRAIN_SECONDS;
        let response_rate = match has_drain_rate && (is_late || backlog.all_clients_busy()) {
            // The last request is due one interval before the end of the arrivals.
            true => self.unanswered / (drain_time + 1.0 / backlog.rate),
            // The number of requests in flight varies by one even at a constant latency.
            false => backlog.rate - (backlog.growth() - 1.0).max(0.0) / (arrival_period / 2.0),
        };
        let final_rate = response_rate * success_ratio;
        (final_rate > 0.0).then_some(Throughput {
            count: (backlog.rate * arrival_period - backlog.pending) * success_ratio,
            seconds: arrival_period,
            final_rate,
        })
    }
}

/// How far the server was behind at the end of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    /// The number of requests without a response at the scheduled time of the last request.
    pub(crate) pending: f64,
    /// The number of pending requests that were never sent because all clients were waiting.
    pub(crate) unsent: f64,
    /// The expected number of pending requests if the server keeps up.
    pub(crate) baseline: f64,
    pub(crate) rate: f64,
    pub(crate) step_seconds: f64,
}

impl Backlog {
    pub(crate) fn new(values: &StepValues, rate: f64, step_seconds: f64) -> Self {
        Self {
            pending: values.unanswered + values.dropped,
            unsent: values.dropped,
            baseline: values.unanswered_halfway,
            rate,
            step_seconds,
        }
    }

    pub(crate) fn growth(&self) -> f64 {
        (self.pending - self.baseline).max(0.0)
    }

    /// Returns the growth of the backlog as seconds of load.
    pub(crate) fn added_delay(&self) -> f64 {
        self.growth() / self.rate
    }

    /// Returns true if requests were not sent because all clients were waiting for responses.
    pub(crate) fn all_clients_busy(&self) -> bool {
        self.unsent > self.tolerance(MAX_UNSENT_RATIO)
    }

    /// Returns true if the backlog is growing. A server that keeps up has no more requests in flight at the end than
    /// before.
    pub(crate) fn is_growing(&self) -> bool {
        self.all_clients_busy() || self.growth() > self.tolerance(MAX_BACKLOG_RATIO)
    }

    /// Returns true if the same growth would fail a step with more requests.
    pub(crate) fn may_be_growing(&self) -> bool {
        (MIN_GROWTH..=MIN_BACKLOG).contains(&self.growth())
            && self.growth() > MAX_BACKLOG_RATIO * self.rate * self.step_seconds
    }

    /// Returns the number of requests above which a backlog is significant.
    fn tolerance(&self, ratio: f64) -> f64 {
        (ratio * self.rate * self.step_seconds).max(MIN_BACKLOG)
    }
}

/// Detects an overload in a step with too few requests for [`Backlog::is_growing`]. An overload raises the latency
/// steadily, so the percentiles are evenly spaced and the last request is among the slowest. A stall, or a latency that
/// is high but constant, has another shape.
pub(crate) fn is_latency_rising(values: &StepValues, backlog: Backlog) -> bool {
    let (Some(drain_time), Some(p10), Some(p50), Some(p90)) =
        (values.drain_time, values.p10, values.p50, values.p90)
    else {
        return false;
    };
    let rise = p90 - p10;
    let arrival_interval = 1.0 / backlog.rate;
    // The last request is due one interval before the end of the arrivals.
    let last_latency = drain_time + arrival_interval;
    // About half of the rise occurs in the second half of the step. A wide but stable distribution adds no requests.
    let min_added_delay = (rise / 3.0).max(MAX_BACKLOG_RATIO * backlog.step_seconds);
    let has_matching_backlog = backlog.added_delay() > min_added_delay;
    let exceeds_jitter = rise > MIN_RISE_SECONDS.max(MIN_GROWTH * arrival_interval);
    let is_evenly_spaced = (p50 - p10).min(p90 - p50) > rise / 3.0;
    let ends_slow = last_latency >= p90;
    has_matching_backlog && exceeds_jitter && is_evenly_spaced && ends_slow
}

/// Returns true if the additional requests in flight have waited for the server. Held watches and think times also occupy
/// more clients, but add no latency. Poisson arrivals make the number of requests in flight vary at random.
pub(crate) fn is_queued(
    values: &StepValues,
    backlog: Backlog,
    workflows: Option<WorkflowTiming>,
    is_poisson: bool,
) -> bool {
    let (Some(drain_time), Some(p50), Some(p90)) = (values.drain_time, values.p50, values.p90)
    else {
        return true;
    };
    // The standard deviation of a Poisson count is the square root of its mean.
    if is_poisson && backlog.growth() <= MIN_POISSON_SIGMAS * backlog.pending.sqrt() {
        return false;
    }
    let added_latency = match workflows {
        // Each request of an iteration has a share of the delay.
        Some(timing) => timing.iteration_seconds(p90) - timing.iteration_seconds(p50),
        // The wait for the last response also shows a queue of a rare request type.
        None => p90.max(drain_time) - p50,
    };
    // The latency must account for more than half of the delay that the backlog's growth implies.
    added_latency > backlog.added_delay() / 2.0
}

#[cfg(test)]
mod tests;
