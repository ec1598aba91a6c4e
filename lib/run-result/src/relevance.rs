//! Selects the findings that bear on the result of a run. The summary, HTML and Markdown list only these findings.
//! The JSON report and a verbose summary have all findings, and JUnit has all warnings.
//!
//! A finding does not bear on the result if it describes an influence that has decided nothing, or a consequence of a
//! cause that the output names.

use kperf_formats::{finding_subjects::DETAIL, report_names::FindingCode};
use kperf_report::{Finding, Report, Severity, ThresholdCause};

use crate::{
    RunResult, component, has_finding, is_comparison, is_server_metric, names::code,
    per_object::PerObject,
};

pub struct Relevance<'a> {
    report: &'a Report,
    send_lag_warning: Option<&'a Finding>,
}

impl<'a> Relevance<'a> {
    pub fn of(report: &'a Report) -> Self {
        Self {
            report,
            send_lag_warning: send_lag_warning(report),
        }
    }

    /// `finding` must be a reference into the report.
    pub fn bears_on_result(&self, finding: &Finding) -> bool {
        let report = self.report;
        if finding.subject.as_deref() == Some(DETAIL) {
            // The thresholds of a comparison are not those of its runs.
            return finding.is_error()
                || !is_comparison(report) && has_threshold_without_value(report);
        }
        let is_note = finding.severity() == Some(Severity::Info);
        match &FindingCode(&finding.code) {
            // In a table or a comparison, the finding describes other runs.
            code::SELF_CHECK_SEND_LAG if report.phases.is_empty() => true,
            code::SELF_CHECK_SEND_LAG => self
                .send_lag_warning
                .is_some_and(|warning| std::ptr::eq(warning, finding)),
            code::THRESHOLD_INCONCLUSIVE
            | code::THRESHOLD_WINDOW
            | code::OBSERVE_TOO_SHORT
            | code::SELF_CHECK_INTERRUPTED => !is_cut_short(report),
            code::SELF_CHECK_CLIENTS_BUSY if is_note => {
                !has_finding(report, code::SELF_CHECK_DROPPED)
            }
            code::SERVER_METRICS_FORBIDDEN if is_note => has_server_threshold(report),
            code::SERVER_WINDOW_BEGINS_EARLY if is_note => {
                // A controller's costs have a period of their own, and the other components are only their context.
                let costs = PerObject::from_report(report);
                let has_costs = report.metrics.iter().any(|metric| costs.covers(metric));
                has_server_threshold(report)
                    || has_component_threshold(report)
                    || !has_costs && report.metrics.iter().any(component::covers)
            }
            _ => true,
        }
    }
}

/// Returns the findings that bear on the result, in the order of the report.
pub fn relevant_findings(report: &Report) -> impl Iterator<Item = &Finding> {
    let relevance = Relevance::of(report);
    let findings = report.findings.iter();
    findings.filter(move |finding| relevance.bears_on_result(finding))
}

/// Returns one finding about send lag, if the lag has saturated the load generator or has left a threshold undecided.
pub(crate) fn send_lag_warning(report: &Report) -> Option<&Finding> {
    let findings = report.findings.iter();
    let mut findings = findings.filter(|finding| finding.code == code::SELF_CHECK_SEND_LAG);
    let saturation = findings.clone().find(|finding| finding.is_error());
    // The report does not record why a threshold of a search step or of an incident's load is undecided.
    let has_undecided_threshold = has_finding(report, code::BENCHMARK_THRESHOLD_INCONCLUSIVE)
        || report
            .thresholds
            .iter()
            .any(|threshold| threshold.cause() == Some(ThresholdCause::GeneratorSaturated));
    saturation.or(findings.next().filter(|_| has_undecided_threshold))
}

/// Returns whether an error, a signal or a failed threshold has ended the run early, which explains any missing data.
fn is_cut_short(report: &Report) -> bool {
    !report.is_completed() && RunResult::of(report) >= RunResult::Fail
}

fn has_threshold_without_value(report: &Report) -> bool {
    let mut thresholds = report.thresholds.iter();
    thresholds.any(|threshold| threshold.measured.is_none())
}

fn has_server_threshold(report: &Report) -> bool {
    let mut thresholds = report.thresholds.iter();
    thresholds.any(|threshold| is_server_metric(&threshold.expression))
}

fn has_component_threshold(report: &Report) -> bool {
    let mut thresholds = report.thresholds.iter();
    thresholds.any(|threshold| threshold.expression.starts_with("component"))
}
