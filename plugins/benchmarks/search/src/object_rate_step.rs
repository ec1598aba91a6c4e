//! A search step that takes objects through their lifecycle at a fixed rate: those of an operator file, or copies of a pod.
//!
//! A step is extended, by doubling its number of objects, while its backlog rises or if its rate has failed before. It fails if
//! objects do not finish, if the creates are too slow, if a threshold fails, or if a backlog grows. A step that has clearly
//! failed creates no further objects.
//!
//! A step starts only once the controller has finished the work of the previous step.

use std::cell::{Cell, RefCell};

use kperf_sdk::benchmark::prelude::*;
use operator_workload::{MAX_OBJECTS, Measurement, OperatorWorkload, Step, descriptors};
use thresholds::{Period, evaluate};

use crate::{
    Config,
    bottleneck::{Evidence, Symptom, checkpoint},
    controller_steps::ControllerSteps,
    creation_rate::{CreationRate, MIN_OBJECTS, ensure_permitted},
    pod_workload::Pods,
    steps::{NextStep, StepResult, Steps},
    throughput::Throughput,
};

/// A step whose backlog keeps rising gets at most this many times its usual length.
const MAX_EXTENSION: u64 = 8;
/// The controller gets this multiple of the time that its unfinished objects need at the throughput of their step.
const DRAIN_TIME_FACTOR: f64 = 2.0;

pub(crate) struct ObjectSteps {
    workload: OperatorWorkload,
    /// `None` for the objects of an operator file, which the workload deletes itself.
    pods: Option<Pods>,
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
    /// Set if objects of the previous step timed out.
    leftover_work: Cell<Option<LeftoverWork>>,
    controller_steps: ControllerSteps,
}

/// Objects that timed out. A controller may still work on them after they are deleted.
struct LeftoverWork {
    classes: Vec<usize>,
    /// No further probe starts after this time.
    deadline_ns: u64,
}

struct FailedStep {
    rate: f64,
    object_count: u64,
}

impl ObjectSteps {
    /// The search starts now.
    pub(crate) fn new(
        workload: OperatorWorkload,
        thresholds: Vec<String>,
        config: &Config,
        pods: Option<Pods>,
        max_objects: u64,
    ) -> Self {
        let noun = if pods.is_some() { "pod" } else { "object" };
        Self {
            workload,
            pods,
            thresholds,
            min_step_seconds: config.step_seconds as f64,
            max_objects: max_objects.min(MAX_OBJECTS),
            deadline_ns: config
                .timeout_seconds
                .map(|seconds| run::now_ns().saturating_add(seconds.saturating_mul(1_000_000_000))),
            creation_rate: CreationRate::new(noun),
            ready_seconds: Cell::new(0.0),
            failed_steps: RefCell::default(),
            leftover_work: Cell::default(),
            controller_steps: ControllerSteps::default(),
        }
    }

    /// The highest rate at which a step has its full length. A shorter step would not reveal a backlog.
    pub(crate) fn max_rate(&self) -> f64 {
        self.max_objects as f64 / self.min_step_seconds
    }

