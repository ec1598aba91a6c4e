//! Removes the advice to set a threshold from the findings of a run that does not need it.

use kperf_report::{Finding, Phase, Report};

use super::stored_specs;
use crate::{names::metric, report_builder::error_ratio_finding, workflow_results};

/// The findings are built before the report has thresholds, so they always include the advice.
pub(crate) fn remove_redundant(report: &mut Report) {
    let specs = stored_specs(report);
    // A benchmark has its own criteria, and may provoke errors that a threshold on the whole run would count.
    let is_benchmark = run_result::is_benchmark(report);
    let (on_workflows, on_requests): (Vec<_>, Vec<_>) =
        specs.iter().partition(|spec| spec.is_on_workflows());
    let limits_errors = on_requests
        .iter()
        .any(|spec| spec.is_on_errors() || spec.is_error_ratio());
    let limits_failed_iterations = on_workflows
        .iter()
        .any(|spec| spec.is_error_ratio() || spec.is_on(metric::WORKFLOW_FAILED));
    if limits_errors || is_benchmark {
        let is_load = !report.phases.iter().any(Phase::is_bulk);
        let finding = error_ratio_finding(&report.overall, is_load, false);
        replace(&mut report.findings, finding);
    }
    if limits_failed_iterations || is_benchmark {
        let phases = Vec::from_iter(&report.phases);
        let findings = workflow_results::failure_findings(&phases, false);
        replace(&mut report.findings, findings);
    }
}

/// Replaces the first findings of the same code.
fn replace(findings: &mut [Finding], replacements: impl IntoIterator<Item = Finding>) {
    let mut findings = findings.iter_mut();
    for replacement in replacements {
        if let Some(finding) = findings.find(|finding| finding.code == replacement.code) {
            *finding = replacement;
        }
    }
}
