//! Lists the thresholds of a report in the same way for all outputs.
//!
//! A benchmark evaluates the thresholds of its own file, such as those of a kube-burner measurement or of an incident's
//! load. The report has such a threshold among its facts.

use kperf_report::{BenchmarkThreshold, CriterionStatus, Finding, Report, Threshold};

use crate::{
    RunResult, ThresholdStatus, benchmark_threshold, comparison::threshold_title, is_benchmark,
    missing_value,
};

/// A plugin can report a failed threshold without a name.
const UNNAMED: &str = "benchmark threshold";

#[derive(Clone, Debug)]
pub struct ThresholdRow<'a> {
    /// The expression, or the name that the benchmark gave. JUnit case names contain it.
    pub name: String,
    pub title: String,
    pub status: ThresholdStatus,
    pub reason: &'a str,
    /// `None` if a benchmark evaluated the threshold.
    pub threshold: Option<&'a Threshold>,
    /// `None` if the host evaluated the threshold.
    pub benchmark_threshold: Option<&'a BenchmarkThreshold>,
}

impl<'a> ThresholdRow<'a> {
    pub fn from_report(report: &'a Report) -> Vec<Self> {
        let evaluated = report.thresholds.iter().map(|threshold| Self {
            name: threshold.expression.clone(),
            title: threshold_title(threshold, report),
            status: ThresholdStatus::of(threshold),
            reason: &threshold.reason,
            threshold: Some(threshold),
            benchmark_threshold: None,
        });
        let result = RunResult::of(report);
        let mut own: Vec<Self> = (report.facts.benchmark_thresholds.iter())
            .filter_map(|threshold| Self::from_benchmark(threshold, result))
            .collect();
        // JUnit numbers cases with the same name, and a failed threshold must get the name without a number.
        own.sort_by_key(|row| row.status);
        evaluated.chain(own).collect()
    }

    /// Returns `None` for a threshold that has not passed in a successful run, because the benchmark does not enforce it.
    fn from_benchmark(threshold: &'a BenchmarkThreshold, result: RunResult) -> Option<Self> {
        let status = match threshold.status() {
            CriterionStatus::Passed => ThresholdStatus::Passed,
            _ if result <= RunResult::Pass => return None,
            // A benchmark may know only that a threshold has not passed.
            CriterionStatus::Failed if result != RunResult::Inconclusive => ThresholdStatus::Failed,
            _ => ThresholdStatus::NotEvaluated,
        };
        let name = threshold.name.as_deref().unwrap_or(UNNAMED);
        Some(Self {
            name: name.to_owned(),
            title: name.to_owned(),
            status,
            reason: &threshold.message,
            threshold: None,
            benchmark_threshold: Some(threshold),
        })
    }

    /// Returns the failed thresholds first, so that an output does not omit them.
    pub fn by_status(report: &'a Report) -> Vec<Self> {
        let mut rows = Self::from_report(report);
        rows.sort_by_key(|row| row.status);
        rows
    }

    /// Returns true if a row shows the finding, which then need not be listed as a warning.
    pub fn covers(finding: &Finding, report: &Report) -> bool {
        benchmark_threshold::from_finding(finding).is_some_and(|threshold| {
            threshold.status() == CriterionStatus::Passed
                || is_benchmark(report) && RunResult::of(report) > RunResult::Pass
        })
    }

    /// Formats the measured value. `format` receives the value, the limit and the unit.
    pub fn value(&self, format: impl Fn(f64, f64, &str) -> String) -> String {
        let Some(threshold) = self.threshold else {
            return String::new();
        };
        match threshold.measured {
            Some(value) => format(value, threshold.limit, &threshold.unit),
            None => missing_value(threshold).to_owned(),
        }
    }
}
