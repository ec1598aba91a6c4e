//! The result of a group: one merged report, and the runners that are missing from it.

use anyhow::{Context as _, anyhow};
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
pub(super) use kperf_pods::runner_group::MissingRunner;
use kperf_pods::{
    AgreedStart,
    runner_group::{CollectedRunner, Plan, RunnerOutcome},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_report::{Finding, LoadGeneratorStatus, Report};
use kperf_results::{
    merge::{DEFAULT_MAX_RUNNERS, EvaluatedReport, Merger, Options},
    names::{code, metric},
    threshold::ThresholdSpec,
};
use kperf_run::{InputWarnings, add_group_totals, take_collection_confirmations};
use kperf_text as text;
use serde::Deserialize as _;

/// Clock offsets are measured to half a second, so a larger difference than this is real skew.
const MAX_CLOCK_SKEW_MS: u64 = 2_000;
/// A start skew above this fraction of a phase distorts the merged rate.
const MAX_START_SKEW_RATIO: f64 = 0.05;
/// A smaller start skew is the scheduling jitter of a busy machine.
const MIN_START_SKEW_SECONDS: f64 = 0.1;
/// Limits for the logs of runners that exited without a report.
const MAX_LOGS: usize = 3;
const MAX_LOG_LINES: usize = 5;
const MAX_LOG_LINE_BYTES: usize = 300;
/// The number of runners that the error of a group without reports names.
const MAX_NAMED_RUNNERS: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunnerStatus {
    /// 0-based index of the runner.
    pub index: u32,
    /// The name of the pod or process, or the group name and index if the runner never sent a message.
    pub name: String,
    pub node: String,
    /// The reason why the runner has no report. `None` if it has a report.
    pub missing: Option<String>,
    /// The last lines of the log of a runner that exited without a report.
    log_lines: Vec<String>,
}

impl RunnerStatus {
    fn name_and_node(&self) -> String {
        match self.node.as_str() {
            "" => text::line(&self.name),
            node => text::line(&format!("{} on {node}", self.name)),
        }
    }
}

#[derive(Debug)]
pub struct GroupResult {
    pub plan: Plan,
    /// `None` if the runners never agreed on a start time.
    pub start: Option<AgreedStart>,
    /// The merged report. `None` if no runner reported.
    pub report: Option<EvaluatedReport>,
    /// Whether `report` names all collections in which its runners may have created objects.
    names_all_collections: bool,
    /// Whether a runner has created objects that no cleanup can find.
    pub has_leftovers: bool,
    /// Ordered by runner index.
    pub runners: Vec<RunnerStatus>,
    /// A warning about clock skew between the runners. The report contains it too.
    pub clock_skew_warning: Option<String>,
    /// The classes of the series whose names do not include their verb and resource.
    pub classes: SeriesClasses,
}

impl GroupResult {
    pub fn missing(&self) -> impl Iterator<Item = &RunnerStatus> {
        self.runners
            .iter()
            .filter(|runner| runner.missing.is_some())
    }

    /// Whether every runner has reported, and has named all collections in which it may have created objects.
    pub fn has_all_reports(&self) -> bool {
        self.missing().next().is_none() && self.names_all_collections
    }

    /// Returns a message if only some of the runners have a report.
    pub(super) fn describe_missing(&self) -> Option<String> {
        let (name, count, missing) = (&self.plan.name, self.plan.count, self.missing().count());
        (missing > 0).then(|| format!("the result of runner group {name} is incomplete: no report from {missing} of {count} runners"))
    }

    /// Returns one message with the last log lines for each of the first runners that exited without a report.
    pub fn log_excerpts(&self) -> Vec<String> {
        self.missing()
            .filter(|runner| !runner.log_lines.is_empty())
            .take(MAX_LOGS)
            .map(|runner| {
                let (name, lines) = (runner.name_and_node(), runner.log_lines.join("\n"));
                format!("last log lines of runner {name}:\n{lines}")
            })
            .collect()
    }

    /// Returns the merged report, whose findings name the missing runners. If there is none, the error lists the
    /// reasons of the first runners.
    pub fn into_report(self) -> Result<EvaluatedReport, ExitError> {
        if let Some(report) = self.report {
            return Ok(report);
        }
        let named = &self.runners[..self.runners.len().min(MAX_NAMED_RUNNERS)];
        let reasons: Vec<String> = named
            .chunk_by(|a, b| a.missing == b.missing)
            .map(|runners| {
                let names: Vec<String> = runners.iter().map(RunnerStatus::name_and_node).collect();
                let reason = runners[0].missing.as_deref().unwrap_or_default();
                format!("{}: {reason}", names.join(", "))
            })
            .collect();
        let clocks = self.clock_skew_warning.map(|text| format!("; {text}"));
        Err(anyhow!(
            "no runner of group {} delivered a report: {}{}",
            self.plan.name,
            reasons.join("; "),
            clocks.unwrap_or_default()
        ))
        .or_exit(Exit::Failure)
    }
}

/// Merges reports as they arrive.
pub(super) struct ReportCollector {
    group: String,
    merger: Merger,
    runners: Vec<RunnerStatus>,
    clock_offsets: Vec<(String, i64)>,
    classes: SeriesClasses,
}

impl ReportCollector {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            group: plan.name.clone(),
            merger: Merger::new(Options {
                run_id: Some(plan.run.clone()),
                raw_data: plan.raw_data,
                // The shares of the runners differ by rounding.
                mixed: plan.total_load.is_some(),
                ..Options::default()
            }),
            runners: Vec::new(),
            clock_offsets: Vec::new(),
            classes: SeriesClasses::default(),
        }
    }

    fn record_clock_offset(&mut self, runner: &CollectedRunner) {
        let ahead = runner.clock_ahead_ms;
        self.clock_offsets
            .extend(ahead.map(|ahead| (runner.name.clone(), ahead)));
    }

    pub(super) fn add(&mut self, runner: CollectedRunner) {
        let missing = match &runner.outcome {
            RunnerOutcome::Reported(report) => {
                // The classes are optional: without them, the name of a series determines its class.
                let classes = Vec::deserialize(&runner.series_classes);
                self.classes.import(classes.unwrap_or_default());
                let rejected = self.merger.add(&runner.name, report).err();
                rejected.map(|rejected| format!("invalid report: {}", rejected.error))
            }
            RunnerOutcome::Failed(message) => Some(text::line(message)),
            RunnerOutcome::NoReport { .. } => return self.add_missing(runner, None, true),
        };
        self.record_clock_offset(&runner);
        self.push(runner, missing, "");
    }

    fn push(&mut self, runner: CollectedRunner, missing: Option<String>, log: &str) {
        let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
        let last_lines = lines.iter().skip(lines.len().saturating_sub(MAX_LOG_LINES));
        let status = RunnerStatus {
            index: runner.index,
            name: match runner.name.as_str() {
                "" => format!("{}-{}", self.group, runner.index),
                _ => runner.name,
            },
            node: runner.node,
            missing,
            log_lines: last_lines
                .map(|line| text::one_line(line, MAX_LOG_LINE_BYTES))
                .collect(),
        };
        if let Some(reason) = &status.missing {
            let runner = format!("runner {} is missing", status.name_and_node());
            self.merger.add_missing(&runner, reason);
        }
        self.runners.push(status);
    }

    /// Records a runner that sent neither a report nor an error. `details` is what the cluster or the process reveals
    /// about it.
    pub(super) fn add_missing(
        &mut self,
        mut runner: CollectedRunner,
        details: Option<&MissingRunner>,
        is_finished: bool,
    ) {
        self.record_clock_offset(&runner);
        let was_ready = matches!(runner.outcome, RunnerOutcome::NoReport { was_ready: true });
        let has_exited = details.is_some_and(|details| details.has_exited);
        let summary = match (was_ready, is_finished || has_exited) {
            (true, true) => "exited without a report",
            (false, true) => "never became ready",
            (_, false) => "has no report yet",
        };
        let Some(details) = details else {
            return self.push(runner, Some(summary.to_owned()), "");
        };
        if !details.name.is_empty() {
            runner.name.clone_from(&details.name);
            runner.node.clone_from(&details.node);
        }
        let reason = format!("{summary}: {}", text::line(&details.reason));
        self.push(runner, Some(reason), &details.log);
    }

    pub(super) fn finish(mut self, plan: Plan, start: Option<AgreedStart>) -> GroupResult {
        self.runners.sort_by_key(|runner| runner.index);
        // The thresholds were validated before the group was created, but another version may have written this plan.
        let thresholds: Vec<ThresholdSpec> = plan
            .thresholds
            .iter()
            .filter_map(|text| {
                ThresholdSpec::parse(text)
                    .with_context(|| text.clone())
                    .inspect_err(|error| tracing::warn!("threshold not evaluated: {error:#}"))
                    .ok()
            })
            .collect();
        let clock_skew_warning = describe_clock_skew(&self.clock_offsets);
        let mut input_warnings = InputWarnings::default();
        input_warnings.extend(&plan.input_warnings);
        let (mut names_all_collections, mut has_leftovers) = (false, false);
        let report = self.merger.finish().map(|merged| {
            has_leftovers = merged.conclusion_inputs.has_leftovers;
            let mut report = merged.evaluate(&thresholds, DEFAULT_MAX_RUNNERS);
            input_warnings.add_to(&mut report.report);
            report.report.findings.extend(
                clock_skew_warning
                    .iter()
                    .map(|text| Finding::warning(code::RUNNER_GROUP_CLOCKS, text.clone())),
            );
            report.report.labels.extend(plan.labels.clone());
            report.report.environment.extend(plan.environment.clone());
            if plan.total_load.is_some() {
                round_rates(&mut report.report);
            }
            flag_start_skew(&mut report.report);
            add_group_totals(&mut report.report);
            names_all_collections = take_collection_confirmations(&mut report.report);
            report
        });
        GroupResult {
            plan,
            start,
            report,
            names_all_collections,
            has_leftovers,
            runners: self.runners,
            clock_skew_warning,
            classes: self.classes,
        }
    }
}

