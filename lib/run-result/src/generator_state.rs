//! Reads the state of the load generator. The report's `verdict` has one value for all causes of invalid measurements.

use kperf_report::{Check, ConditionKind, EndState, LoadGeneratorStatus, Phase, Report};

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
        let has_failed_plugin =
            report.phases.iter().any(has_failed) && report.facts.has(ConditionKind::PluginFailed);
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
        let facts = &report.facts;
        let mut degrading = facts.checks_with(LoadGeneratorStatus::Degraded);
        if facts.has_self_check(Check::Dropped, LoadGeneratorStatus::Saturated) {
            Self::ServerBehind
        } else if degrading.next().is_some() {
            Self::Degraded
        } else {
            Self::Ok
        }
    }
}
