//! Allows for the ramp-up of a workflow with think time, which sends only its first steps until its first iteration ends.
//!
//! During the ramp-up, a workflow counts with the rate that it has in the first window afterwards, the reference, less the
//! share of its requests that failed, stalled or never started. Other requests count as measured. For example, a workflow
//! that reaches 60 req/s counts with 45 req/s in an interval in which a quarter of its first steps fail.
//!
//! The difference to the measured amount is the credit. It is stored in [`Slice::not_yet_due`].

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::{Interval, Series};

use super::{
    in_flight::Waiting, target::started_iterations, timeline::IntervalTiming, window::Slice,
};
use crate::{iteration_counters::is_step_of, names::metric, threshold::ThresholdSpec};

/// The reference is one window, up to this length.
const MAX_REFERENCE_LENGTH: Duration = Duration::from_secs(60);
const REFERENCE_LENGTH_WITHOUT_WINDOW: Duration = Duration::from_secs(10);

/// Selects the requests or bytes that a rate counts.
type Amount = fn(&Series) -> u64;

/// The requests of one workflow in one or more intervals.
#[derive(Clone, Copy, Debug, Default)]
struct Work {
    seconds: f64,
    /// The requests or bytes that the threshold's rate counts.
    amount: f64,
    started_iterations: f64,
    sent: f64,
    succeeded: f64,
    failed: f64,
    /// The sum of the service times of the successful requests.
    service_seconds: f64,
    /// The highest mean service time of a step in an interval.
    max_latency: f64,
    /// The requests without a response at the end.
    waiting: f64,
    /// The busy clients of the whole load at the end.
    clients: f64,
}

impl Work {
    fn measure(
        workflow: &str,
        amount: Amount,
        interval: &Interval,
        timing: &IntervalTiming,
    ) -> Self {
        let steps = (interval.series.iter()).filter(|series| is_step_of(&series.name, workflow));
        let sum = |count: Amount| steps.clone().map(|series| count(series) as f64).sum();
        let latency = |series: &Series| series.service_time.mean() / 1e9;
        let service_seconds =
            (steps.clone()).map(|series| series.succeeded as f64 * latency(series));
        let waiting = (timing.waiting_requests.iter())
            .filter(|waiting| is_step_of(&waiting.name, workflow))
            .map(|waiting| waiting.count as f64);
        Self {
            seconds: interval.length.as_secs_f64(),
            amount: sum(amount),
            started_iterations: sum(started_iterations),
            sent: sum(|series| series.sent),
            succeeded: sum(|series| series.succeeded),
            failed: sum(|series| series.failed),
            service_seconds: service_seconds.sum(),
            max_latency: steps.clone().map(latency).fold(0.0, f64::max),
            waiting: waiting.sum(),
            clients: interval.in_flight as f64,
        }
    }

    fn append(&mut self, next: &Self) {
        *self = Self {
            seconds: self.seconds + next.seconds,
            amount: self.amount + next.amount,
            started_iterations: self.started_iterations + next.started_iterations,
            sent: self.sent + next.sent,
            succeeded: self.succeeded + next.succeeded,
            failed: self.failed + next.failed,
            service_seconds: self.service_seconds + next.service_seconds,
            max_latency: self.max_latency.max(next.max_latency),
            ..*next
        };
    }

    /// The share of the requests that failed, beyond that of the reference.
    fn failed_share(&self, reference: &Self) -> f64 {
        let error_ratio = |work: &Self| work.failed / (work.failed + work.succeeded).max(1.0);
        (error_ratio(self) - error_ratio(reference)).max(0.0)
    }

    /// The share of an open loop's iterations that did not start. Random arrivals may lack two standard deviations.
    fn unstarted_share(&self, reference: &Self) -> f64 {
        let expected = reference.started_iterations * self.seconds / reference.seconds;
        let started = self.started_iterations;
        match started + 2.0 * started.max(1.0).sqrt() < expected {
            true => 1.0 - started / expected,
            false => 0.0,
        }
    }

    /// The share of an open loop's requests that stalled, so that more were in flight than before and than in the reference.
    fn stalled_share(&self, previous: &Self, reference: &Self) -> f64 {
        let stalled = self.waiting - previous.waiting.max(reference.waiting);
        stalled.max(0.0) / self.sent.max(1.0)
    }

    /// The share of their time that the clients of a closed loop waited, beyond the latency of the reference.
    fn waiting_share(&self, reference: &Self, started_iterations: f64) -> f64 {
        // Each of the first iterations has its own client. The other clients belong to other workflows.
        let clients = started_iterations.min(self.clients).max(1.0);
        let lost_seconds = self.service_seconds - self.succeeded * reference.max_latency;
        lost_seconds.max(0.0) / (clients * self.seconds)
    }
}

#[derive(Clone, Debug, Default)]
struct Workflow {
    is_open_loop: bool,
    /// The work of each interval, with the index of its slice in [`RampUp::buffered`].
    ramp_up: Vec<(usize, Work)>,
    reference: Work,
    /// True once an iteration has succeeded.
    has_succeeded: bool,
}

impl Workflow {
    fn add_credit(&self, slices: &mut [Slice]) {
        let has_reference = self.reference.seconds > 0.0;
        // If the phase ends first, its last interval has to do, unless that may be a burst of a closed loop.
        let reference = match self.ramp_up.last() {
            _ if has_reference => Some(&self.reference),
            Some((_, last)) if self.is_open_loop && last.seconds > 0.0 => Some(last),
            _ => None,
        };
        let mut earlier = Work::default();
        for (index, work) in &self.ramp_up {
            let slice = &mut slices[*index];
            slice.lacks_reference |= self.has_succeeded && !has_reference;
            if let Some(reference) = reference.filter(|_| work.seconds > 0.0) {
                let full_amount = reference.amount * work.seconds / reference.seconds;
                let share = self.share_without_faults(work, &earlier, reference);
                slice.not_yet_due += full_amount * share - work.amount;
            }
            earlier.append(work);
        }
    }

