//! Reads the state of the load generator. The report's `verdict` has one value for all causes of invalid measurements.

use kperf_report::{EndState, Finding, LoadGeneratorStatus, Phase, Report, Severity};

use crate::names::code;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GeneratorState {
    Ok,
    Degraded,
    /// The server was too slow for requests to be sent, so latency is underestimated.
    ServerBehind,
    Saturated,
    /// A load ended with an error of its generator plugin.
    Failed,
}

impl GeneratorState {
    /// Returns `None` if the verdict is unknown.
    pub fn of(report: &Report) -> Option<Self> {
        let has_failed = |phase: &Phase| phase.end_state() == Some(EndState::Failed);
        let is_from_plugin = |finding: &Finding| finding.code.starts_with("plugin/");
        let has_failed_plugin =
            report.phases.iter().any(has_failed) && report.findings.iter().any(is_from_plugin);
        Some(match report.load_generator_status()? {
            LoadGeneratorStatus::Ok => Self::Ok,
            LoadGeneratorStatus::Degraded => Self::Degraded,
            _ if has_failed_plugin => Self::Failed,
            _ if report.is_server_behind() => Self::despite_failed_requests(report),
            _ => Self::Saturated,
        })
    }

    /// The verdict also marks a load without a successful request, although its generator may have been healthy.
    fn despite_failed_requests(report: &Report) -> Self {
        let mut findings = report.findings.iter();
        let is_drop =
            |finding: &Finding| finding.is_error() && finding.code == code::SELF_CHECK_DROPPED;
        let is_warning = |finding: &Finding| {
            finding.code.starts_with("self-check/") && finding.severity() == Some(Severity::Warning)
        };
        if findings.clone().any(is_drop) {
            Self::ServerBehind
        } else if findings.any(is_warning) {
            Self::Degraded
        } else {
            Self::Ok
        }
    }
}
