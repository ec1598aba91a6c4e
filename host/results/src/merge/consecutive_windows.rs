//! Evaluates windows on each run, because the intervals of consecutive runs cannot be merged.

use kperf_report::{Report, Threshold};

use crate::threshold::{self, ThresholdSpec};

/// Replaces the thresholds of the report with the worst windows of `specs`.
pub(super) fn evaluate(runner: &str, report: &mut Report, specs: &[ThresholdSpec]) {
    let windowed = specs
        .iter()
        .filter(|spec| spec.options().window.is_some() && applies_to(spec, report));
    let results: Vec<Threshold> = Vec::from_iter(windowed)
        .into_iter()
        .map(|spec| {
            let mut result = threshold::evaluate_stored_intervals(report, spec);
            if !result.passed && result.measured.is_some() && result.cause.is_none() {
                result.reason = format!("{} (in {runner})", result.reason)
                    .trim_start()
                    .to_owned();
            }
            result
        })
        .collect();
    report.thresholds = results;
}

/// Only some of the runs of a mixed merge have the selected load or series.
fn applies_to(spec: &ThresholdSpec, report: &Report) -> bool {
    let has_load = |name| report.phases.iter().any(|phase| phase.name == name);
    let has_series = |name| report.series.iter().any(|series| series.name == name);
    spec.load().is_none_or(has_load) && spec.selected_name().is_none_or(has_series)
}
