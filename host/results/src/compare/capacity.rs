//! The result of a search. Unlike its steps, every search has it.

use kperf_report::Report;
use run_result::{RunResult, experiment::Bound, named, names::metric};

use crate::estimate::{Estimate, Uncertainty};

/// The highest passing and the lowest failing step of a search.
pub(crate) const CAPACITIES: [[&str; 2]; 2] = [
    [
        metric::HIGHEST_RATE.as_str(),
        metric::LOWEST_RATE_MISSED.as_str(),
    ],
    [
        metric::HIGHEST_COUNT.as_str(),
        metric::LOWEST_COUNT_MISSED.as_str(),
    ],
];

/// The highest passing step of a search, with the lowest failing step as its upper bound.
pub(crate) struct Capacity<'a> {
    pub(crate) estimate: Estimate,
    pub(crate) unit: &'a str,
    /// Set if the search found only one end of the range.
    pub(crate) bound: Option<Bound>,
}

impl<'a> Capacity<'a> {
    /// `names` is one of [`CAPACITIES`].
    pub(crate) fn from_report(report: &'a Report, names: [&'a str; 2]) -> Option<Self> {
        let [passed, failed] = names.map(|name| named(report, name).next());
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
            bound,
        })
    }
}
