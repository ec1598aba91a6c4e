//! Identifies the metrics that a comparison shows, but does not gate.

use kperf_report::{Distribution, Phase, Report};

use super::{Collector, Role};
use crate::{
    compare::Measure,
    descriptor::{Descriptors, MetricRole, has_disruption, with_role},
    names::metric,
    threshold::is_load_distribution,
};

impl Collector {
    /// Applies to the observations from the index `first`.
    pub(super) fn mark_explanatory(&mut self, first: usize, includes: impl Fn(Measure) -> bool) {
        for observation in self.observations.iter_mut().skip(first) {
            if includes(observation.measure) {
                observation.role = Role::Explanatory;
                (observation.is_primary, observation.is_expected) = (false, false);
            }
        }
    }
}

/// A server that protects the measured loads of an incident makes the disruptions slower.
pub(super) fn is_disruption(phase: &Phase, report: &Report) -> bool {
    let impacts = Vec::from_iter(with_role(report, MetricRole::PhaseImpact));
    let is_measured = impacts
        .iter()
        .any(|impact| impact.label("phase") == Some(&phase.name));
    !impacts.is_empty() && !is_measured && has_disruption(report)
}

/// A part of another latency rises if the remaining part falls.
pub(super) fn is_partial_latency(
    distribution: &Distribution,
    descriptors: &Descriptors,
    report: &Report,
) -> bool {
    let whole = descriptors.whole_of(&distribution.name);
    whole.is_some_and(|whole| report.distributions.iter().any(|other| other.name == whole))
}

/// These distributions repeat the requests of other rows, and exist only if a threshold or a column needs them.
pub(super) fn is_threshold_copy(distribution: &Distribution) -> bool {
    distribution.name == metric::API_CALL_LATENCY || is_load_distribution(distribution)
}
