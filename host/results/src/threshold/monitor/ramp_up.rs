//! Estimates how much a request rate lacks at the start of a phase, because the later steps of a workflow are not yet due.
//!
//! During its ramp-up, a workflow is credited with the rate that it reaches afterwards, in a reference period. Failures and
//! delays beyond those of that period reduce the credit, and other requests get none. A stall therefore still lowers the rate.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::{Interval, Series};

use super::{
    target::{finished, is_step_of, started_iterations},
    timeline::Step,
    window::Slice,
};
use crate::{names::metric, threshold::ThresholdSpec};

/// The reference period is one window, up to this length.
const MAX_REFERENCE_LENGTH: Duration = Duration::from_secs(60);
const REFERENCE_LENGTH_WITHOUT_WINDOW: Duration = Duration::from_secs(10);
/// A longer stall also distorts the reference period, so the ramp-up gets no credit.
const MAX_DELAYED_SHARE: f64 = 0.5;

/// The requests of one workflow in one or more intervals.
#[derive(Clone, Copy, Debug, Default)]
struct Work {
    seconds: f64,
    /// Requests or bytes, whichever the rate counts.
    amount: f64,
    /// The amount of all other requests.
    other_amount: f64,
    started_iterations: f64,
    /// The number of different steps that were sent in one interval.
    steps: f64,
    sent: f64,
    succeeded: f64,
    failed: f64,
    /// The sum of the service times.
    service_seconds: f64,
    /// The requests without a response at the end.
    in_flight: f64,
}

impl Work {
    fn append(&mut self, next: &Self) {
        self.seconds += next.seconds;
        self.amount += next.amount;
        self.other_amount += next.other_amount;
        self.started_iterations += next.started_iterations;
        self.steps = self.steps.max(next.steps);
        self.sent += next.sent;
        self.succeeded += next.succeeded;
        self.failed += next.failed;
        self.service_seconds += next.service_seconds;
        self.in_flight = next.in_flight;
    }

    /// The rate of the reference period, unless clearly fewer iterations have started, as in a rising stage.
    fn expected_rate(&self, reference: &Self) -> f64 {
        let rate = reference.amount / reference.seconds;
        if reference.started_iterations == 0.0 {
            return rate;
        }
        let requests_per_iteration =
            (reference.sent / reference.started_iterations).max(reference.steps);
        let max_requests = with_poisson_margin(self.started_iterations) * requests_per_iteration;
        rate.min(max_requests * reference.amount / reference.sent / self.seconds)
    }

    /// The rate of all requests, without the load that has ended or decreased by the reference period.
    fn sustained_rate(&self, reference: &Self) -> f64 {
        let scale = self.seconds / reference.seconds;
        let later_starts = reference.started_iterations * scale;
        // A closed loop may start no iteration in a whole period.
        let own = match later_starts > 0.0 && later_starts < self.started_iterations {
            true => self.amount * later_starts / self.started_iterations,
            false => self.amount,
        };
        let others = self.other_amount.min(reference.other_amount * scale);
        // The boundaries of an interval may add one request.
        (own + others - 1.0) / self.seconds
    }

    /// The share of the rate that was lost to failures, and to clients that waited for slow responses.
    fn lost_share(&self, reference: &Self, clients: f64) -> f64 {
        let error_ratio = |work: &Self| work.failed / (work.failed + work.succeeded).max(1.0);
        let usual_latency = reference.service_seconds / reference.succeeded.max(1.0);
        let lost_seconds = (self.service_seconds - self.succeeded * usual_latency).max(0.0);
        lost_seconds / (clients * self.seconds)
            + (error_ratio(self) - error_ratio(reference)).max(0.0)
    }

    /// The share of the requests that a stall has moved into the next interval.
    fn delayed_share(&self, reference: &Self) -> f64 {
        // Little's law.
        let usual = with_poisson_margin(reference.service_seconds / reference.seconds).ceil();
        ((self.in_flight - usual) / self.sent.max(1.0)).clamp(0.0, 1.0)
    }
}

/// Adds two standard deviations to a random count.
fn with_poisson_margin(count: f64) -> f64 {
    count + 2.0 * count.sqrt()
}

#[derive(Clone, Debug, Default)]
struct Workflow {
    /// For each interval of the ramp-up: its index in the buffer, the work, and the number of busy clients.
    ramp_up: Vec<(usize, Work, f64)>,
    reference: Option<Work>,
}

impl Workflow {
    fn add_credit(&self, slices: &mut [Slice], limit: f64) {
        // If the phase ends first, the workflow is known to reach only its latest rate.
        let latest = self.ramp_up.last().map(|(_, work, _)| work);
        let Some(reference) = self.reference.as_ref().or(latest) else {
            return;
        };
        let mut intervals = self.ramp_up.iter().map(|(_, work, _)| work);
        let has_responses = intervals.clone().any(|work| work.succeeded > 0.0);
        if !has_responses || intervals.any(|work| work.delayed_share(reference) > MAX_DELAYED_SHARE)
        {
            return;
        }
        let mut so_far = Work::default();
        for (index, work, clients) in &self.ramp_up {
            // A sustained rate rises during the ramp-up, so a later shortfall has another cause.
            if work.sustained_rate(reference) > limit {
                break;
            }
            so_far.append(work);
            let expected = so_far.expected_rate(reference) * work.seconds;
            let lost = expected * work.lost_share(reference, *clients);
            let delayed = expected * work.delayed_share(reference);
            let credits = [expected - lost - delayed - work.amount, delayed];
            for (slice, credit) in slices.iter_mut().skip(*index).zip(credits) {
                slice.not_yet_due += credit;
            }
        }
    }
}

