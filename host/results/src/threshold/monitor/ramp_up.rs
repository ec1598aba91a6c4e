//! Estimates how much a request rate lacks at the start of a phase, because the later steps of a workflow are not yet due.
//!
//! Each iteration that starts during the ramp-up is credited with the requests of a whole iteration, as measured after
//! the ramp-up. Other requests and delayed or failed iterations get no credit, so a stall still lowers the rate.

use std::{collections::BTreeSet, time::Duration};

use kperf_engine::phase_result::{Interval, Series, counter};

use super::{target::is_step_of, timeline::Step, window::Slice};
use crate::{names::metric, threshold::ThresholdSpec};

/// The intervals after the ramp-up are measured for one window, or for this time. An abort may wait as long.
const MAX_REFERENCE_LENGTH: Duration = Duration::from_secs(10);

/// The work of all workflows in some intervals.
#[derive(Clone, Copy, Debug, Default)]
struct Work {
    /// The iterations that started, less those that a slow response has held up.
    iterations: f64,
    /// The requests that failed.
    failed: f64,
    /// Requests or bytes, whichever the rate counts.
    amount: f64,
}

/// Buffers the intervals of a ramp-up until their credit is known.
#[derive(Clone, Debug)]
pub(super) struct RampUp {
    /// Selects the count that the rate is computed from.
    amount: fn(&Series) -> u64,
    can_abort: bool,
    min_reference_length: Duration,
    workflows: BTreeSet<String>,
    /// The iterations that were waiting for a slow response at the end of the last interval.
    delayed: f64,
    /// The intervals of the reference period have no work to credit.
    buffered: Vec<(Slice, Work)>,
    reference: Work,
    reference_length: Duration,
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
        let window = spec.options.window.unwrap_or(Duration::MAX);
        (!spec.is_upper_bound()).then(|| Self {
            amount,
            can_abort: spec.options.abort_after.is_some(),
            min_reference_length: window.min(MAX_REFERENCE_LENGTH),
            workflows: BTreeSet::new(),
            delayed: 0.0,
            buffered: Vec::new(),
            reference: Work::default(),
            reference_length: Duration::ZERO,
        })
    }

    /// Adds the next interval, and returns those that can now be evaluated. `is_disturbed` ends the wait if it might
    /// delay an abort.
    pub(super) fn push(
        &mut self,
        slice: Slice,
        interval: &Interval,
        step: &Step,
        is_disturbed: bool,
    ) -> Vec<Slice> {
        let work = self.measure(interval, step);
        // Another phase has other requests per iteration, and so does the drain period.
        let mut ready = match step.starts_phase || step.is_draining_workflows {
            true => self.flush(),
            false => Vec::new(),
        };
        if step.is_ramping_up {
            self.buffered.push((slice, work));
        } else if self.buffered.is_empty() {
            ready.push(slice);
        } else {
            self.reference.iterations += work.iterations;
            self.reference.failed += work.failed;
            self.reference.amount += work.amount;
            self.reference_length = self.reference_length.saturating_add(slice.length);
            self.buffered.push((slice, Work::default()));
        }
        let has_reference =
            self.reference_length.saturating_add(step.tolerance) >= self.min_reference_length;
        if has_reference || self.can_abort && is_disturbed {
            ready.extend(self.flush());
        }
        ready
    }

    /// Returns the buffered intervals. They get no credit if no iteration has started after the ramp-up.
    pub(super) fn flush(&mut self) -> Vec<Slice> {
        let reference = std::mem::take(&mut self.reference);
        self.reference_length = Duration::ZERO;
        self.buffered
            .drain(..)
            .map(|(mut slice, work)| {
                if reference.iterations >= 1.0 {
                    let per_iteration = reference.amount / reference.iterations;
                    let usual_failures =
                        work.iterations.max(0.0) * reference.failed / reference.iterations;
                    let extra_failures = (work.failed - usual_failures).max(0.0);
                    slice.not_yet_due =
                        (work.iterations - extra_failures) * per_iteration - work.amount;
                }
                slice
            })
            .collect()
    }

    fn measure(&mut self, interval: &Interval, step: &Step) -> Work {
        self.workflows.extend(
            interval
                .workflows
                .iter()
                .map(|workflow| workflow.name.clone()),
        );
        let is_step = |name: &str| {
            self.workflows
                .iter()
                .any(|workflow| is_step_of(name, workflow))
        };
        let mut work = Work::default();
        let mut min_busy_ns = 0.0;
        for series in interval
            .series
            .iter()
            .filter(|series| is_step(&series.name))
        {
            let follow_ups = series.counters.get(counter::FOLLOW_UP_STEPS).copied();
            let started = series.sent.saturating_sub(follow_ups.unwrap_or(0));
            work.iterations += started as f64;
            work.failed += series.failed as f64;
            work.amount += (self.amount)(series) as f64;
            min_busy_ns += series.sent as f64 * series.service_time.min() as f64;
        }
        let waiting = step
            .waiting_requests
            .iter()
            .filter(|waiting| is_step(&waiting.name));
        let in_flight: f64 = waiting.map(|waiting| waiting.count as f64).sum();
        // By Little's law, this many requests are in flight even at the lowest latency.
        let usual = (min_busy_ns / interval.length.as_nanos() as f64).ceil();
        let delayed = (in_flight - usual).max(0.0);
        work.iterations -= delayed - self.delayed;
        self.delayed = delayed;
        work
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