    /// A rate that has failed is confirmed by a step of twice the length. A long step has a fixed length.
    fn plan<'a>(&self, next: NextStep, name: &'a str) -> Step<'a> {
        let rate = next.rate;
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
        if let Some(seconds) = next.long_seconds {
            step.count = base_count.max((rate * seconds).ceil() as u64);
            step.max_count = step.count;
            return step;
        }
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

    /// Waits until the controller has finished the work of the previous step, which would otherwise delay the step `name`.
    fn wait_until_idle(&self, name: &str) -> Result<(), Failure> {
        if let Some(work) = self.leftover_work.take() {
            loop {
                let is_idle = self.workload.probe(&work.classes, name)?;
                self.pods.iter().try_for_each(Pods::delete)?;
                if is_idle {
                    break;
                }
                if run::now_ns() >= work.deadline_ns.min(self.deadline_ns.unwrap_or(u64::MAX)) {
                    let message = "even a single object timed out after the previous step; check that its controller is running, or lower --from";
                    return Err(Failure::new("not-measured", message));
                }
            }
        }
        self.workload.wait_for_queues()
    }

    fn record_leftover_work(&self, measurement: &Measurement, throughput: Option<Throughput>) {
        let seconds = throughput.map_or(0.0, |throughput| {
            DRAIN_TIME_FACTOR * measurement.unfinished as f64 / throughput.final_rate
        });
        let work = LeftoverWork {
            classes: measurement.backlogged_classes.clone(),
            deadline_ns: run::now_ns().saturating_add((seconds * 1e9) as u64),
        };
        self.leftover_work
            .set((!work.classes.is_empty()).then_some(work));
    }

    fn measure(&self, next: NextStep, name: &str) -> Result<StepResult, Failure> {
        checkpoint()?;
        let period = Period::start(name, &self.thresholds)?;
        let step = self.plan(next, name);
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
        if failures == evaluation.inconclusive {
            failures.extend(measurement.growing_backlogs.iter().cloned());
        }
        let mut inconclusive = [&measurement.unobserved[..], &evaluation.inconclusive].concat();
        // An interrupted watch can make objects seem slow. The step is then too short to pass.
        if let Some(threshold) = &measurement.stopped_by
            && failures.is_empty()
        {
            let reason = format!("the step ended early, because `{threshold}` seemed to fail");
            failures.push(reason.clone());
            inconclusive.push(reason);
        }
        let throughput = lowest_throughput(&measurement);
        if failures.is_empty() {
            self.ready_seconds.set(
                measurement
                    .means
                    .iter()
                    .map(|mean| mean.seconds)
                    .fold(0.0, f64::max),
            );
        } else {
            self.record_leftover_work(&measurement, throughput);
            self.failed_steps.borrow_mut().push(FailedStep {
                rate: step.rate,
                object_count: step.count.max(*planned),
            });
        }
        let is_delayed = measurement.unfinished > 0
            || !measurement.growing_backlogs.is_empty()
            || (evaluation.failed_thresholds.iter())
                .any(|threshold| measurement.limits_delay(threshold));
        // An extended step ends with a burst of deletes, so it is no reference for a light load.
        let is_reference = failures.is_empty() && *planned <= step.base_count;
        if is_reference || is_delayed && !failures.is_empty() {
            let results =
                measurement.controller_results(&self.workload, &evaluation.failed_thresholds);
            self.controller_steps.add(step.rate, is_reference, results);
        }
        let is_on_requests = |threshold: &String| {
            !thresholds::is_on_components(threshold) && !is_on_objects(threshold, &measurement)
        };
        let has_slow_requests = slow_creates.is_some()
            || is_complete
                && !evaluation.failed_thresholds.is_empty()
                && evaluation.failed_thresholds.iter().all(is_on_requests);
        let has_inconclusive_thresholds = evaluation.is_inconclusive();
        let latencies_may_explain = is_complete && !evaluation.is_component_failure();
        let started_extended = next.long_seconds.is_none() && step.count > step.base_count;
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
            is_extended: started_extended || extended_by_overload,
            added_seconds: self.workload.step_seconds(&actual_step)
                - self.workload.step_seconds(&step),
            throughput,
            failures,
            inconclusive,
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

impl Steps for ObjectSteps {
    fn expected_seconds(&self, step: NextStep) -> f64 {
        self.workload.step_seconds(&self.plan(step, ""))
    }

    fn run(&self, step: NextStep, name: &str) -> Result<StepResult, Failure> {
        self.wait_until_idle(name)?;
        let result = self.measure(step, name)?;
        self.pods.iter().try_for_each(Pods::delete)?;
        Ok(result)
    }

    fn controller_steps(&self) -> Option<&ControllerSteps> {
        self.pods.is_none().then_some(&self.controller_steps)
    }

    fn length_limit(&self, step: NextStep) -> Option<&'static str> {
        let reason = match self.max_objects < MAX_OBJECTS {
            true => "the cluster has no capacity for a step that outlasts the burst; add nodes",
            false => {
                "a step that outlasts the burst would have too many objects; lower the burst of the rate limit"
            }
        };
        (self.plan(step, "").count > self.max_objects).then_some(reason)
    }
}

/// Returns the throughput of the class and the write that ended slowest.
fn lowest_throughput(measurement: &Measurement) -> Option<Throughput> {
    let throughputs = measurement.completions.iter().filter_map(|completions| {
        let share = completions.planned as f64 / measurement.planned as f64;
        Throughput::from_objects(&completions.times_ns, share, measurement.is_aborted)
    });
    throughputs.min_by(|a, b| a.final_rate.total_cmp(&b.final_rate))
}

/// True for the latencies of the objects, and for the metrics of their backlog and their controller.
fn is_on_objects(threshold: &str, measurement: &Measurement) -> bool {
    let latencies = measurement.means.iter().map(|mean| mean.name.as_str());
    let mut results = latencies.chain(descriptors::RESULTS.iter().copied());
    results.any(|name| thresholds::is_on(threshold, name))
}
