//! A search step that takes objects through their lifecycle at a fixed rate: those of an operator file, or copies of a pod.
//!
//! A step is extended, by doubling its number of objects, while its backlog rises or if its rate has failed before. It fails if
//! objects do not finish, if the creates are too slow, if a threshold fails, or if a backlog grows.

use std::cell::{Cell, RefCell};

use kperf_sdk::benchmark::prelude::*;
use operator_workload::{MAX_OBJECTS, Measurement, OperatorWorkload, Step, descriptors};
use thresholds::{Period, evaluate};

use crate::{
    Config, StepResult,
    bottleneck::{Evidence, Symptom, checkpoint},
    creation_rate::{CreationRate, MIN_OBJECTS, ensure_permitted},
};

/// A step whose backlog keeps rising gets at most this many times its usual length.
const MAX_EXTENSION: u64 = 8;

pub(crate) struct ObjectSteps {
    workload: OperatorWorkload,
    thresholds: Vec<String>,
    min_step_seconds: f64,
    /// The limit on the objects of one step.
    max_objects: u64,
    /// No step is extended beyond the time limit of the search.
    deadline_ns: Option<u64>,
    creation_rate: CreationRate,
    /// The longest mean time to readiness of the last step that passed.
    ready_seconds: Cell<f64>,
    failed_steps: RefCell<Vec<FailedStep>>,
}

struct FailedStep {
    rate: f64,
    object_count: u64,
}

impl ObjectSteps {
    /// The search starts now. `noun` is `pod` or `object`.
    pub(crate) fn new(
        workload: OperatorWorkload,
        thresholds: Vec<String>,
        config: &Config,
        noun: &'static str,
        max_objects: u64,
    ) -> Self {
        Self {
            workload,
            thresholds,
            min_step_seconds: config.step_seconds as f64,
            max_objects: max_objects.min(MAX_OBJECTS),
            deadline_ns: config
                .timeout_seconds
                .map(|seconds| run::now_ns().saturating_add(seconds.saturating_mul(1_000_000_000))),
            creation_rate: CreationRate::new(noun),
            ready_seconds: Cell::new(0.0),
            failed_steps: RefCell::default(),
        }
    }

    /// The highest rate at which a step has its full length. A shorter step would not reveal a backlog.
    pub(crate) fn max_rate(&self) -> f64 {
        self.max_objects as f64 / self.min_step_seconds
    }

    pub(crate) fn step_seconds(&self, rate: f64) -> f64 {
        self.workload.step_seconds(&self.plan(rate, ""))
    }

