//! Evaluates thresholds on a merged report.
//!
//! A *stored* threshold comes from the merged runs, and a *new* threshold from the caller. Most thresholds are evaluated
//! again on the *pooled* data of all runs. The others keep the worst result that any run has stored.
//!
//! A stored threshold keeps its worst result if it has a window or an abort, applies to a component, or did not pass on a
//! metric that is not pooled. With `--mixed`, every stored threshold keeps its worst result if the runs all have thresholds,
//! but not the same ones.
//!
//! An implicit threshold also keeps its worst result, unless a new threshold replaces it.
//!
//! A new window applies to the sum of concurrent runs, or to each run if the runs are consecutive.

use kperf_report::{ConditionKind, Finding, Report, Threshold};

use super::{Merged, RunnerSummary, runner_summaries};
use crate::{
    descriptor::Aggregation,
    names::code,
    threshold::{self, ThresholdSpec},
};

#[derive(Debug)]
pub struct EvaluatedReport {
    pub report: Report,
    /// The thresholds that are evaluated on the pooled data.
    specs: Vec<ThresholdSpec>,
    /// Thresholds that cannot be evaluated on a report, such as windows and the tolerances of network
    /// benchmarks. They keep their worst stored result.
    stored: Vec<Threshold>,
}

impl Merged {
    /// Adds the metrics of up to `max_runners` individual runners, and evaluates the thresholds of the reports together
    /// with `thresholds`.
    pub fn evaluate(self, thresholds: &[ThresholdSpec], max_runners: usize) -> EvaluatedReport {
        let mut report = self.report;
        let count = self.runners.len();
        add_runner_metrics(&mut report, self.runners, max_runners);
        let mut implicit = Vec::from_iter(report.thresholds.extract_if(.., |own| own.implicit));
        implicit.retain(|own| !threshold::is_replaced_by(own, thresholds, &report));
        let mut specs: Vec<ThresholdSpec> = Vec::new();
        let mut stored = Vec::new();
        let mut not_passed = report.thresholds.clone();
        not_passed.retain(|threshold| !threshold.passed && count > 1);
        // These results are added last, so that the error threshold of one run does not excuse the failures of another.
        let separate = Vec::from_iter(report.thresholds.extract_if(.., |own| {
            self.has_separate_thresholds
                && thresholds
                    .iter()
                    .all(|spec| spec.expression() != own.expression)
        }));
        record_separate_thresholds(&mut report, &separate);
        for threshold in std::mem::take(&mut report.thresholds) {
            match ThresholdSpec::parse(&threshold.expression) {
                // The merged metrics do not show that one of the runs lacks a value.
                Ok(spec) if spec.applies_to_components(&report) => stored.push(threshold),
                Ok(spec)
                    if count > 1 && !threshold.passed && applies_to_each_run(&spec, &report) =>
                {
                    stored.push(threshold)
                }
                Ok(spec) if spec.options().is_empty() => specs.push(spec),
                Ok(_) if count == 1 => stored.push(threshold),
                _ => {
                    let message = format!(
                        "threshold `{}` cannot be evaluated on merged data; using the worst result of the individual runs",
                        threshold.expression
                    );
                    let finding = Finding::warning(code::MERGE_THRESHOLD, message);
                    report.findings.push(finding);
                    stored.push(threshold);
                }
            }
        }
        let added = thresholds.iter().flat_map(|spec| spec.expand(&report));
        for spec in added.collect::<Vec<_>>() {
            let known = specs.iter().map(ThresholdSpec::expression);
            let mut known =
                known.chain(stored.iter().map(|threshold| threshold.expression.as_str()));
            if known.any(|expression| expression == spec.expression()) {
                continue;
            }
            if count > 1 && spec.is_server_threshold() && applies_to_each_run(&spec, &report) {
                let message = format!(
                    "threshold `{}` applies to each run, because the metrics of a server are not added up",
                    spec.expression()
                );
                report
                    .findings
                    .push(Finding::warning(code::MERGE_THRESHOLD, message));
            }
            // The load has ended, so an abort makes no difference.
            if spec.options().window.is_none() {
                specs.push(spec);
            } else if let Some(worst) = self
                .windows
                .iter()
                .find(|worst| worst.expression == spec.expression())
            {
                stored.push(worst.clone());
            } else {
                stored.push(threshold::evaluate_stored_intervals(&mut report, &spec));
            }
        }
        let mut evaluated = EvaluatedReport {
            report,
            specs,
            stored,
        };
        evaluated.evaluate();
        evaluated.warn_about_pooled_passes(&not_passed);
        evaluated.report.thresholds.extend(separate);
        evaluated.report.thresholds.extend(implicit);
        evaluated
    }
}

fn add_runner_metrics(report: &mut Report, runners: Vec<RunnerSummary>, max_runners: usize) {
    let count = runners.len();
    let unscraped = runner_summaries::unscraped_metrics(&runners);
    report.metrics.extend(unscraped);
    let selected = runner_summaries::select_worst(runners, max_runners);
    let metrics = selected.iter().flat_map(RunnerSummary::metrics);
    report.metrics.extend(metrics);
    if count > max_runners {
        let message = format!(
            "the report has per-runner metrics for {max_runners} of {count} runners, prioritising those that ended early, had the most failures or had the highest latency"
        );
        let finding = Finding::info(code::MERGE_RUNNERS, message);
        report.findings.push(finding);
    }
}

/// Records whether some thresholds apply only to their own runs. Replaces the finding and the fact of an earlier merge.
fn record_separate_thresholds(report: &mut Report, separate: &[Threshold]) {
    report
        .findings
        .retain(|finding| finding.code != code::MERGE_SEPARATE_THRESHOLDS);
    report.facts.remove(ConditionKind::SeparateThresholds);
    if !separate.is_empty() {
        report.facts.record(ConditionKind::SeparateThresholds);
        let message = "the runs have different thresholds, so each threshold keeps the worst result of its own runs; use --threshold to evaluate the merged data";
        report
            .findings
            .push(Finding::warning(code::MERGE_SEPARATE_THRESHOLDS, message));
    }
}

/// True for a metric that the merge does not pool, such as a query's result.
fn applies_to_each_run(spec: &ThresholdSpec, report: &Report) -> bool {
    !spec.is_load_threshold()
        && report.metrics.iter().any(|metric| spec.is_on(&metric.name))
        && spec.descriptor(report).merge == Aggregation::PerRun
}

impl EvaluatedReport {
    fn evaluate(&mut self) {
        // A stored error threshold decides whether failures count against latency thresholds.
        self.report.thresholds.clone_from(&self.stored);
        threshold::remove_findings(&mut self.report);
        threshold::add_results(&mut self.report, &self.specs);
    }

    /// The healthy runs can outweigh a run that did not pass one of these thresholds.
    fn warn_about_pooled_passes(&mut self, not_passed: &[Threshold]) {
        let report = &mut self.report;
        for Threshold { expression, .. } in not_passed {
            let mut pooled = report.thresholds.iter();
            if pooled.any(|pooled| pooled.passed && pooled.expression == *expression) {
                let message = format!(
                    "threshold `{expression}` passes on the merged data, but not in every run; check each report with `kperf-host report`"
                );
                report
                    .findings
                    .push(Finding::warning(code::MERGE_THRESHOLD, message));
            }
        }
    }

    /// Returns the report with only the stored results, and the thresholds that remain to be evaluated on it.
    pub fn into_parts(mut self) -> (Report, Vec<ThresholdSpec>) {
        self.report.thresholds = self.stored;
        threshold::remove_findings(&mut self.report);
        (self.report, self.specs)
    }
}
