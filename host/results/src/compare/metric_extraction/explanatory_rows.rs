//! Identifies the metrics that a comparison shows, but does not gate.

use kperf_report::{Distribution, Phase, Report};
use run_result::{
    named,
    names::metric::{INCIDENT_BEGIN, SEARCH_STEP},
};

use super::{Collector, Role};
use crate::{compare::Measure, names::metric, threshold::is_load_distribution};

impl Collector {
    /// Applies to the observations from the index `first`.
    pub(super) fn mark_explanatory(&mut self, first: usize, includes: impl Fn(Measure) -> bool) {
        for observation in self.0.iter_mut().skip(first) {
            if includes(observation.measure) {
                observation.role = Role::Explanatory;
                (observation.is_primary, observation.is_expected) = (false, false);
            }
        }
    }
}

pub(super) fn is_search(report: &Report) -> bool {
    report.metric(SEARCH_STEP).is_some()
}

pub(super) fn is_incident(report: &Report) -> bool {
    report.metric(INCIDENT_BEGIN).is_some()
}

/// A server that protects the measured loads of an incident makes the disruptions slower.
pub(super) fn is_disruption(phase: &Phase, report: &Report) -> bool {
    let impacts = Vec::from_iter(named(report, metric::IMPACT_ERROR_RATIO));
    let is_measured = impacts
        .iter()
        .any(|impact| impact.label("phase") == Some(&phase.name));
    is_incident(report) && !impacts.is_empty() && !is_measured
}

/// Latencies of objects are named `ORIGIN_to_STATE`. The earliest origin of a tracker is `sent`, so the latency from any
/// other origin is a part of the latency from `sent`. It rises if the other part falls.
pub(super) fn is_partial_latency(distribution: &Distribution, report: &Report) -> bool {
    let Some((_, state)) = distribution.name.split_once("_to_") else {
        return false;
    };
    let whole = format!("sent_to_{state}");
    distribution.name != whole && report.distributions.iter().any(|other| other.name == whole)
}

/// These distributions repeat the requests of other rows, and exist only if a threshold or a column needs them.
pub(super) fn is_threshold_copy(distribution: &Distribution) -> bool {
    distribution.name == metric::API_CALL_LATENCY || is_load_distribution(distribution)
}
