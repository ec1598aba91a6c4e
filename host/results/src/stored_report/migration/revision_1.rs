//! Migrates a report without a revision to revision 1.
//!
//! Several releases wrote such reports, so each function detects what a report lacks, and leaves a complete report
//! unchanged. The sentences here are those of these releases, and must not follow changes of the wording.

pub(crate) mod intervals;
mod pod_documents;

use kperf_formats::finding_subjects::{self, Subjects};
use kperf_report::{Metric, Outcome, Report, SIMULATOR_KEY, labels};
use run_result::{
    Step, ThresholdStatus,
    experiment::Table,
    has_finding, is_comparison, named,
    names::metric::{HIGHEST_COUNT, HIGHEST_RATE, LOWEST_COUNT_MISSED, LOWEST_RATE_MISSED},
    network,
};

use crate::{
    lower_bound::{AT_LEAST, BOUND_LABEL},
    names::{code, metric},
    overall_result::{self, ConclusionInputs},
};

pub(super) fn migrate(report: &mut Report) {
    add_finding_subjects(report);
    mark_simulator(report);
    name_main_network_metric(report);
    mark_unsampled_memory_peaks(report);
    add_search_steps(report);
    intervals::migrate(report);
    pod_documents::migrate(report);
}

pub(super) fn correct_result(report: &mut Report) {
    derive_missing_result(report);
    correct_inconclusive_benchmark(report);
    correct_inconclusive_comparison(report);
}

/// Only a document had the subjects, keyed by message.
fn add_finding_subjects(report: &mut Report) {
    let subjects: Subjects = report
        .documents
        .iter()
        .filter(|document| document.name == finding_subjects::DOCUMENT)
        .filter_map(|document| serde_json::from_str::<Subjects>(&document.text).ok())
        .flatten()
        .collect();
    for finding in &mut report.findings {
        if finding.subject.is_none() {
            finding.subject = subjects.get(&finding.message).cloned();
        }
    }
}

/// Only the description of the target named the simulator.
fn mark_simulator(report: &mut Report) {
    let target = report.environment.get("target").map_or("", String::as_str);
    let names = ["the simulator in this process", "context \"kperf-sim\""];
    if names.iter().any(|name| target.contains(name)) {
        let key = SIMULATOR_KEY.to_owned();
        report.environment.insert(key, true.to_string());
    }
}

/// The main metric of a network benchmark had no entry in the environment, but came first.
fn name_main_network_metric(report: &mut Report) {
    let has_pairs = report.metrics.iter().any(|metric| {
        metric.name.starts_with(network::PREFIX) && metric.labels.contains_key(network::CLIENT)
    });
    if !has_pairs || report.environment.contains_key(network::MAIN_METRIC_KEY) {
        return;
    }
    // `tool_metrics` recognises a network report by the key.
    let key = network::MAIN_METRIC_KEY.to_owned();
    report.environment.insert(key.clone(), String::new());
    let name = network::tool_metrics(report)
        .find_map(|metric| metric.name.strip_prefix(network::PREFIX))
        .unwrap_or_default()
        .to_owned();
    report.environment.insert(key, name);
}

/// Without scrapes during the run, a peak is only a lower bound, but had no label.
fn mark_unsampled_memory_peaks(report: &mut Report) {
    if report.metric(metric::SERVER_INTERVAL_MEMORY).is_some() {
        return;
    }
    for peak in &mut report.metrics {
        if peak.name == metric::SERVER_MEMORY && peak.label("when") == Some("max") {
            let bound = peak.labels.entry(BOUND_LABEL.to_owned());
            bound.or_insert_with(|| AT_LEAST.to_owned());
        }
    }
}

/// A search stored only its bounds, and a phase for each step whose name starts with its value.
fn add_search_steps(report: &mut Report) {
    if report.metrics.iter().any(Step::covers) {
        return;
    }
    let highest = named(report, HIGHEST_RATE)
        .chain(named(report, HIGHEST_COUNT))
        .next();
    let lowest = named(report, LOWEST_RATE_MISSED)
        .chain(named(report, LOWEST_COUNT_MISSED))
        .next();
    let steps = Vec::from_iter(report.phases.iter().filter_map(|phase| {
        let value: f64 = phase.name.split(['/', ' ']).next()?.parse().ok()?;
        let passed = highest.filter(|highest| value <= highest.value);
        let failed = lowest.filter(|lowest| value >= lowest.value);
        // A phase between the bounds did not finish, so it has no result.
        let bound = passed.or(failed)?;
        let result = if passed.is_some() { "pass" } else { "fail" };
        Some(Metric {
            labels: labels([("step", phase.name.as_str()), ("result", result)]),
            // Outputs recognise a step by its labels. The name `search_step` would also change the rows of `compare`.
            ..Metric::new(metric::STEP_RESULT, value, &bound.unit)
        })
    }));
    report.metrics.extend(steps);
}

/// The first release stored no result.
fn derive_missing_result(report: &mut Report) {
    if report.answer.is_empty() {
        overall_result::conclude(report, &ConclusionInputs::default());
        report.answer.derived = true;
    }
}

/// An inconclusive benchmark was stored as failed.
fn correct_inconclusive_benchmark(report: &mut Report) {
    // A table or a comparison repeats the findings of its runs, but has a result of its own.
    let is_inconclusive = report.answer.outcome() == Some(Outcome::Failed)
        && has_finding(report, code::INCONCLUSIVE)
        && !is_comparison(report)
        && Table::from_report(report).is_none()
        && (report.thresholds.iter())
            .all(|threshold| ThresholdStatus::of(threshold) != ThresholdStatus::Failed);
    if is_inconclusive {
        report.answer.outcome = Outcome::Inconclusive.to_string();
    }
}

/// A comparison with too few valid runs stored its metrics without a regression as passed, although the runs cannot rule
/// out a regression.
fn correct_inconclusive_comparison(report: &mut Report) {
    let has_too_few_runs = report.answer.outcome() == Some(Outcome::Inconclusive)
        && is_comparison(report)
        && !has_finding(report, code::COMPARE_INCONCLUSIVE);
    if !has_too_few_runs {
        return;
    }
    for threshold in &mut report.thresholds {
        if threshold.passed {
            threshold.passed = false;
            threshold.measured = None;
            "too few valid runs".clone_into(&mut threshold.reason);
        }
    }
    for metric in &mut report.metrics {
        if let Some(verdict) = metric.labels.get_mut("verdict")
            && matches!(verdict.as_str(), "same" | "better")
        {
            "cannot tell".clone_into(verdict);
        }
    }
}

#[cfg(test)]
mod tests;
