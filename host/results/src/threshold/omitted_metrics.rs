//! Bounds the metrics that a benchmark omits for a load, so that a threshold cannot pass on the other loads.
//!
//! Only thresholds use these bounds. Tables, comparisons and exporters treat an omitted metric as missing.

use kperf_report::{Metric, Phase, Report};
use run_result::{named, workflow::Workflow};

use super::{Measurement, ThresholdSpec};
use crate::{
    estimate::{Estimate, Uncertainty},
    lower_bound::BOUND_LABEL,
    names::metric::SEND_LAG_MEAN,
};

impl ThresholdSpec {
    /// Returns a lower bound for each selected load or period that lacks the threshold's metric.
    pub(super) fn omitted_measurements(&self, report: &Report) -> Vec<Measurement> {
        let descriptor = self.descriptor(report);
        let Some(sibling) = &descriptor.expected_with else {
            return Vec::new();
        };
        let mut selector = self.selector().clone();
        selector.labels.retain(|(key, _)| key != "quantile");
        let is_reported = |sibling: &Metric| {
            let mut metrics = report.metrics.iter();
            metrics.any(|metric| {
                let mut labels = sibling.labels.iter().filter(|(key, _)| *key != BOUND_LABEL);
                self.is_on(&metric.name)
                    && labels.all(|(key, value)| metric.labels.get(key) == Some(value))
            })
        };
        named(report, sibling)
            .filter(|sibling| selector.has_labels(&sibling.labels) && !is_reported(sibling))
            .map(|sibling| {
                let (lower, reason) = if let Some(window) = descriptor.recovery_window {
                    let lower = min_recovery_seconds(sibling, window, report).unwrap_or(0.0);
                    (lower, Uncertainty::RecoveryNotObserved)
                } else {
                    (0.0, Uncertainty::TooFewResponses)
                };
                Measurement {
                    estimate: Estimate::exact(lower).widen(lower, f64::INFINITY, reason),
                    component: sibling.label("load").map(|load| format!("load `{load}`")),
                    ..Measurement::new(lower, descriptor.unit.as_deref().unwrap_or_default())
                }
            })
            .collect()
    }
}

/// Returns `None` if the load may have recovered unnoticed: it was not degraded, is a workflow, has too few requests, or was
/// slowed by the load generator.
fn min_recovery_seconds(degraded: &Metric, window_seconds: f64, report: &Report) -> Option<f64> {
    let load = degraded.label("load")?;
    let phase = |period: &str| {
        let name = format!("{load} {period}");
        report.phases.iter().find(|phase| phase.name == name)
    };
    let (before, after) = (phase("before")?, phase("after")?);
    let is_sparse = before.overall.sent < before.length_ns / 1_000_000_000;
    let is_workflow = !Workflow::from_metrics(&after.metrics).is_empty();
    // A recovery that started within the last window has not shown yet.
    let seconds = after.length_ns as f64 / 1e9 - window_seconds;
    let is_observable = !is_sparse && !is_workflow && !is_slowed_by_send_lag(before, after);
    (degraded.value > 0.0 && is_observable).then_some(seconds.max(0.0))
}

/// Returns true if no more requests failed, and the send lag explains at least half of the added latency.
fn is_slowed_by_send_lag(before: &Phase, after: &Phase) -> bool {
    let lag = |phase: &Phase| phase.metric(SEND_LAG_MEAN).unwrap_or(0.0);
    let added = (after.overall.response_time.mean_ns - before.overall.response_time.mean_ns) / 1e9;
    after.overall.failed <= before.overall.failed
        && added > 0.0
        && lag(after) - lag(before) >= added / 2.0
}