    /// The share of the reference's rate with which `work` counts. `earlier` is the sum of the ramp-up before it.
    fn share_without_faults(&self, work: &Work, earlier: &Work, reference: &Work) -> f64 {
        let in_time = if self.is_open_loop {
            (1.0 - work.unstarted_share(reference)) * (1.0 - work.stalled_share(earlier, reference))
        } else {
            let started = earlier.started_iterations + work.started_iterations;
            1.0 - work.waiting_share(reference, started)
        };
        in_time * (1.0 - work.failed_share(reference))
    }
}

/// Buffers the intervals of a ramp-up until their reference is complete.
#[derive(Clone, Debug)]
pub(super) struct RampUp {
    amount: Amount,
    window: Duration,
    /// For how long requests have stalled or failed without adding to the rate.
    outage: Duration,
    workflows: BTreeMap<String, Workflow>,
    buffered: Vec<Slice>,
}

impl RampUp {
    /// Returns `None` unless the threshold is a lower limit on a rate of requests or bytes.
    pub(super) fn for_threshold(spec: &ThresholdSpec) -> Option<Self> {
        let amount: Amount = if spec.is_on(metric::ACHIEVED_RATE) {
            |series| series.sent
        } else if spec.is_on(metric::REQUEST_THROUGHPUT) {
            |series| series.succeeded
        } else if spec.is_on(metric::RECEIVED_RATE) {
            |series| series.received_bytes
        } else {
            return None;
        };
        let window = spec.options.window;
        (!spec.is_upper_bound()).then(|| Self {
            amount,
            window: window.unwrap_or(REFERENCE_LENGTH_WITHOUT_WINDOW),
            outage: Duration::ZERO,
            workflows: BTreeMap::new(),
            buffered: Vec::new(),
        })
    }

    /// Adds the next interval, and returns those that can now be evaluated.
    pub(super) fn push(
        &mut self,
        slice: Slice,
        interval: &Interval,
        timing: &IntervalTiming,
        waiting: &[Waiting],
    ) -> Vec<Slice> {
        // A ramp-up and its reference belong to one phase.
        let mut ready = if timing.starts_phase {
            self.flush()
        } else {
            Vec::new()
        };
        self.measure_workflows(interval, timing);
        self.track_outage(&slice, waiting);
        self.buffered.push(slice);
        // An outage of a whole window fails with any reference, so an abort need not wait.
        if self.outage > self.window.saturating_sub(timing.tolerance) {
            self.workflows.clear();
        }
        let reference_length = self.window.min(MAX_REFERENCE_LENGTH);
        let min_seconds = (reference_length.saturating_sub(timing.tolerance)).as_secs_f64();
        let is_complete =
            |_: &String, workflow: &mut Workflow| workflow.reference.seconds > min_seconds;
        for (_, workflow) in self.workflows.extract_if(.., is_complete) {
            workflow.add_credit(&mut self.buffered);
        }
        if self.workflows.is_empty() {
            ready.append(&mut self.buffered);
        }
        ready
    }

    /// Adds the interval to the ramp-up or to the reference of each workflow.
    fn measure_workflows(&mut self, interval: &Interval, timing: &IntervalTiming) {
        for starting in &timing.ramping_up {
            let workflow = self.workflows.entry(starting.name.clone()).or_default();
            workflow.is_open_loop |= starting.is_open_loop;
        }
        // The first steps are missing in the drain period.
        let is_draining = timing.span.saturating_add(timing.tolerance) < interval.length;
        for (name, workflow) in &mut self.workflows {
            let work = Work::measure(name, self.amount, interval, timing);
            workflow.has_succeeded |= (interval.workflows.iter())
                .any(|iterations| iterations.name == *name && iterations.succeeded > 0);
            if timing
                .ramping_up
                .iter()
                .any(|starting| starting.name == *name)
            {
                workflow.ramp_up.push((self.buffered.len(), work));
                workflow.reference = Work::default();
            } else if !is_draining {
                workflow.reference.append(&work);
            }
        }
    }

    fn track_outage(&mut self, slice: &Slice, waiting: &[Waiting]) {
        let has_fault =
            slice.series.failed > 0 || waiting.iter().any(|request| !request.age.is_zero());
        self.outage = match has_fault && (self.amount)(&slice.series) == 0 {
            true => self
                .outage
                .saturating_add(slice.length.saturating_sub(slice.pause)),
            false => Duration::ZERO,
        };
    }

    /// Returns the buffered intervals at the end of their phase.
    pub(super) fn flush(&mut self) -> Vec<Slice> {
        for workflow in std::mem::take(&mut self.workflows).into_values() {
            workflow.add_credit(&mut self.buffered);
        }
        std::mem::take(&mut self.buffered)
    }
}

/// Returns the window as if all steps had been due. A threshold reads only the count that its credit refers to.
pub(super) fn with_credit(mut window: Slice) -> Slice {
    let credit = window.not_yet_due.round() as u64;
    let series = &mut window.series;
    for count in [
        &mut series.sent,
        &mut series.succeeded,
        &mut series.received_bytes,
    ] {
        *count = count.saturating_add(credit);
    }
    window
}
