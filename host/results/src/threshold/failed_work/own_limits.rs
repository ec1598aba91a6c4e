//! Determines which failures the user's own thresholds count.

use kperf_engine::phase_result::counter;
use kperf_report::{Phase, Series, labels};
use run_result::workflow::{NAME_LABEL, REASON_LABEL, Workflow};

use crate::{
    names::metric,
    threshold::{Statistic, ThresholdSpec, load_metric_names::status_of},
};

/// The user's thresholds that apply to one phase. A failed step and the iteration that it ends are one failure, so a
/// threshold on either counts both.
pub(super) struct OwnLimits<'a> {
    specs: Vec<&'a ThresholdSpec>,
    phase: &'a Phase,
    workflows: Vec<Workflow>,
}

impl<'a> OwnLimits<'a> {
    pub(super) fn for_phase(specs: &'a [ThresholdSpec], phase: &'a Phase) -> Self {
        let applies = |spec: &&ThresholdSpec| {
            spec.counts_failures() && spec.load().is_none_or(|load| load == phase.name)
        };
        Self {
            specs: specs.iter().filter(applies).collect(),
            phase,
            workflows: Workflow::from_metrics(&phase.metrics),
        }
    }

    /// Returns true if a threshold counts the requests of the series that failed with this error class.
    pub(super) fn covers_requests(&self, series: &Series, class: &str) -> bool {
        self.covers_class(series, class)
            || self.workflows.iter().any(|workflow| {
                let reasons = step_reasons(&workflow.name, series, class);
                (reasons.iter()).any(|reason| self.covers_reason(&workflow.name, reason))
            })
    }

    /// Returns true if a threshold counts the iterations of the workflow that failed for this reason.
    pub(super) fn covers_iterations(&self, workflow: &str, reason: &str) -> bool {
        self.covers_reason(workflow, reason)
            || self.phase.series.iter().any(|series| {
                series.errors.keys().any(|class| {
                    let reasons = step_reasons(workflow, series, class);
                    reasons.iter().any(|own| own == reason) && self.covers_class(series, class)
                })
            })
    }

    pub(super) fn covers_unknown_fields(&self, series: &Series) -> bool {
        (self.specs.iter())
            .any(|spec| spec.is_on(counter::UNKNOWN_FIELD_WRITES) && spec.includes(series))
    }

    fn covers_class(&self, series: &Series, class: &str) -> bool {
        self.specs.iter().any(|spec| {
            let has_status = (spec.status()).is_some_and(|code| class == format!("http/{code}"));
            (spec.is_on_errors() || has_status) && spec.includes(series)
        })
    }

    fn covers_reason(&self, workflow: &str, reason: &str) -> bool {
        let failure = labels([(NAME_LABEL, workflow), (REASON_LABEL, reason)]);
        (self.specs.iter())
            .any(|spec| spec.is_on_workflow_failures() && spec.selector().has_labels(&failure))
    }
}

/// The values of the label `reason` with which an error of this class ends an iteration. Empty unless the series is a step
/// of the workflow.
fn step_reasons(workflow: &str, series: &Series, class: &str) -> Vec<String> {
    let rest = series.name.strip_prefix(workflow);
    let Some(step) = rest.and_then(|rest| rest.strip_prefix('/')) else {
        return Vec::new();
    };
    match class.split_once('/').unwrap_or((class, "")) {
        ("http", status) => vec![format!("{step}: HTTP {status}")],
        (group, _) => vec![format!("{step}: {group}"), format!("{step}: timeout")],
    }
}

impl ThresholdSpec {
    /// Returns true for a threshold that limits failed requests, iterations or writes.
    fn counts_failures(&self) -> bool {
        let is_on_failures = self.is_on_errors()
            || self.status().is_some()
            || self.is_on_workflow_failures()
            || self.is_on(counter::UNKNOWN_FIELD_WRITES);
        is_on_failures && self.has_maximum()
    }

    pub(super) fn counts_missing_events(&self) -> bool {
        self.is_on(metric::WATCH_DELIVERY)
            && self.statistic == Statistic::Missing
            && self.has_maximum()
    }

    /// The HTTP status of a threshold on a counter such as `status_409`.
    fn status(&self) -> Option<u16> {
        status_of(self.metric_name()?)
    }
}
