//! Thresholds on the peaks of gauges, which need samples from during the run.

use kperf_report::{Report, Threshold};

use super::{Statistic, ThresholdSpec};
use crate::{
    component_metrics::component_of,
    lower_bound::{BOUND_LABEL, PARTIAL, describe_bound, is_lower_bound},
    names::metric,
    terminal_summary::format_value,
};

impl ThresholdSpec {
    /// True if the threshold needs scrapes of the API servers during the run.
    pub fn needs_server_samples(&self) -> bool {
        let mut labels = self.selector().labels.iter();
        let includes_peak = labels.all(|(key, value)| key != "when" || value == "max");
        self.is_on(metric::SERVER_MEMORY) && includes_peak || self.is_on_server_intervals()
    }

    /// True if the threshold applies to each interval between two scrapes.
    pub fn is_on_server_intervals(&self) -> bool {
        let name = self.metric_name().unwrap_or_default();
        name.replace('-', "_").starts_with("server_interval_")
    }

    /// Marks a result as not evaluated if it is based on a lower bound, and a higher value would change it.
    pub(super) fn check_lower_bound(&self, result: Threshold, report: &Report) -> Threshold {
        let Some(value) = result
            .measured
            .filter(|_| self.statistic == Statistic::Value)
        else {
            return result;
        };
        let may_change = self.operator.holds(f64::MAX, self.limit) != result.passed;
        let uncertain = report
            .metrics
            .iter()
            .filter(|metric| self.selector().matches_metric(metric))
            .filter(|metric| component_of(metric, &report.metrics).is_none())
            .filter(|metric| may_change || metric.label(BOUND_LABEL) == Some(PARTIAL))
            .find(|metric| is_lower_bound(metric, report));
        let Some(bound) = uncertain.map(describe_bound) else {
            return result;
        };
        let reason = format!("{} is {bound}", format_value(value, &result.unit));
        Threshold {
            measured: None,
            passed: false,
            reason,
            ..result
        }
    }
}
