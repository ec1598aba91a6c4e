//! Estimates how much a request rate lacks at the start of a phase, because the later steps of a workflow are not yet due.
//!
//! During its ramp-up, a workflow is credited with the rate that it reaches afterwards, in a reference period. Failures and
//! delays beyond those of that period reduce the credit, and other requests get none. A stall therefore still lowers the rate.
//! The credit does not depend on the limit, so a looser limit never has a worse result.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::{Interval, Series};

use self::work::{Work, measure};
use super::{in_flight::Waiting, target::finished, timeline::Step, window::Slice};
use crate::{
    estimate::MIN_LAG, iteration_counters::is_step_of, names::metric, threshold::ThresholdSpec,
};

mod work;

/// The reference period is one window, up to this length.
const MAX_REFERENCE_LENGTH: Duration = Duration::from_secs(60);
const REFERENCE_LENGTH_WITHOUT_WINDOW: Duration = Duration::from_secs(10);
/// A backlog of more than this share of an interval's requests also distorts the reference period, so the credit cannot
/// make a threshold pass.
const MAX_DELAYED_SHARE: f64 = 0.5;

#[derive(Clone, Debug)]
struct RampUpInterval {
    buffer_index: usize,
    work: Work,
    busy_clients: f64,
}

#[derive(Clone, Debug, Default)]
struct Workflow {
    ramp_up: Vec<RampUpInterval>,
    /// The intervals of the reference period so far.
    reference: Vec<Work>,
    is_open_loop: bool,
}

impl Workflow {
    fn ramp_up_work(&self) -> impl DoubleEndedIterator<Item = &Work> {
        self.ramp_up.iter().map(|interval| &interval.work)
    }

    /// A burst may be in flight at the end of an interval by coincidence. Only the `next` interval shows its latency.
    fn discard_false_stall(&mut self, next: &Work) {
        let earlier = Work::sum(self.ramp_up_work());
        if let Some(RampUpInterval { work: previous, .. }) = self.ramp_up.last_mut()
            && next.succeeded >= previous.in_flight
            // If only one API server stalls, the responses are fast, but the backlog grows.
            && !(self.is_open_loop && next.in_flight > previous.in_flight)
            && next.lost_seconds(&earlier) < MIN_LAG.as_secs_f64() * previous.in_flight
        {
            previous.in_flight = 0.0;
        }
    }

    /// Replaces the reference period if the phase ends first. The steps of the latest interval may cover only a part of
    /// it, so an open loop counts each of them once per arrival.
    fn latest_work(&self) -> Option<Work> {
        let mut intervals = self.ramp_up_work().rev();
        let mut latest = intervals.next()?.clone();
        if let Some(previous) = intervals
            .next()
            .filter(|_| self.is_open_loop && latest.sent > 0.0)
        {
            let rate = previous.started_iterations * latest.steps / previous.seconds;
            latest.seconds = latest.seconds.min(latest.sent / rate);
        }
        // The latencies at the end of an outage must not count as usual.
        if self
            .since_first_success()
            .any(|work| work.succeeded == 0.0 && work.in_flight > 0.0)
        {
            latest.service.clear();
        }
        Some(latest)
    }

    /// The intervals of the ramp-up, from the first with a successful request. A high latency may delay that request.
    fn since_first_success(&self) -> impl Iterator<Item = &Work> {
        self.ramp_up_work().skip_while(|work| work.succeeded == 0.0)
    }

    /// True if the latest interval has reached the `estimate`, and is neither a burst of a closed loop nor a backlog.
    fn ends_at_full_rate(&self, estimate: &Work) -> bool {
        let mut intervals = self.since_first_success();
        let (Some(first), Some(latest)) = (intervals.next(), intervals.last()) else {
            return false;
        };
        self.is_open_loop
            && estimate.seconds >= 0.9 * latest.seconds
            && latest.lost_seconds(first) < MIN_LAG.as_secs_f64() * latest.succeeded
    }

    /// The end of a stall may fall into the reference period, and raise its mean. The intervals of an open loop are alike,
    /// so their median excludes that.
    fn usual_concurrency(&self, reference: &Work) -> f64 {
        if !self.is_open_loop || self.reference.is_empty() {
            return reference.concurrency();
        }
        let mut values = Vec::from_iter(self.reference.iter().map(Work::concurrency));
        values.sort_by(f64::total_cmp);
        values[(values.len() - 1) / 2]
    }