/// Removes the floating-point error from the sum of the runners' rates, so that `compare` sees the profile's rate.
fn round_rates(report: &mut Report) {
    for rate in report
        .phases
        .iter_mut()
        .filter_map(|phase| phase.settings.get_mut("rate"))
    {
        if let Ok(rounded) = rate
            .parse::<f64>()
            .and_then(|sum| format!("{sum:.10e}").parse::<f64>())
        {
            *rate = rounded.to_string();
        }
    }
}

/// Marks the load generator as degraded if the start skew is significant for the shortest phase. A late runner stays
/// late in all phases.
fn flag_start_skew(report: &mut Report) {
    let skew = report.metric(metric::START_SKEW).unwrap_or_default();
    let Some(phase) = report.phases.iter().min_by_key(|phase| phase.length_ns) else {
        return;
    };
    let ratio = (skew * 1e9 / phase.length_ns as f64).min(1.0);
    if skew < MIN_START_SKEW_SECONDS || ratio <= MAX_START_SKEW_RATIO {
        return;
    }
    let message = format!(
        "the last runner started {skew:.2} s after the first, which lowers the merged rate of phase {} by up to {:.0}%; \
         use a longer load, or give the runners more CPU",
        phase.name,
        ratio * 100.0
    );
    report
        .findings
        .push(Finding::warning(code::RUNNER_GROUP_START_SKEW, message));
    if report.load_generator_status() == Some(LoadGeneratorStatus::Ok) {
        report.verdict = LoadGeneratorStatus::Degraded.to_string();
    }
}

/// Returns a warning if the clocks differ by more than the measurement precision.
fn describe_clock_skew(clocks: &[(String, i64)]) -> Option<String> {
    let (behind, min_offset) = clocks.iter().min_by_key(|(_, ahead)| *ahead)?;
    let (leading, max_offset) = clocks.iter().max_by_key(|(_, ahead)| *ahead)?;
    let skew = max_offset.abs_diff(*min_offset);
    (skew > MAX_CLOCK_SKEW_MS).then(|| {
        let seconds = |ms: i64| ms as f64 / 1000.0;
        format!(
            "the clocks of the runners differ by about {:.1} s, so the runners do not start at the same time; offset from the API server's clock: \
             {leading} {:+.1} s, {behind} {:+.1} s; synchronise the clocks of their nodes",
            skew as f64 / 1000.0,
            seconds(*max_offset),
            seconds(*min_offset)
        )
    })
}

#[cfg(test)]
mod tests;
