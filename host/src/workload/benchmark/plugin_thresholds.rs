//! The thresholds that a plugin passes to the host: those of a part of the run, and those of its loads.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};

use kperf_report::{Metric, Severity, Threshold};
use kperf_results::{
    estimate::{GeneratorEffect, Uncertainty},
    names::code,
    report_builder,
    threshold::{self, ThresholdSpec},
};
use kperf_runtime::{Failure, benchmark::Judged, failure};
use run_result::{ThresholdStatus, rates::measured};

use super::{
    part_results::PartResults, result_recorder::Recorder, threshold_validation::PlannedBenchmark,
};
use crate::run::LiveThresholds;

/// The host stores these thresholds until the run ends.
const MAX_THRESHOLDS: usize = 4096;
/// The report truncates longer names of phases.
const MAX_PART_BYTES: usize = 256;
/// The part with which a plugin asks whether a pause explains a latency above a limit of its own file. The released WIT has
/// no such function. The expressions are the latency and the limit in seconds, and the result is the pause, if it does.
const PAUSE_PART: &str = "kperf-host.io/pause";
/// With this prefix on a part, only failed thresholds do not pass, and the host reports why the others are inconclusive.
const LENIENT_PREFIX: &str = "kperf-host.io/lenient/";
/// With this prefix on a part, a threshold that has a value but no decision has the unit `inconclusive`.
const STATUS_PREFIX: &str = "kperf-host.io/status/";

/// Removes the prefix with which a plugin selects a kind of evaluation.
pub(super) fn part_name(part: &str) -> &str {
    part.trim_start_matches(LENIENT_PREFIX)
        .trim_start_matches(STATUS_PREFIX)
}

/// Whether thresholds on the API servers apply to the whole part, instead of the time since the start of their reading.
pub(super) fn covers_whole_part(part: &str) -> bool {
    part.starts_with(STATUS_PREFIX)
}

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
    /// Fails if the host cannot evaluate or store the thresholds.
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
        part: &str,
        expressions: &[String],
        extra_metrics: Vec<Metric>,
    ) -> Result<Vec<Judged>, Failure> {
        if part == PAUSE_PART {
            return Ok(Vec::from_iter(self.explaining_pause(expressions)));
        }
        let is_lenient = part.starts_with(LENIENT_PREFIX);
        let wants_status = part.starts_with(STATUS_PREFIX);
        let part = part_name(part);
        let specs = parse(expressions)?;
        let (mut phases, mut results) = self.recorder.part(part);
        if wants_status {
            phases.extend(self.recorder.later_stages(part));
        }
        results.metrics.extend(extra_metrics);
        let mut report = report_builder::build_part(&phases, results);
        self.live.add_distributions(&mut report, &phases, &specs);
        let monitored = self.live.add_part_results(part, &mut report);
        if part.is_empty() {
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
        if !part.is_empty() {
            self.parts.record(part, &report, &explanations, has_value);
        }
        for finding in explanations.iter().flatten() {
            if is_lenient && finding.code == code::THRESHOLD_INCONCLUSIVE {
                let message = format!("{part}: {}", finding.message);
                self.recorder.add_finding(
                    Severity::Warning,
                    code::BENCHMARK_THRESHOLD_INCONCLUSIVE,
                    message,
                );
            }
        }
        let status = |result: &Threshold| ThresholdStatus::of(result, &report);
        // A preset has several results.
        let worst_results = specs.iter().filter_map(|spec| {
            let expanded = spec.expand(&report);
            let results = report.thresholds.iter();
            results
                .filter(|result| {
                    expanded
                        .iter()
                        .any(|spec| spec.expression() == result.expression)
                })
                .max_by(|a, b| {
                    status(b)
                        .cmp(&status(a))
                        .then(limit_ratio(a).total_cmp(&limit_ratio(b)))
                })
        });
        let judged = worst_results.map(|result| Judged {
            measured: result.measured,
            unit: match status(result) {
                _ if !wants_status => result.unit.clone(),
                ThresholdStatus::NotEvaluated if has_value(result) => "inconclusive".to_owned(),
                ThresholdStatus::Failed if result.measured.is_none() => "failed".to_owned(),
                _ => result.unit.clone(),
            },
            passed: result.passed || is_lenient && status(result) != ThresholdStatus::Failed,
        });
        Ok(judged.collect())
    }

    /// See [`PAUSE_PART`].
    fn explaining_pause(&self, expressions: &[String]) -> Option<Judged> {
        let [latency, limit] = expressions else {
            return None;
        };
        let (latency, limit) = (latency.parse().ok()?, limit.parse().ok()?);
        let recorder = &self.recorder;
        let seconds = recorder.with_phases(|phases| {
            let phases = measured::phases(phases.iter().map(|phase| &phase.report));
            let bulks = Vec::from_iter(phases.filter(|phase| phase.is_bulk()));
            let start_us = bulks.iter().map(|bulk| bulk.start_unix_us).min();
            let start = UNIX_EPOCH + Duration::from_micros(start_us.unwrap_or(0));
            let pause = recorder.pauses.max_since(start).as_secs_f64();
            GeneratorEffect::pause_explains(pause, &bulks, latency, limit).then_some(pause)
        })?;
        let message = format!(
            "kperf-host was paused or saturated for {} while it timed objects; {}",
            kperf_text::seconds(seconds),
            Uncertainty::SendLag { seconds }.remedy()
        );
        recorder.add_finding_once(
            Severity::Warning,
            code::BENCHMARK_THRESHOLD_INCONCLUSIVE,
            &message,
        );
        Some(Judged {
            measured: Some(seconds),
            unit: "seconds".to_owned(),
            passed: false,
        })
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
