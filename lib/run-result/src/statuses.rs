//! Reads the outcomes of the requests of a series. Only requests with expected statuses are counted by status.

use kperf_report::Series;

const COUNTER_PREFIX: &str = "status_";

/// Returns each expected status that occurred with its count, in ascending order of the status.
pub fn expected_statuses(series: &Series) -> impl Iterator<Item = (u16, u64)> + '_ {
    series.counters.iter().filter_map(|(name, count)| {
        let status = name.strip_prefix(COUNTER_PREFIX)?.parse().ok()?;
        (*count > 0).then_some((status, *count))
    })
}

/// Describes the successes, such as `1,800 x HTTP 201, 200 x HTTP 403`. Empty if no request has expected statuses.
pub fn describe_successes(series: &Series, format_count: impl Fn(u64) -> String) -> String {
    let mut parts = Vec::new();
    let mut others = series.succeeded;
    for (status, count) in expected_statuses(series) {
        parts.push(format!("{} x HTTP {status}", format_count(count)));
        others = others.saturating_sub(count);
    }
    if !parts.is_empty() && others > 0 {
        let noun = if others == 1 { "success" } else { "successes" };
        parts.push(format!("{} other {noun}", format_count(others)));
    }
    parts.join(", ")
}

/// Returns the number of bulk operations that count as `failed` but not as `sent`, such as those with an invalid manifest.
pub fn failed_before_sending(series: &Series) -> u64 {
    let finished = series.succeeded.saturating_add(series.failed);
    finished.saturating_sub(series.sent).min(series.failed)
}
