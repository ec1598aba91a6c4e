//! A search step that takes the objects of an operator file through their lifecycle at a fixed rate.

use std::cell::Cell;

use kperf_sdk::benchmark::prelude::*;
use operator_workload::{OperatorFile, OperatorWorkload};
use thresholds::{Period, can_abort, evaluate, is_on};

use crate::{
    Config, StepResult,
    bottleneck::{Evidence, Symptom, checkpoint},
    creation_rate::{CreationRate, MIN_OBJECTS, ensure_permitted},
    names::{code, metric},
};

const DEFAULT_THRESHOLD: &str = "create_to_ready p99 < 5s";
/// The limit of an operator file's `count`.
pub(crate) const MAX_OBJECTS: f64 = 100_000.0;

pub(crate) struct OperatorSteps {
    workload: OperatorWorkload,
    thresholds: Vec<String>,
    min_step_seconds: f64,
    /// Create, delete and, if the file has one, update.
    stages: f64,
    creation_rate: CreationRate,
    /// The mean time to readiness of the last step that passed.
    passing_ready_seconds: Cell<f64>,
}

impl OperatorSteps {
    pub(crate) fn new(
        context: &RunContext,
        file: &Value,
        config: &Config,
    ) -> Result<Self, Failure> {
        let stages = if file["update"].is_null() { 2.0 } else { 3.0 };
        let file: OperatorFile = kperf_sdk::config::parse(&file.to_string())?;
        let workload = OperatorWorkload::new(context, &file)?;
        workload.warn_about_ignored_aborts(|name| {
            let mut limits = config.limits.iter();
            limits.any(|limit| is_on(limit, name) && can_abort(limit))
        });
        Ok(Self {
            workload,
            thresholds: config.thresholds([DEFAULT_THRESHOLD]),
            min_step_seconds: config.step_seconds as f64,
            stages,
            creation_rate: CreationRate::new("object"),
            passing_ready_seconds: Cell::new(f64::INFINITY),
        })
    }

    pub(crate) fn thresholds(&self) -> &[String] {
        &self.thresholds
    }

    pub(crate) fn preview(&self) {
        let amount = format!(
            "objects for at least {} s at each rate",
            self.min_step_seconds
        );
        self.workload.preview(&amount);
        let thresholds = self.thresholds.join(", ");
        findings::info(
            code::DRY_RUN,
            &format!("raises the rate until one of these thresholds fails: {thresholds}"),
        );
    }

    pub(crate) fn step_seconds(&self, rate: f64) -> f64 {
        self.stages * self.object_count(rate) as f64 / rate + self.workload.idle_seconds()
    }

    fn object_count(&self, rate: f64) -> u64 {
        (rate * self.min_step_seconds).max(MIN_OBJECTS).ceil() as u64
    }

    pub(crate) fn run_step(&self, rate: f64, name: &str) -> Result<StepResult, Failure> {
        checkpoint()?;
        let period = Period::start(name, &self.thresholds)?;
        let measurement = self
            .workload
            .measure(self.object_count(rate), rate, Some(name))?;
        period.stop();
        checkpoint()?;
        ensure_permitted(&measurement.create.requests)?;
        // The thresholds apply to all writes of the step, but its rate is that of the creates.
        let creates = evaluate(name, &[], &["response p50"])?;
        let evaluation = period.evaluate(&[])?;
        let is_complete = measurement.problems.is_empty();
        evaluation.ensure_measured(is_complete && !measurement.is_aborted)?;

        let create = measurement.create;
        let median = creates.values.first().copied().flatten();
        let slow_creates = self.creation_rate.check(&create.requests, rate, median);
        let symptom = match (create.requests.failed, &slow_creates) {
            (1.., _) => Symptom::FailedRequests,
            (0, Some(_)) => Symptom::SlowRequests,
            (0, None) => Symptom::Other,
        };
        let mut failures = measurement.problems;
        failures.extend(slow_creates);
        failures.extend(evaluation.failures);
        // The check of the pending objects below needs a baseline from a lower rate, which the first step lacks.
        let update_delay = measurement
            .update
            .and_then(|update| update.added_delay_seconds);
        let delays = [
            ("creates", create.added_delay_seconds),
            ("updates", update_delay),
        ];
        if failures.is_empty() {
            failures.extend(delays.into_iter().filter_map(|(writes, seconds)| {
                Some(format!(
                    "the controller's backlog of {writes} is growing ({:.2} s of added delay)",
                    seconds?
                ))
            }));
        }
        if let Some(mean_seconds) = create.mean_seconds.filter(|_| failures.is_empty()) {
            // A controller that falls behind has a longer mean time, which would hide its own backlog.
            let ready_seconds = mean_seconds.min(2.0 * self.passing_ready_seconds.get());
            match self.creation_rate.check_backlog(
                &create.requests,
                rate,
                create.pending,
                ready_seconds,
            ) {
                Some(failure) => failures.push(failure),
                None => self.passing_ready_seconds.set(mean_seconds),
            }
        }
        let is_slow_to_ready = (evaluation.failed_thresholds.is_empty() && update_delay.is_none())
            || evaluation
                .failed_thresholds
                .iter()
                .any(|threshold| is_on(threshold, metric::CREATE_TO_READY.as_str()));
        Ok(StepResult {
            is_incomplete: !is_complete && create.requests.failed == 0,
            failures,
            inconclusive: evaluation.inconclusive,
            evidence: Evidence {
                part: name.to_owned(),
                symptom,
                mean_time_to_ready: create
                    .mean_seconds
                    .filter(|_| is_complete && !measurement.is_aborted && is_slow_to_ready),
            },
        })
    }
}
