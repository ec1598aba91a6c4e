//! The requests of one workflow in a period, and how they differ from those of the reference period.

use std::collections::BTreeMap;

use kperf_engine::phase_result::{Interval, Series};

use crate::{
    iteration_counters::is_step_of,
    threshold::monitor::{target::started_iterations, timeline::Step},
};

/// The requests of one workflow in one or more intervals.
#[derive(Clone, Debug, Default)]
pub(super) struct Work {
    pub(super) seconds: f64,
    /// Requests or bytes, whichever the rate counts.
    pub(super) amount: f64,
    pub(super) started_iterations: f64,
    /// The number of different steps that were sent in one interval.
    pub(super) steps: f64,
    pub(super) sent: f64,
    pub(super) succeeded: f64,
    pub(super) failed: f64,
    /// Only the steps with a successful request.
    pub(super) service: BTreeMap<String, ServiceTimes>,
    /// The requests without a response at the end.
    pub(super) in_flight: f64,
}

/// The service times of one step's successful requests, in seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct ServiceTimes {
    count: f64,
    sum: f64,
    min: f64,
}

impl Work {
    pub(super) fn sum<'a>(intervals: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        for work in intervals {
            sum.append(work);
        }
        sum
    }

    pub(super) fn append(&mut self, next: &Self) {
        self.seconds += next.seconds;
        self.amount += next.amount;
        self.started_iterations += next.started_iterations;
        self.steps = self.steps.max(next.steps);
        self.sent += next.sent;
        self.succeeded += next.succeeded;
        self.failed += next.failed;
        for (step, times) in &next.service {
            self.service
                .entry(step.clone())
                .and_modify(|total| {
                    total.count += times.count;
                    total.sum += times.sum;
                    total.min = total.min.min(times.min);
                })
                .or_insert(*times);
        }
        self.in_flight = next.in_flight;
    }

    /// The rate of the reference period, unless clearly fewer iterations have started, as in a rising stage.
    pub(super) fn expected_rate(&self, reference: &Self) -> f64 {
        let rate = reference.amount / reference.seconds;
        if reference.started_iterations == 0.0 {
            return rate;
        }
        let requests_per_iteration =
            (reference.sent / reference.started_iterations).max(reference.steps);
        let max_requests = self.max_arrivals() * requests_per_iteration;
        rate.min(max_requests * reference.amount / reference.sent / self.seconds)
    }

    /// If an open loop has clearly fewer arrivals than in the reference period, returns the bounds of the expected amount.
    /// The lower bound assumes a planned dip, and the upper bound a random one.
    pub(super) fn amount_in_dip(&self, reference: &Self) -> Option<(f64, f64)> {
        let rate = self.expected_rate(reference);
        let highest = rate * self.seconds;
        let lowest = highest * self.started_iterations / self.max_arrivals();
        (rate < reference.amount / reference.seconds)
            .then_some((lowest.max(self.amount), highest.max(self.amount)))
    }

    fn max_arrivals(&self) -> f64 {
        with_poisson_margin(self.started_iterations.max(1.0))
    }

    fn service_seconds(&self) -> f64 {
        self.service.values().map(|times| times.sum).sum()
    }

    /// The mean service time of a step, or of all steps if that step has no successful request.
    fn latency(&self, step: &str) -> f64 {
        match self.service.get(step) {
            Some(times) => times.sum / times.count,
            None => self.service_seconds() / self.succeeded.max(1.0),
        }
    }

    /// The sum of the service times beyond the usual latency of each step.
    pub(super) fn lost_seconds(&self, reference: &Self) -> f64 {
        let usual = self
            .service
            .iter()
            .map(|(step, times)| times.count * reference.latency(step));
        (self.service_seconds() - usual.sum::<f64>()).max(0.0)
    }

    /// The largest increase of a step's shortest latency until the reference period. A mean would be biased, because the
    /// first interval has only the fastest responses.
    pub(super) fn latency_increase(&self, reference: &Self) -> f64 {
        self.service
            .iter()
            .filter_map(|(step, times)| Some(reference.service.get(step)?.min - times.min))
            .fold(0.0, f64::max)
    }

    /// The share of the rate that was lost to clients that waited for slow responses.
    pub(super) fn waiting_share(&self, reference: &Self, clients: f64) -> f64 {
        self.lost_seconds(reference) / (clients * self.seconds)
    }

    /// The share of the requests that failed, beyond the usual share.
    pub(super) fn failed_share(&self, reference: &Self) -> f64 {
        let error_ratio = |work: &Self| work.failed / (work.failed + work.succeeded).max(1.0);
        (error_ratio(self) - error_ratio(reference)).max(0.0)
    }

    /// The mean number of requests in flight, by Little's law.
    pub(super) fn concurrency(&self) -> f64 {
        self.service_seconds() / self.seconds
    }

    /// The requests that a stall has moved into the next interval.
    pub(super) fn backlog(&self, usual_concurrency: f64) -> f64 {
        (self.in_flight - with_poisson_margin(usual_concurrency).ceil().max(1.0)).max(0.0)
    }

    /// The requests that are missing from a full set of steps per arrival, relative to those that the rate counts.
    pub(super) fn missing_steps_share(&self, counts_sent_requests: bool) -> f64 {
        let counted = match counts_sent_requests {
            true => self.sent,
            false => self.sent.min(self.succeeded + self.failed),
        };
        (self.started_iterations * self.steps / counted.max(1.0) - 1.0).max(0.0)
    }
}

/// Adds two standard deviations to a random count.
fn with_poisson_margin(count: f64) -> f64 {
    count + 2.0 * count.sqrt()
}

pub(super) fn measure(
    workflow: &str,
    amount: fn(&Series) -> u64,
    interval: &Interval,
    step: &Step,
) -> Work {
    let steps = interval
        .series
        .iter()
        .filter(|series| is_step_of(&series.name, workflow));
    let sum = |value: &dyn Fn(&Series) -> f64| steps.clone().map(value).sum();
    let service = steps
        .clone()
        .filter(|series| series.succeeded > 0)
        .map(|series| {
            let count = series.succeeded as f64;
            let times = ServiceTimes {
                count,
                sum: count * series.service_time.mean() / 1e9,
                min: series.service_time.min() as f64 / 1e9,
            };
            (series.name.clone(), times)
        });
    let waiting = step
        .waiting_requests
        .iter()
        .filter(|waiting| is_step_of(&waiting.name, workflow));
    Work {
        seconds: interval.length.as_secs_f64(),
        amount: sum(&|series| amount(series) as f64),
        started_iterations: sum(&|series| started_iterations(series) as f64),
        steps: sum(&|series| f64::from(series.sent > 0)),
        sent: sum(&|series| series.sent as f64),
        succeeded: sum(&|series| series.succeeded as f64),
        failed: sum(&|series| series.failed as f64),
        service: service.collect(),
        in_flight: waiting.map(|waiting| waiting.count as f64).sum(),
    }
}