    /// A rate that has failed is confirmed by a step of twice the length.
    fn plan<'a>(&self, rate: f64, name: &'a str) -> Step<'a> {
        let base_count =
            ((rate * self.min_step_seconds).max(MIN_OBJECTS).ceil() as u64).min(self.max_objects);
        let mut step = Step {
            name,
            rate,
            base_count,
            count: base_count,
            max_count: base_count,
            ready_seconds: self.ready_seconds.get(),
        };
        let remaining_seconds = self.deadline_ns.map_or(f64::INFINITY, |ns| {
            ns.saturating_sub(run::now_ns()) as f64 / 1e9
        });
        // Allow as many doublings as the limits on the objects and on the time permit.
        while 2 * step.max_count <= self.max_objects.min(MAX_EXTENSION * base_count)
            && self.workload.step_seconds(&Step {
                count: 2 * step.max_count,
                ..step
            }) <= remaining_seconds
        {
            step.max_count *= 2;
        }
        let failed_steps = self.failed_steps.borrow();
        let earlier = failed_steps
            .iter()
            .rfind(|failed| failed.rate.total_cmp(&rate).is_eq());
        step.count = earlier.map_or(base_count, |failed| {
            step.max_count.min(2 * failed.object_count)
        });
        step
    }

    pub(crate) fn run_step(&self, rate: f64, name: &str) -> Result<StepResult, Failure> {
        checkpoint()?;
        let period = Period::start(name, &self.thresholds)?;
        let step = self.plan(rate, name);
        let measurement = self.workload.measure_step(&step)?;
        period.stop();
        checkpoint()?;
        let Measurement {
            creates,
            problems,
            is_aborted,
            planned,
            ..
        } = &measurement;
        creates.iter().try_for_each(ensure_permitted)?;
        // The thresholds apply to all writes of the step, but its rate is that of the creates.
        let median = evaluate(name, &[], &["response p50"])?
            .values
            .first()
            .copied()
            .flatten();
        let evaluation = period.evaluate(&[])?;
        let is_complete = problems.iter().all(|problem| problem.is_tolerated);
        evaluation
            .ensure_measured(is_complete && !is_aborted && measurement.unobserved.is_empty())?;

        let slow_creates = creates.as_ref().and_then(|creates| {
            self.creation_rate
                .check(creates, measurement.offered_rate, median)
        });
        let has_failed_creates =
            !is_complete && creates.as_ref().is_some_and(|creates| creates.failed > 0);
        let problems = problems.iter().filter(|problem| !problem.is_tolerated);
        let mut failures = Vec::from_iter(problems.map(|problem| problem.message.clone()));
        failures.extend(slow_creates.clone());
        failures.extend(measurement.unobserved.iter().cloned());
        failures.extend(evaluation.failures.iter().cloned());
        // A growing backlog is a reason only if nothing else has failed.
        if failures.is_empty() {
            failures.clone_from(&measurement.growing_backlogs);
        }
        if failures.is_empty() {
            self.ready_seconds.set(
                measurement
                    .means
                    .iter()
                    .map(|mean| mean.seconds)
                    .fold(0.0, f64::max),
            );
        } else {
            self.failed_steps.borrow_mut().push(FailedStep {
                rate,
                object_count: step.count.max(*planned),
            });
        }
        let is_on_requests = |threshold: &String| {
            !thresholds::is_on_components(threshold) && !is_on_objects(threshold, &measurement)
        };
        let has_slow_requests = slow_creates.is_some()
            || is_complete
                && !evaluation.failed_thresholds.is_empty()
                && evaluation.failed_thresholds.iter().all(is_on_requests);
        let has_inconclusive_thresholds = evaluation.is_inconclusive();
        let latencies_may_explain =
            is_complete && !is_aborted && !evaluation.is_component_failure();
        let started_extended = step.count > step.base_count;
        // A stall also extends a step, but its backlog shrinks again.
        let extended_by_overload = *planned > step.count
            && slow_creates.is_none()
            && !measurement.growing_backlogs.is_empty();
        let actual_step = Step {
            count: *planned,
            ..step
        };
        Ok(StepResult {
            is_incomplete: !is_complete && !has_failed_creates,
            is_long: started_extended || extended_by_overload,
            added_seconds: (self.workload.step_seconds(&actual_step)
                - self.workload.step_seconds(&step))
            .max(0.0),
            failures,
            inconclusive: [measurement.unobserved.clone(), evaluation.inconclusive].concat(),
            evidence: Evidence {
                part: name.to_owned(),
                symptom: match (has_failed_creates, has_slow_requests) {
                    (true, _) => Symptom::FailedRequests,
                    (false, true) => Symptom::SlowRequests,
                    (false, false) => Symptom::Other,
                },
                has_inconclusive_thresholds,
                object_latencies: if latencies_may_explain {
                    measurement.means
                } else {
                    Vec::new()
                },
            },
        })
    }
}

/// True for the latencies of the objects, and for the metrics of their backlog and their controller.
fn is_on_objects(threshold: &str, measurement: &Measurement) -> bool {
    let latencies = measurement.means.iter().map(|mean| mean.name.as_str());
    let mut results = latencies.chain(descriptors::RESULTS.iter().copied());
    results.any(|name| thresholds::is_on(threshold, name))
}
