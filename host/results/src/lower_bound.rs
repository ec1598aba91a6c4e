//! Detects the metrics whose value is only a bound.

use kperf_report::{Metric, Report};
use run_result::names::metric::COMPONENT_RESTARTS;

use crate::{
    descriptor::host_metrics::{Kind, is_kind},
    names::metric,
};

/// Label of a metric for which only a bound is known. Its value is `above` or one of the constants below.
pub const BOUND_LABEL: &str = "bound";
/// Marks the peak of a gauge that was not sampled throughout the run.
pub const AT_LEAST: &str = "at-least";
pub const AT_MOST: &str = "at-most";
/// Marks a value of an incomplete or shifted period. The true value may be higher or lower.
pub const PARTIAL: &str = "partial";

/// A metric that exists only while a step is evaluated: the fraction of its load that preceded the end of the first
/// scrape of the API servers.
pub const LOAD_BEFORE_SCRAPE: &str = "kperf-host.io/load-before-scrape";
/// Likewise, the part of that fraction which the servers' request counters lack.
pub const UNCOUNTED_LOAD: &str = "kperf-host.io/uncounted-load";

/// Includes partial values, whose true value may be higher too.
pub(crate) fn is_lower_bound(metric: &Metric) -> bool {
    matches!(metric.label(BOUND_LABEL), Some(AT_LEAST | PARTIAL))
}

/// True if a restart explains the bound of a metric. It does not explain the bound of the number of restarts.
pub(crate) fn has_restarted(metric: &Metric, report: &Report) -> bool {
    let (restarts, keys) = match metric.label("component") {
        Some(_) => (COMPONENT_RESTARTS, ["component", "part"]),
        None => (metric::SERVER_RESTARTED, ["instance", "part"]),
    };
    metric.name != restarts
        && run_result::named(report, restarts).any(|count| {
            count.value > 0.0 && keys.iter().all(|key| count.label(key) == metric.label(key))
        })
}

/// True if a part of the load went to an API server that was not scraped.
pub(crate) fn has_unscraped_server(report: &Report) -> bool {
    run_result::named(report, metric::SERVER_UNSCRAPED_SHARE).any(|share| share.value > 0.0)
}

/// True if the metric covers an API server that has restarted, and has thereby lost everything since its last scrape.
pub(crate) fn lacks_time_before_restart(metric: &Metric, report: &Report) -> bool {
    let is_covered = |restart: &Metric| {
        let instance = metric.label("instance");
        restart.value > 0.0
            && restart.label("part") == metric.label("part")
            && (instance.is_none() || instance == restart.label("instance"))
    };
    metric.name.starts_with("server_")
        && !is_kind(Kind::Instant, &metric.name)
        && run_result::named(report, metric::SERVER_RESTARTED).any(is_covered)
}
