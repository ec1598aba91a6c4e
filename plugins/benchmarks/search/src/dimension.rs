//! The quantities that a search can increase.

use kperf_formats::report_names::MetricName;

use crate::names::metric;

/// The quantity that a search increases, with its names for messages and metrics.
#[derive(Clone, Copy)]
pub(crate) struct Dimension {
    /// The unit that follows a value in messages, such as `req/s`.
    pub(crate) display_unit: &'static str,
    /// The suffix that follows a value in the name of a step. If empty, `display_unit` is used.
    pub(crate) step_suffix: &'static str,
    /// The names of the metrics for the highest passing value and the lowest failing value. `unit` is their unit.
    pub(crate) metric_names: [&'static MetricName<'static>; 2],
    pub(crate) unit: &'static str,
    /// The explanation for a search that ends although all thresholds pass.
    pub(crate) upper_bound_hint: &'static str,
}

pub(crate) const REQUESTS: Dimension = Dimension {
    display_unit: "req/s",
    step_suffix: "/s",
    metric_names: [metric::HIGHEST_RATE, metric::LOWEST_RATE_MISSED],
    unit: "requests-per-second",
    upper_bound_hint: RAISE_TO_HINT,
};
pub(crate) const ITERATIONS: Dimension = Dimension {
    display_unit: "iterations/s",
    unit: "iterations-per-second",
    ..REQUESTS
};
pub(crate) const PODS: Dimension = Dimension {
    display_unit: "pods/s",
    unit: "objects-per-second",
    ..REQUESTS
};
pub(crate) const OBJECTS: Dimension = Dimension {
    display_unit: "objects/s",
    ..PODS
};

/// Explanations for a search that ends although all thresholds pass.
pub(crate) const RAISE_TO_HINT: &str = "which is the upper bound of the search; raise --to";
pub(crate) const NO_CAPACITY_HINT: &str =
    "and the cluster has no capacity for a step with more pods; add nodes, or use shorter steps";
