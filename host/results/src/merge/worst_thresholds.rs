//! Keeps the worst result of each threshold of the merged runs. A lower [`ThresholdStatus`] is worse.

use std::collections::{BTreeSet, HashMap};

use kperf_report::{BenchmarkThreshold, ConditionKind, Finding, Report, Threshold};
use run_result::{ThresholdRow, ThresholdStatus, benchmark_threshold};

use super::accumulator::MAX_ENTRIES;
use crate::{ordered_map::OrderedMap, threshold::ThresholdSpec};

#[derive(Debug, Default)]
pub(super) struct WorstThresholds {
    by_expression: OrderedMap<String, Option<(ThresholdStatus, Threshold)>>,
    /// A benchmark's own thresholds, keyed by name, and by occurrence for thresholds with the same name.
    by_subject: OrderedMap<(String, usize), Option<(ThresholdStatus, BenchmarkThreshold)>>,
    first_expressions: Option<BTreeSet<String>>,
    has_run_without_thresholds: bool,
    differ_between_runs: bool,
    /// True if an input is a merged report whose thresholds were not pooled.
    were_separate: bool,
}

/// The worst result of each threshold.
#[derive(Debug, Default)]
pub(super) struct WorstResults {
    pub(super) thresholds: Vec<Threshold>,
    pub(super) benchmark_thresholds: Vec<BenchmarkThreshold>,
    /// The findings that describe `benchmark_thresholds`.
    pub(super) findings: Vec<Finding>,
}

impl WorstThresholds {
    /// Returns whether each threshold applies only to its own runs. A run without thresholds is gated by those of the others.
    pub(super) fn are_separate(&self, is_mixed: bool) -> bool {
        !self.has_run_without_thresholds
            && (self.were_separate || (is_mixed && self.differ_between_runs))
    }

    pub(super) fn add(&mut self, runner: &str, report: &Report) {
        let expressions = BTreeSet::from_iter(
            report
                .thresholds
                .iter()
                .filter(|threshold| !threshold.implicit)
                .map(|threshold| threshold.expression.clone()),
        );
        self.has_run_without_thresholds |= expressions.is_empty();
        let first = self
            .first_expressions
            .get_or_insert_with(|| expressions.clone());
        self.differ_between_runs |= *first != expressions;
        self.were_separate |= report.facts.has(ConditionKind::SeparateThresholds);
        let mut occurrences: HashMap<String, usize> = HashMap::new();
        for row in ThresholdRow::from_report(report) {
            if let Some(threshold) = row.benchmark_threshold {
                let occurrence = occurrences.entry(row.name.clone()).or_default();
                *occurrence += 1;
                if let Some(worst) = self.by_subject.entry((row.name, *occurrence), MAX_ENTRIES)
                    && worst.as_ref().is_none_or(|(other, _)| row.status < *other)
                {
                    let threshold = BenchmarkThreshold {
                        message: format!("{} (in {runner})", threshold.message),
                        ..threshold.clone()
                    };
                    *worst = Some((row.status, threshold));
                }
            } else if let Some(threshold) = row.threshold
                && let Some(worst) = self.by_expression.entry(row.name, MAX_ENTRIES)
                && worst.as_ref().is_none_or(|(status, other)| {
                    row.status < *status
                        || row.status == *status && has_worse_value(threshold, other)
                })
            {
                *worst = Some((row.status, threshold.clone()));
            }
        }
    }

    pub(super) fn finish(self) -> WorstResults {
        let thresholds = self.by_expression.entries.into_iter();
        let mut results = WorstResults {
            thresholds: thresholds.filter_map(|(_, worst)| Some(worst?.1)).collect(),
            ..WorstResults::default()
        };
        for ((name, _), worst) in self.by_subject.entries {
            let Some((_, threshold)) = worst else {
                continue;
            };
            let finding = benchmark_threshold::to_finding(&threshold);
            results.findings.push(finding.with_subject(name));
            results.benchmark_thresholds.push(threshold);
        }
        results
    }
}

fn has_worse_value(result: &Threshold, other: &Threshold) -> bool {
    let values = result.measured.zip(other.measured);
    let spec = ThresholdSpec::parse(&result.expression);
    spec.is_ok_and(|spec| values.is_some_and(|(value, other)| spec.is_worse(value, other)))
}
