//! The results of a load that thresholds can refer to. A test compares [`LOAD_METRICS`] with the metrics reference.

use kperf_engine::phase_result::counter;
use run_result::workflow;

use super::{API_CALL_LATENCY, selector::names_match};
use crate::{
    report_builder::WATCH_DELIVERY,
    user_results::{USER_FAILED, USER_REJECTED, USER_RESPONSE, USER_SENT},
};

/// Names of all distributions of a load.
pub const LOAD_DISTRIBUTIONS: [&str; 4] = [
    WATCH_DELIVERY,
    USER_RESPONSE,
    workflow::LATENCY,
    API_CALL_LATENCY,
];

/// Names of all metrics and counters of a load, except for the server's own metrics and the counters by status.
pub const LOAD_METRICS: [&str; 50] = [
    "achieved_rate",
    "received_rate",
    "request_throughput",
    "arrival_period",
    "iterations_stopped",
    "completion_period",
    "cpu",
    "cpu_per_request",
    "shard_cpu",
    "shard_without_core",
    "send_lag_p50",
    "send_lag_p99",
    "send_lag_max",
    "send_lag_mean",
    "stream_wait_p50",
    "stream_wait_p99",
    "stream_wait_max",
    "stream_wait_mean",
    "longest_gap",
    "added_latency",
    USER_SENT,
    USER_FAILED,
    USER_REJECTED,
    workflow::STARTED,
    workflow::SUCCEEDED,
    workflow::FAILED,
    workflow::ERROR_RATIO,
    workflow::ITERATION_RATE,
    workflow::GENERATOR_COUNTER,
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
        workflow::LATENCY,
        workflow::STARTED,
        workflow::SUCCEEDED,
        workflow::FAILED,
        workflow::ERROR_RATIO,
    ];
    names.iter().any(|known| names_match(known, name))
}
