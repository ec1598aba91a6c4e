//! Classifies the responses of a series by whether the client and the API server measure their duration.
//!
//! The server's request metrics cover only the requests that reach a handler, after authentication, authorisation and API
//! Priority and Fairness. The client measures successes, whatever their status, timeouts, connection errors, and the failures
//! that reached a handler.

use kperf_engine::phase_result::{counter, reaches_handler};
use kperf_report::Series;
use run_result::expected_statuses;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResponseCounts {
    /// The requests whose duration the client measured. A latency breakdown is the mean over these requests.
    pub timed: u64,
    /// The timed requests with the expected status 401 or 429, which never reach a handler.
    pub rejected: u64,
    /// The timed requests with the expected status 403. They reached a handler if admission denied them, but not if the
    /// authoriser did.
    pub forbidden: u64,
    /// The responses that the server's metrics must contain. A 5xx may come from a proxy.
    pub served: u64,
}

impl ResponseCounts {
    pub fn from_series(series: &Series) -> Self {
        let failures = || {
            series.errors.iter().filter_map(|(key, count)| {
                let status: u16 = key.strip_prefix("http/")?.parse().ok()?;
                Some((status, *count))
            })
        };
        let is_served = |status| reaches_handler(status) && status < 500;
        let slow_failures = series.counter(counter::SLOW_FAILURES);
        // Bulks do not measure the time of failed requests.
        let has_failure_times = series.counter(counter::FAILED_SERVICE_US) > 0 || slow_failures > 0;
        let timed_failures = sum(failures(), |status| {
            has_failure_times && reaches_handler(status)
        });
        let timed_failures = timed_failures
            .saturating_add(series.counter(counter::CONNECTION_ERRORS))
            .saturating_sub(slow_failures);
        let unserved = sum(expected_statuses(series), |status| !is_served(status));
        Self {
            timed: series.response_time.count.saturating_add(timed_failures),
            rejected: sum(expected_statuses(series), |status| {
                matches!(status, 401 | 429)
            }),
            forbidden: sum(expected_statuses(series), |status| status == 403),
            served: sum(failures(), is_served)
                .saturating_add(series.succeeded.saturating_sub(unserved)),
        }
    }
}

fn sum(counts: impl Iterator<Item = (u16, u64)>, is_match: impl Fn(u16) -> bool) -> u64 {
    let matching = counts.filter(|(status, _)| is_match(*status));
    matching
        .map(|(_, count)| count)
        .fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use kperf_report::{Histogram, counts};

    use super::*;

    #[test]
    fn classifies_expected_statuses_and_failures() {
        let series = Series {
            succeeded: 31,
            errors: counts([
                ("http/200", 100),
                ("http/404", 200),
                ("http/403", 400),
                ("http/502", 800),
                ("connection/EOF", 1600),
            ]),
            counters: counts([
                ("status_201", 1),
                ("status_401", 2),
                ("status_403", 4),
                ("status_409", 8),
                ("status_429", 16),
                (counter::FAILED_SERVICE_US, 1),
                (counter::CONNECTION_ERRORS, 1600),
            ]),
            response_time: Histogram {
                count: 31,
                ..Histogram::default()
            },
            ..Series::default()
        };
        let expected = ResponseCounts {
            timed: 31 + 100 + 200 + 800 + 1600,
            rejected: 2 + 16,
            forbidden: 4,
            served: 1 + 8 + 100 + 200,
        };
        assert_eq!(ResponseCounts::from_series(&series), expected);
    }
}