/// Buffers the intervals of a ramp-up until their credit is known.
#[derive(Clone, Debug)]
pub(super) struct RampUp {
    /// Selects the count that the rate is computed from.
    amount: fn(&Series) -> u64,
    limit: f64,
    is_throughput: bool,
    can_abort: bool,
    min_reference_length: Duration,
    workflows: BTreeMap<String, Workflow>,
    buffered: Vec<Slice>,
}

impl RampUp {
    /// Returns `None` unless the threshold is a lower limit on a rate of requests or bytes.
    pub(super) fn for_threshold(spec: &ThresholdSpec) -> Option<Self> {
        let amount: fn(&Series) -> u64 = if spec.is_on(metric::ACHIEVED_RATE) {
            |series| series.sent
        } else if spec.is_on(metric::REQUEST_THROUGHPUT) {
            |series| series.succeeded
        } else if spec.is_on(metric::RECEIVED_RATE) {
            |series| series.received_bytes
        } else {
            return None;
        };
        let window = spec
            .options
            .window
            .unwrap_or(REFERENCE_LENGTH_WITHOUT_WINDOW);
        (!spec.is_upper_bound()).then(|| Self {
            amount,
            limit: spec.limit,
            is_throughput: spec.is_min_throughput(),
            can_abort: spec.options.abort_after.is_some(),
            min_reference_length: window.min(MAX_REFERENCE_LENGTH),
            workflows: BTreeMap::new(),
            buffered: Vec::new(),
        })
    }

    /// Adds the next interval, and returns those that can now be evaluated. `is_disturbed` ends the wait if it might
    /// delay an abort.
    pub(super) fn push(
        &mut self,
        mut slice: Slice,
        interval: &Interval,
        step: &Step,
        is_disturbed: bool,
    ) -> Vec<Slice> {
        let mut ready = if step.starts_phase {
            self.flush()
        } else {
            Vec::new()
        };
        for (name, _) in &step.ramping_up {
            self.workflows.entry(name.clone()).or_default();
        }
        for (name, workflow) in &mut self.workflows {
            let work = measure(name, self.amount, interval, step);
            match step.ramping_up.iter().find(|(other, _)| other == name) {
                Some((_, clients)) => {
                    workflow.ramp_up.push((self.buffered.len(), work, *clients));
                    workflow.reference = None;
                }
                // The first steps are missing in the drain period.
                None if step.sending.saturating_add(step.tolerance) < interval.length => {}
                None => workflow.reference.get_or_insert_default().append(&work),
            }
        }
        if self.is_throughput && step.starts_phase && !step.ramping_up.is_empty() {
            slice.not_yet_due += first_responses_not_yet_due(interval, step);
        }
        self.buffered.push(slice);
        let min_seconds = self
            .min_reference_length
            .saturating_sub(step.tolerance)
            .as_secs_f64();
        self.workflows.retain(|_, workflow| {
            let has_reference = workflow
                .reference
                .is_some_and(|reference| reference.seconds >= min_seconds);
            if has_reference {
                workflow.add_credit(&mut self.buffered, self.limit);
            }
            !has_reference
        });
        if self.workflows.is_empty() || self.can_abort && is_disturbed {
            ready.extend(self.flush());
        }
        ready
    }

    /// Returns the buffered intervals, with the credit that is known so far.
    pub(super) fn flush(&mut self) -> Vec<Slice> {
        for workflow in std::mem::take(&mut self.workflows).into_values() {
            workflow.add_credit(&mut self.buffered, self.limit);
        }
        std::mem::take(&mut self.buffered)
    }
}

/// At the start of a phase, the other requests get no response before their shortest latency has passed.
fn first_responses_not_yet_due(interval: &Interval, step: &Step) -> f64 {
    let is_ramping_up = |series: &Series| {
        step.ramping_up
            .iter()
            .any(|(workflow, _)| is_step_of(&series.name, workflow))
    };
    let others = interval
        .series
        .iter()
        .filter(|series| !is_ramping_up(series));
    others
        .map(|series| {
            let share = series.service_time.min() as f64 / interval.length.as_nanos() as f64;
            (series.sent as f64 * share).min(series.sent.saturating_sub(finished(series)) as f64)
        })
        .sum()
}

fn measure(workflow: &str, amount: fn(&Series) -> u64, interval: &Interval, step: &Step) -> Work {
    let sum = |value: &dyn Fn(&Series) -> f64| {
        interval
            .series
            .iter()
            .filter(|series| is_step_of(&series.name, workflow))
            .map(value)
            .sum()
    };
    let waiting = step
        .waiting_requests
        .iter()
        .filter(|waiting| is_step_of(&waiting.name, workflow));
    let others = interval
        .series
        .iter()
        .filter(|series| !is_step_of(&series.name, workflow));
    Work {
        seconds: interval.length.as_secs_f64(),
        amount: sum(&|series| amount(series) as f64),
        other_amount: others.map(|series| amount(series) as f64).sum(),
        started_iterations: sum(&|series| started_iterations(series) as f64),
        steps: sum(&|series| f64::from(series.sent > 0)),
        sent: sum(&|series| series.sent as f64),
        succeeded: sum(&|series| series.succeeded as f64),
        failed: sum(&|series| series.failed as f64),
        service_seconds: sum(&|series| series.succeeded as f64 * series.service_time.mean() / 1e9),
        in_flight: waiting.map(|waiting| waiting.count as f64).sum(),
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
