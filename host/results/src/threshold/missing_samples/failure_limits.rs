//! Finds the error thresholds that limit the failures of a latency's requests or iterations.

use kperf_report::{Report, Series};
use run_result::{
    rates::measured,
    workflow::{self, Workflow},
};

use super::Failures;
use crate::threshold::ThresholdSpec;

impl ThresholdSpec {
    /// Decides whether one of the run's thresholds limits the failures of this threshold's requests or iterations.
    pub(in crate::threshold) fn failures_among(&self, specs: &[Self], report: &Report) -> Failures {
        let limits: Vec<&Self> = specs
            .iter()
            .filter(|spec| {
                spec.limits_failures() && (spec.load.is_none() || spec.load == self.load)
            })
            .collect();
        let (limited, unlimited): (Vec<Workflow>, Vec<Workflow>) =
            Workflow::from_metrics(&report.metrics)
                .into_iter()
                .partition(|workflow| limits.iter().any(|limit| limit.counts_unfinished(workflow)));
        let is_series_limited = |series: &Series| {
            let is_step_of =
                |workflow: &Workflow| series.name.starts_with(&format!("{}/", workflow.name));
            limited.iter().any(is_step_of)
                || limits
                    .iter()
                    .any(|limit| limit.is_on_errors() && limit.includes(series))
        };
        let failures = self.descriptor(report).failures;
        let is_limited = if self.is_on_workflows() {
            limits.iter().any(|limit| limit.is_on_workflow_failures())
                && !unlimited
                    .iter()
                    .any(|workflow| workflow.failed() > 0 && self.counts_unfinished(workflow))
        } else {
            let spans_series = self.needs_api_calls() || failures.is_some();
            let is_relevant =
                |series: &&Series| series.failed > 0 && (spans_series || self.includes(series));
            !limits.is_empty()
                && measured::series(report)
                    .filter(is_relevant)
                    .all(is_series_limited)
        };
        let has_limit = |name: String| {
            specs
                .iter()
                .any(|spec| self.has_failures_limited_by(spec, &name))
        };
        if is_limited || failures.is_some_and(has_limit) {
            Failures::EvaluatedElsewhere
        } else {
            Failures::CountAsSlow
        }
    }

    /// True for an upper limit on the failures of every cause.
    fn limits_failures(&self) -> bool {
        (self.is_on_errors() || self.is_on_workflow_failures())
            && self.has_maximum()
            && self
                .required_labels()
                .all(|key| key != workflow::REASON_LABEL)
    }

    pub(in crate::threshold) fn includes(&self, series: &Series) -> bool {
        let mut selector = self.selector().clone();
        selector.name.take_if(|_| self.metric_name().is_some());
        selector.matches_series(&series.name, &series.labels)
    }
}
