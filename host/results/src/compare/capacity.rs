//! The result of a search. Unlike its steps, every search has it.

use kperf_report::Report;
use run_result::{RunResult, experiment::Bound};

use super::Measure;
use crate::{
    descriptor::Descriptors,
    estimate::{Estimate, Uncertainty},
};

/// The names of the highest passing and the lowest failing step of a search.
pub(crate) struct CapacityMetrics {
    pub(crate) passed: String,
    failed: String,
    pub(crate) measure: Measure,
}

impl CapacityMetrics {
    /// Returns `None` unless the report has one of the two metrics.
    pub(crate) fn from_report(report: &Report) -> Option<Self> {
        let descriptors = Descriptors::from_report(report);
        descriptors.named().find_map(|(name, descriptor)| {
            let failed = descriptor.lowest_failing.as_ref()?;
            report.metric(name).or(report.metric(failed))?;
            Some(Self {
                passed: name.to_owned(),
                failed: failed.clone(),
                measure: descriptor.measure()?,
            })
        })
    }
}

/// The highest passing step of a search, with the lowest failing step as its upper bound.
pub(crate) struct Capacity<'a> {
    pub(crate) estimate: Estimate,
    pub(crate) unit: &'a str,
    pub(crate) measure: Measure,
    /// Set if the search found only one end of the range.
    pub(crate) bound: Option<Bound>,
}

impl<'a> Capacity<'a> {
    pub(crate) fn from_report(report: &'a Report) -> Option<Self> {
        let names = CapacityMetrics::from_report(report)?;
        let find = |name: String| report.metrics.iter().find(|metric| metric.name == name);
        let [passed, failed] = [names.passed, names.failed].map(find);
        let step = passed.or(failed)?;
        let (bound, lower, upper) = match (passed, failed) {
            (Some(passed), Some(failed)) if RunResult::of(report) == RunResult::Pass => {
                (None, passed.value, failed.value)
            }
            (Some(_), _) => (Some(Bound::AtLeast), step.value, f64::INFINITY),
            (None, _) => (Some(Bound::AtMost), 0.0, step.value),
        };
        Some(Self {
            estimate: Estimate::exact(step.value).widen(lower, upper, Uncertainty::SearchPrecision),
            unit: &step.unit,
            measure: names.measure,
            bound,
        })
    }
}
