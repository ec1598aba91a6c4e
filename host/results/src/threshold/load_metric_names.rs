//! The results of a load that thresholds can refer to. A test compares [`LOAD_METRICS`] with the metrics reference.

use kperf_engine::phase_result::counter;

use super::selector::names_match;
use crate::names::metric;

/// Names of all distributions of a load.
pub const LOAD_DISTRIBUTIONS: [&str; 4] = [
    metric::WATCH_DELIVERY.as_str(),
    metric::USER_RESPONSE.as_str(),
    metric::WORKFLOW.as_str(),
    metric::API_CALL_LATENCY.as_str(),
];

/// Names of all metrics and counters of a load, except for the server's own metrics and the counters by status.
pub const LOAD_METRICS: [&str; 56] = [
    metric::ACHIEVED_RATE.as_str(),
    metric::RECEIVED_RATE.as_str(),
    metric::ROUND_TRIP.as_str(),
    metric::REQUEST_THROUGHPUT.as_str(),
    metric::ARRIVAL_PERIOD.as_str(),
    metric::ITERATIONS_STOPPED.as_str(),
    metric::COMPLETION_PERIOD.as_str(),
    metric::CPU.as_str(),
    metric::CPU_PER_REQUEST.as_str(),
    metric::SHARD_CPU.as_str(),
    metric::SHARD_WITHOUT_CORE.as_str(),
    metric::SEND_LAG_P50.as_str(),
    metric::SEND_LAG_P99.as_str(),
    metric::SEND_LAG_MAX.as_str(),
    metric::SEND_LAG_MEAN.as_str(),
    metric::STREAM_WAIT_P50.as_str(),
    metric::STREAM_WAIT_P99.as_str(),
    metric::STREAM_WAIT_MAX.as_str(),
    metric::STREAM_WAIT_MEAN.as_str(),
    metric::LONGEST_GAP.as_str(),
    metric::CONTINUED_GAP.as_str(),
    metric::ADDED_LATENCY.as_str(),
    metric::ADDED_LATENCY_DETAIL.as_str(),
    metric::USER_SENT.as_str(),
    metric::USER_FAILED.as_str(),
    metric::USER_REJECTED.as_str(),
    metric::WORKFLOW_STARTED.as_str(),
    metric::WORKFLOW_SUCCEEDED.as_str(),
    metric::WORKFLOW_FAILED.as_str(),
    metric::WORKFLOW_ERROR_RATIO.as_str(),
    metric::ITERATION_RATE.as_str(),
    metric::GENERATOR_COUNTER.as_str(),
    "succeeded",
    "failed",
    counter::SCHEDULED,
    counter::SENT,
    counter::FOLLOW_UP_STEPS,
    counter::LATE,
    counter::DROPPED,
    counter::RETRIES,
    counter::STREAM_WAITS,
    counter::WATCH_EVENTS,
    counter::WATCHES_ENDED,
    counter::UNCOMPRESSED_BYTES,
    counter::EXTRA_PAGES,
    counter::FAILED_SERVICE_US,
    counter::CONNECTION_ERRORS,
    counter::SLOW_FAILURES,
    counter::CREDENTIAL_WAITS,
    counter::GOAWAYS,
    counter::REDIALS,
    counter::RESENT,
    counter::FEED_STARVED,
    counter::IN_FLIGHT_AT_END,
    counter::IN_FLIGHT_HALFWAY,
    counter::ABANDONED,
];

/// The counters that each series has, except for the counters by status.
const SERIES_COUNTERS: [&str; 11] = [
    counter::SENT,
    "succeeded",
    "failed",
    counter::FOLLOW_UP_STEPS,
    counter::LATE,
    counter::RETRIES,
    counter::STREAM_WAITS,
    counter::WATCH_EVENTS,
    counter::WATCHES_ENDED,
    counter::UNCOMPRESSED_BYTES,
    counter::EXTRA_PAGES,
];

/// The HTTP status of a counter such as `status_409`.
pub(super) fn status_of(name: &str) -> Option<u16> {
    counter::parse_status(&name.replace('-', "_"))
}

/// True for a counter whose label `name` selects a series.
pub fn is_series_counter(name: &str) -> bool {
    status_of(name).is_some() || SERIES_COUNTERS.iter().any(|known| names_match(known, name))
}

/// True for a metric or distribution whose label `name` selects a workflow.
pub fn is_workflow_result(name: &str) -> bool {
    let names = [
        metric::WORKFLOW,
        metric::WORKFLOW_STARTED,
        metric::WORKFLOW_SUCCEEDED,
        metric::WORKFLOW_FAILED,
        metric::WORKFLOW_ERROR_RATIO,
    ];
    names.iter().any(|known| names_match(known, name))
}
