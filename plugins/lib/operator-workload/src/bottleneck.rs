//! Decides why a controller is slow. `docs/guides/controller-bottlenecks.md` explains the rules.
//!
//! The objects wait for their own requests, in a work queue and its reconciles (`in_queue`), or outside the queues
//! (`outside_queues`). A cause is named only if the data exclude the other causes.

mod in_queue;
mod outside_queues;

use std::{collections::BTreeSet, fmt};

use kperf_sdk::benchmark::prelude::*;
use kperf_text::seconds;
use run_result::controller_bottleneck::{Cause, Causes, ControllerBottleneck};
use workload::label;

use crate::{
    activity::{Activity, Queue},
    latencies::MeanLatency,
    names::metric,
};

/// A part of a time explains that time from this share.
const MIN_CAUSE_SHARE: f64 = 0.5;
/// A part of a time cannot explain that time below this share.
const NEGLIGIBLE_SHARE: f64 = 0.25;
/// A healthy API server handles a write much faster.
const SLOW_REQUEST_SECONDS: f64 = 0.05;
/// A process is at its CPU limit if it uses this share of it on average. Few periods are saturated throughout.
const CPU_LIMIT_SHARE: f64 = 0.7;
/// The workers are the reason for a queue only if they are busy for this share of the period.
const MIN_UTILISATION: f64 = 0.3;

/// The activity of a controller in one measurement, and the latency of its objects.
#[derive(Clone, Debug)]
pub struct ControllerResults {
    pub(crate) activity: Activity,
    pub(crate) delay: Delay,
    /// The name of the search step, if the measurement is one.
    pub(crate) step: Option<String>,
}

/// How long the objects have waited, in seconds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Delay {
    /// The sum over the slow writes of an object.
    per_object: f64,
    /// The statistics of the slowest segment of the lifecycle.
    min: f64,
    median: f64,
    mean: f64,
    /// The highest latency of any segment.
    max: f64,
    /// If so, `max` is only a lower bound.
    has_unfinished: bool,
    /// True if objects have timed out in a write whose goal no object has reached.
    pub(crate) has_unreached_goal: bool,
    /// The mean service time of the benchmark's own writes, which is part of each latency.
    own_request: f64,
}

impl Delay {
    /// An unfinished object has waited for at least `timeout` seconds.
    pub(crate) fn new(
        latencies: &[MeanLatency],
        objects: u64,
        (unfinished, timeout): (u64, f64),
        own_request: f64,
    ) -> Self {
        let segments = latencies.iter().filter(|latency| latency.is_segment);
        let finished: f64 = (segments
            .clone()
            .map(|latency| latency.seconds * latency.count as f64))
        .sum();
        let max = (segments.clone().map(|latency| latency.max_seconds)).fold(0.0, f64::max);
        let slowest = segments.max_by(|a, b| a.seconds.total_cmp(&b.seconds));
        let mut delay = Self {
            per_object: (finished + unfinished as f64 * timeout) / objects.max(1) as f64,
            min: slowest.map_or(timeout, |latency| latency.min_seconds),
            median: slowest.map_or(timeout, |latency| latency.median_seconds),
            mean: slowest.map_or(0.0, |latency| latency.seconds),
            max,
            has_unfinished: unfinished > 0,
            has_unreached_goal: false,
            own_request,
        };
        if unfinished > 0 {
            delay.mean += timeout * unfinished as f64 / objects.max(1) as f64;
            delay.max = max.max(timeout);
        }
        if 2 * unfinished > objects {
            (delay.min, delay.median) = (timeout, timeout);
        }
        delay
    }
}

impl ControllerResults {
    /// On a machine without idle CPU, every process waits for a core. That wait looks like any other.
    pub fn is_starved(&self) -> bool {
        self.activity.machine_saturation >= NEGLIGIBLE_SHARE
    }

    fn is_at_cpu_limit(&self) -> bool {
        let cores = self.activity.used_cores().zip(self.activity.cores);
        cores.is_some_and(|(used, available)| used >= CPU_LIMIT_SHARE * available)
    }