    fn add_credit(&self, slices: &mut [Slice], counts_sent_requests: bool, window: Duration) {
        let measured = (!self.reference.is_empty()).then(|| Work::sum(&self.reference));
        let Some(reference) = &measured.or_else(|| self.latest_work()) else {
            return;
        };
        let total = Work::sum(self.ramp_up_work());
        if total.succeeded == 0.0 {
            return;
        }
        let concurrency = self.usual_concurrency(reference);
        let has_stalled = self
            .ramp_up_work()
            .any(|work| work.backlog(concurrency) > MAX_DELAYED_SHARE * work.sent.max(1.0));
        let has_reliable_reference =
            (!self.reference.is_empty() || self.ends_at_full_rate(reference)) && !has_stalled;
        // The reference period lacks the later steps of the iterations that failed or stalled before it.
        let missing_share = match self.is_open_loop && (has_stalled || total.failed > 0.0) {
            true => reference.missing_steps_share(counts_sent_requests),
            false => 0.0,
        };
        // A lasting slowdown delays the later steps, which lowers the rate once and looks like a longer ramp-up.
        let first = self.since_first_success().next();
        let slowdown = first.map_or(0.0, |first| first.latency_increase(reference));
        let postponed_share = (2.0 * slowdown / window.as_secs_f64()).min(1.0);
        let mut so_far = Work::default();
        let (mut backlog, mut delayed) = (0.0, 0.0);
        for RampUpInterval {
            buffer_index,
            work,
            busy_clients,
        } in &self.ramp_up
        {
            // A closed loop starts all its iterations in the first interval.
            so_far.append(work);
            let mut expected = so_far.expected_rate(reference) * work.seconds;
            let mut uncertain = 0.0;
            if self.is_open_loop
                && let Some((lowest, highest)) = work.amount_in_dip(reference)
            {
                expected = expected.min(highest);
                uncertain = (expected - lowest).max(0.0);
            }
            uncertain += expected * (missing_share + postponed_share);
            expected += expected * missing_share;
            let lost = expected
                * (work.waiting_share(reference, *busy_clients) + work.failed_share(reference));
            let pending = (backlog + work.sent).max(1.0);
            backlog = work.backlog(concurrency);
            delayed = (delayed + expected) * (backlog / pending).min(1.0);
            // An open loop keeps sending during a fault. On the other hand, a stalled request may delay its next step too.
            let (min_lost, min_delayed) = match self.is_open_loop && counts_sent_requests {
                true => (0.0, 0.0),
                false => (lost, delayed),
            };
            let delay_margin = 2.0 * delayed - min_delayed;
            let credits = [
                (
                    expected - min_lost - min_delayed - work.amount,
                    uncertain + lost - min_lost + delay_margin,
                ),
                (min_delayed, -delay_margin),
            ];
            for (slice, (credit, margin)) in slices.iter_mut().skip(*buffer_index).zip(credits) {
                slice.not_yet_due += credit;
                slice.uncertain_credit += if has_reliable_reference {
                    margin
                } else {
                    credit
                };
            }
        }
    }
}

/// Buffers the intervals of a ramp-up until their credit is known.
#[derive(Clone, Debug)]
pub(super) struct RampUp {
    /// Selects the count that the rate is computed from.
    amount: fn(&Series) -> u64,
    counts_sent_requests: bool,
    is_throughput: bool,
    window: Duration,
    /// For how long requests have stalled or failed without adding to the rate.
    outage: Duration,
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
            counts_sent_requests: spec.is_on(metric::ACHIEVED_RATE),
            is_throughput: spec.is_min_throughput(),
            window,
            outage: Duration::ZERO,
            workflows: BTreeMap::new(),
            buffered: Vec::new(),
        })
    }

    /// Adds the next interval, and returns those that can now be evaluated.
    pub(super) fn push(
        &mut self,
        mut slice: Slice,
        interval: &Interval,
        step: &Step,
        waiting: &[Waiting],
    ) -> Vec<Slice> {
        let mut ready = if step.starts_phase {
            self.flush()
        } else {
            Vec::new()
        };
        for starting in &step.ramping_up {
            self.workflows.entry(starting.name.clone()).or_default();
        }
        for (name, workflow) in &mut self.workflows {
            let work = measure(name, self.amount, interval, step);
            if workflow.reference.is_empty() {
                workflow.discard_false_stall(&work);
            }
            match step
                .ramping_up
                .iter()
                .find(|starting| starting.name == *name)
            {
                Some(starting) => {
                    workflow.is_open_loop |= starting.is_open_loop;
                    workflow.ramp_up.push(RampUpInterval {
                        buffer_index: self.buffered.len(),
                        work,
                        busy_clients: starting.clients,
                    });
                    workflow.reference.clear();
                }
                // The first steps are missing in the drain period.
                None if step.span.saturating_add(step.tolerance) < interval.length => {}
                None => workflow.reference.push(work),
            }
        }
        if self.is_throughput && step.starts_phase && !step.ramping_up.is_empty() {
            slice.not_yet_due += first_responses_not_yet_due(interval, step);
        }
        self.track_outage(&slice, waiting);
        self.buffered.push(slice);
        // An outage of this length gets no credit, so that an abort need not wait for the reference period.
        if self.outage > self.window.saturating_sub(step.tolerance) {
            self.workflows.clear();
        }
        let min_seconds = self
            .window
            .min(MAX_REFERENCE_LENGTH)
            .saturating_sub(step.tolerance)
            .as_secs_f64();
        self.workflows.retain(|_, workflow| {
            let seconds: f64 = workflow.reference.iter().map(|work| work.seconds).sum();
            let has_reference = seconds > min_seconds;
            if has_reference {
                workflow.add_credit(&mut self.buffered, self.counts_sent_requests, self.window);
            }
            !has_reference
        });
        if self.workflows.is_empty() {
            ready.extend(self.flush());
        }
        ready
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

    /// Returns the buffered intervals, with the credit that is known so far.
    pub(super) fn flush(&mut self) -> Vec<Slice> {
        for workflow in std::mem::take(&mut self.workflows).into_values() {
            workflow.add_credit(&mut self.buffered, self.counts_sent_requests, self.window);
        }
        std::mem::take(&mut self.buffered)
    }
}

/// At the start of a phase, the other requests get no response before their shortest latency has passed.
fn first_responses_not_yet_due(interval: &Interval, step: &Step) -> f64 {
    let is_ramping_up = |series: &Series| {
        step.ramping_up
            .iter()
            .any(|workflow| is_step_of(&series.name, &workflow.name))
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

/// Returns the window as if all steps had been due. A threshold reads only the count that its credit refers to.
pub(super) fn with_credit(mut window: Slice, credit: f64) -> Slice {
    let credit = credit.round() as u64;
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
