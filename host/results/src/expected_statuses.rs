//! Counts the responses that succeeded because a request's `expect` lists their status.

use kperf_engine::phase_result::counter;
use kperf_report::Series;

/// The number of successes with a matching status. `None` if the series does not count its successes by status.
pub(crate) fn count(series: &Series, matches: impl Fn(u16) -> bool) -> Option<u64> {
    let counters = series.counters.iter();
    counters
        .filter_map(|(name, count)| Some((counter::parse_status(name)?, *count)))
        .map(|(status, count)| if matches(status) { count } else { 0 })
        .reduce(u64::saturating_add)
}