    /// Without the number of workers, the queue has at least one.
    fn is_busy(&self, queue: &Queue) -> bool {
        self.activity.busy_workers(queue) >= MIN_UTILISATION * queue.max_workers.unwrap_or(1.0)
    }

    /// Items wait for longer than a reconcile takes only if no worker is free.
    fn has_backlog(&self, queue: &Queue) -> bool {
        queue.queued_seconds >= queue.work_seconds && self.is_busy(queue)
    }

    /// Without controller-runtime's results, a retry may be a planned delay, so a failed request must confirm it.
    fn failures(&self, queue: &Queue) -> f64 {
        (queue.failed_reconciles).unwrap_or(queue.retries.min(self.activity.failed_requests))
    }

    fn queue(&self, name: &str) -> Option<&Queue> {
        self.activity.queues.iter().find(|queue| queue.name == name)
    }
}

/// A bottleneck, and the figures that show it.
#[derive(Clone, Debug)]
pub struct Diagnosis {
    bottleneck: ControllerBottleneck,
    evidence: String,
    /// The search step that the evidence describes, if the text must name it.
    step: Option<String>,
    /// True if items have waited for a free worker.
    pub(crate) has_backlog: bool,
    /// True if the controller reports the time in its rate limiter. Set only for a cause in a queue.
    has_limiter_metric: bool,
    /// Set if the saturation of the machine has prevented a decision.
    machine_saturation: Option<f64>,
}

impl Diagnosis {
    fn new(causes: Causes, queue: &str, evidence: String) -> Self {
        Self {
            bottleneck: ControllerBottleneck {
                causes,
                queue: queue.to_owned(),
            },
            evidence,
            step: None,
            has_backlog: false,
            has_limiter_metric: false,
            machine_saturation: None,
        }
    }

    /// Withdraws a decision that a starved machine could have faked.
    fn unless_starved(mut self, period: &ControllerResults) -> Self {
        if period.is_starved() {
            self.bottleneck.causes = Causes::Candidates(self.causes().to_vec());
            self.machine_saturation = Some(period.activity.machine_saturation);
        }
        self
    }

    /// For a text that follows the description of `step`, and so needs to name only another step.
    #[must_use]
    pub fn in_context_of(mut self, step: &str) -> Self {
        self.step.take_if(|own| own == step);
        self
    }

    fn causes(&self) -> &[Cause] {
        self.bottleneck.causes.as_slice()
    }

    pub fn is_decided(&self) -> bool {
        matches!(self.bottleneck.causes, Causes::Decided(_))
    }

    fn is_in_queue(&self) -> bool {
        !self.bottleneck.queue.is_empty()
    }

    /// True if a period with a lighter load may decide between the candidates.
    pub fn needs_lighter_period(&self) -> bool {
        self.is_in_queue() && !self.is_decided() && self.machine_saturation.is_none()
    }

    /// True if the metric of the rate limiter would confirm or exclude a candidate.
    pub fn needs_limiter_metric(&self) -> bool {
        self.needs_lighter_period()
            && !self.has_limiter_metric
            && self.causes().contains(&Cause::RateLimit)
    }

    pub fn report(&self) {
        let ControllerBottleneck { causes, queue } = &self.bottleneck;
        let name = match causes {
            Causes::Decided(_) => metric::CONTROLLER_BOTTLENECK,
            Causes::Candidates(_) => metric::CONTROLLER_BOTTLENECK_CANDIDATE,
        };
        for cause in causes.as_slice() {
            let labels = [label("cause", cause.as_str()), label("queue", queue)];
            run::report_metric(name, 1.0, "count", &labels);
        }
    }

    /// Returns the first diagnosis, with the causes of all.
    fn merge(diagnoses: Vec<Self>) -> Option<Self> {
        let causes = BTreeSet::from_iter(diagnoses.iter().flat_map(Self::causes).copied());
        let is_decided = causes.len() == 1 && diagnoses.iter().any(Self::is_decided);
        let mut diagnoses = diagnoses.into_iter();
        if is_decided {
            return diagnoses.find(Self::is_decided);
        }
        let mut first = diagnoses.next()?;
        first.bottleneck.causes = Causes::Candidates(causes.into_iter().collect());
        Some(first)
    }
}

