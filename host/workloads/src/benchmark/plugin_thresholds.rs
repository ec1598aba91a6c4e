//! The thresholds that a plugin passes to the host: those of a part of the run, and those of its loads.
//!
//! A *part* is a named section of a benchmark: the loads and bulk operations with that name, and the results whose
//! `part` label has that value. The *options* of a threshold are its window and `abort`.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use kperf_report::{Metric, Threshold};
use kperf_results::{
    report_builder,
    threshold::{self, ThresholdSpec},
};
use kperf_run::LiveThresholds;
use kperf_runtime::{
    Failure,
    benchmark::{self, Evaluation, Part},
    failure,
};
use run_result::ThresholdStatus;

use super::{
    part_results::PartResults, result_recorder::Recorder, threshold_validation::PlannedBenchmark,
};

/// The host stores these thresholds until the run ends.
pub(super) const MAX_THRESHOLDS: usize = 4096;
/// The report truncates longer names of phases.
const MAX_PART_BYTES: usize = 256;

#[derive(Clone)]
pub(super) struct PluginThresholds {
    pub(super) planned: PlannedBenchmark,
    pub(super) live: LiveThresholds,
    pub(super) recorder: Arc<Recorder>,
    pub(super) parts: Arc<PartResults>,
    /// Whether the plugin has passed a threshold with `abort`, for itself or in a load.
    pub(super) can_abort: Arc<AtomicBool>,
}

impl PluginThresholds {
    /// Fails if the host cannot evaluate or store the thresholds. Also records whether one of them can abort.
    pub(super) fn check(&self, specs: &[ThresholdSpec]) -> Result<(), Failure> {
        let can_abort = specs.iter().any(ThresholdSpec::can_abort);
        self.can_abort.fetch_or(can_abort, Ordering::Relaxed);
        if self.live.specs().len() + specs.len() > MAX_THRESHOLDS {
            return Err(too_many());
        }
        self.planned
            .check_thresholds(specs)
            .map_err(|error| failure("invalid", error.to_string()))
    }

    /// Fails if a threshold of the run names this load instead of one of its phases.
    pub(super) fn check_phase_names(&self, load: &str, phases: &[String]) -> Result<(), Failure> {
        let specs = self.live.run_specs();
        match specs.iter().find(|spec| spec.load() == Some(load)) {
            Some(spec) if phases.iter().all(|phase| phase != load) => {
                let message = format!(
                    "the threshold `{}` can never pass: `in` selects a phase; write one of \"{}\"",
                    spec.expression(),
                    phases.join("\", \"")
                );
                Err(failure("invalid", message))
            }
            _ => Ok(()),
        }
    }

    /// Registers the thresholds of a part that need data from while it runs. The others need only [`Self::evaluate`].
    pub(super) fn monitor(&self, part: String, expressions: &[String]) -> Result<(), Failure> {
        if part.len() > MAX_PART_BYTES {
            return Err(failure(
                "invalid",
                format!("the name of a part exceeds the limit of {MAX_PART_BYTES} bytes"),
            ));
        }
        let mut specs = parse(expressions)?;
        specs.retain(|spec| !spec.options().is_empty() || spec.needs_api_calls());
        self.check(&specs)?;
        if !specs.is_empty() {
            self.live.add_part(part, &specs);
        }
        Ok(())
    }

    /// Evaluates thresholds on the recorded results of a part, plus `extra_metrics` that are not in the report yet. Plugins
    /// use the empty name to validate their thresholds.
    pub(super) fn evaluate(
        &self,
        Part {
            name: part,
            is_whole,
        }: &Part,
        expressions: &[String],
        extra_metrics: Vec<Metric>,
    ) -> Result<Vec<Evaluation>, Failure> {
        let specs = parse(expressions)?;
        let (mut phases, mut results) = self.recorder.part(part);
        if *is_whole {
            phases.extend(self.recorder.later_stages(part));
        }
        results.metrics.extend(extra_metrics);
        let mut report = report_builder::build_part(&phases, results);
        self.planned.describe_metrics(&mut report);
        self.live.add_distributions(&mut report, &phases, &specs);
        let monitored = self.live.add_part_results(part, &mut report);
        let is_validation = part.is_empty();
        if is_validation {
            self.check(&specs)?;
        } else if let Some(spec) = specs
            .iter()
            .find(|spec| !spec.options().is_empty() && !monitored.contains(spec))
        {
            let expression = spec.expression();
            return Err(failure(
                "invalid",
                format!(
                    "threshold `{expression}` has options, so it requires `run.monitor` before the part starts"
                ),
            ));
        }
        let explanations = threshold::add_part_results(&mut report, &specs, &self.live.run_specs());
        // The result of an inconclusive threshold on a scraped metric has no measured value.
        let has_value = |result: &Threshold| {
            let mut specs = specs.iter().filter(|spec| spec.options().is_empty());
            let spec = specs.find(|spec| spec.expression() == result.expression);
            result.measured.is_some() || spec.is_some_and(|spec| spec.has_value(&report))
        };
        if !is_validation {
            self.parts.record(part, &report, &explanations, has_value);
        }
        let status = |result: &Threshold| ThresholdStatus::of(result);
        // A preset, such as `kubernetes-api-slos`, has several results. The worst one stands for it: statuses are ordered
        // from worst to best, and the highest ratio of value to limit breaks a tie.
        let worst_results = specs.iter().filter_map(|spec| {
            let expanded = spec.expand(&report);
            let results = report.thresholds.iter().zip(&explanations);
            results
                .filter(|(result, _)| {
                    expanded
                        .iter()
                        .any(|spec| spec.expression() == result.expression)
                })
                .max_by(|(a, _), (b, _)| {
                    status(b)
                        .cmp(&status(a))
                        .then(limit_ratio(a).total_cmp(&limit_ratio(b)))
                })
        });
        let evaluations = worst_results.map(|(result, explanation)| Evaluation {
            status: match status(result) {
                ThresholdStatus::Passed => benchmark::ThresholdStatus::Passed,
                ThresholdStatus::Failed => benchmark::ThresholdStatus::Failed,
                ThresholdStatus::NotEvaluated if has_value(result) => {
                    benchmark::ThresholdStatus::Inconclusive
                }
                ThresholdStatus::NotEvaluated => benchmark::ThresholdStatus::NoSamples,
            },
            measured: result.measured,
            unit: result.unit.clone(),
            explanation: (explanation.as_ref())
                .filter(|_| status(result) == ThresholdStatus::NotEvaluated)
                .map(|finding| finding.message.clone()),
        });
        Ok(evaluations.collect())
    }
}

fn limit_ratio(result: &Threshold) -> f64 {
    result.measured.unwrap_or(0.0) / result.limit
}

fn parse(expressions: &[String]) -> Result<Vec<ThresholdSpec>, Failure> {
    if expressions.len() > MAX_THRESHOLDS {
        return Err(too_many());
    }
    let parse = |expression: &String| match ThresholdSpec::parse_with_optional_limit(expression) {
        Ok(spec) if spec.load().is_none() => Ok(spec),
        Ok(_) => Err(format!(
            "threshold `{expression}` already applies to one load or step; remove `in`"
        )),
        Err(error) => Err(error.to_string()),
    };
    let specs: Result<_, _> = expressions.iter().map(parse).collect();
    specs.map_err(|message| failure("invalid", message))
}

fn too_many() -> Failure {
    failure(
        "invalid",
        format!("too many thresholds: the limit is {MAX_THRESHOLDS}"),
    )
}
