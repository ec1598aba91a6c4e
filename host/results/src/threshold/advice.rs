//! Removes the advice to set a threshold from the findings of a run that already has the threshold.

use kperf_report::{Finding, Report};
use run_result::workflow;

use crate::{report_builder::error_ratio_finding, threshold::ThresholdSpec, workflow_results};

/// The findings are built before the report has thresholds, so this builds them again without the advice.
pub(crate) fn remove_redundant(report: &mut Report) {
    let thresholds = report.thresholds.iter();
    let specs: Vec<ThresholdSpec> = thresholds
        .filter_map(|threshold| ThresholdSpec::parse_for_load(&threshold.expression).ok())
        .collect();
    let (on_workflows, on_requests): (Vec<_>, Vec<_>) =
        specs.iter().partition(|spec| spec.is_on_workflows());
    let limits_errors = on_requests
        .iter()
        .any(|spec| spec.is_on_errors() || spec.is_error_ratio());
    let limits_failed_iterations = on_workflows
        .iter()
        .any(|spec| spec.is_error_ratio() || spec.is_on(workflow::FAILED));
    let phases = Vec::from_iter(&report.phases);
    let is_load = phases.iter().all(|phase| !phase.is_bulk());
    let build = |suggests_threshold| {
        let mut findings: Vec<Finding> = Vec::new();
        if limits_errors {
            findings.extend(error_ratio_finding(
                &report.overall,
                is_load,
                suggests_threshold,
            ));
        }
        if limits_failed_iterations {
            findings.extend(workflow_results::failure_findings(
                &phases,
                suggests_threshold,
            ));
        }
        findings
    };
    for (original, replacement) in build(true).into_iter().zip(build(false)) {
        let mut findings = report.findings.iter_mut();
        if let Some(finding) = findings.find(|finding| finding.message == original.message) {
            *finding = replacement;
        }
    }
}