/// The text can follow "Bottleneck: ".
impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.bottleneck.title())?;
        if let Some(step) = &self.step {
            write!(f, "in the step {step}, ")?;
        }
        write!(f, "{}. ", self.evidence)?;
        match self.machine_saturation {
            Some(share) => write!(
                f,
                "This machine's CPU was saturated for {:.0}% of the time, which may explain these figures; repeat the test with idle cores",
                share * 100.0
            ),
            None => f.write_str(&self.bottleneck.advice()),
        }
    }
}

/// Diagnoses periods in which the objects were too slow, in the order of their relevance. `lighter` is a period with a clearly
/// lower rate, which the controller has sustained. Returns `None` if no cause fits.
///
/// A barely overloaded period may be too faint to decide, so only the periods that decide must agree.
pub fn diagnose(
    slow: &[&ControllerResults],
    lighter: Option<&ControllerResults>,
) -> Option<Diagnosis> {
    let diagnoses = slow.iter().filter_map(|period| {
        Some(Diagnosis {
            step: period.step.clone(),
            ..diagnose_period(period, lighter)?
        })
    });
    let (decided, undecided): (Vec<_>, Vec<_>) = diagnoses.partition(Diagnosis::is_decided);
    let undecided = undecided.into_iter();
    let clearest = undecided.min_by_key(|diagnosis| {
        (
            diagnosis.machine_saturation.is_some(),
            !diagnosis.is_in_queue(),
        )
    });
    Diagnosis::merge(decided).or(clearest)
}

fn diagnose_period(
    period: &ControllerResults,
    lighter: Option<&ControllerResults>,
) -> Option<Diagnosis> {
    let Delay {
        own_request, mean, ..
    } = period.delay;
    if own_request >= MIN_CAUSE_SHARE * mean {
        let evidence = format!(
            "the benchmark's own writes took {} of the mean latency of {}",
            seconds(own_request),
            seconds(mean)
        );
        let diagnosis = Diagnosis::new(Causes::Decided(Cause::ApiServer), "", evidence);
        return (own_request >= SLOW_REQUEST_SECONDS).then(|| diagnosis.unless_starved(period));
    }
    let queues = delaying_queues(period, lighter).into_iter();
    let diagnoses = queues.filter_map(|queue| in_queue::diagnose(period, queue, lighter));
    Diagnosis::merge(diagnoses.collect()).or_else(|| outside_queues::diagnose(period))
}

/// Returns the queues whose time can explain the delay that the objects have gained, the best match first.
fn delaying_queues<'a>(
    period: &'a ControllerResults,
    lighter: Option<&ControllerResults>,
) -> Vec<&'a Queue> {
    // A latency that has not risen is explained as a whole.
    let lighter = lighter.filter(|lighter| lighter.delay.per_object < period.delay.per_object);
    let added_delay =
        period.delay.per_object - lighter.map_or(0.0, |lighter| lighter.delay.per_object);
    let share = |queue: &Queue| {
        let per_object = |period: &ControllerResults| {
            Some(period.queue(&queue.name)?.total_seconds() / period.activity.objects)
        };
        (per_object(period).unwrap_or(0.0) - lighter.and_then(per_object).unwrap_or(0.0))
            / added_delay
    };
    // No object waits for a queue whose items take longer than the slowest object, such as that of the garbage collector.
    let mut queues = Vec::from_iter(period.activity.selected_queues().filter(|queue| {
        share(queue) >= MIN_CAUSE_SHARE
            && (period.delay.has_unfinished || queue.mean_wait() <= period.delay.max)
    }));
    queues.sort_by(|a, b| share(a).ln().abs().total_cmp(&share(b).ln().abs()));
    queues
}

#[cfg(test)]
mod tests;
