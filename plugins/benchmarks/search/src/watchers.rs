//! The watches that a search for the number of watchers holds open.

use kperf_sdk::benchmark::prelude::*;

/// A step fails if more than this fraction of its watches fails.
const MAX_WATCH_ERROR_RATIO: f64 = 0.001;
/// The slowest 1% of the watches must open within the step too.
const MAX_OPENING_RATIO: f64 = 0.97;
/// The maximum duration of the watches that run concurrently with a step, in seconds.
pub(crate) const MAX_WATCH_SECONDS: u64 = 600;
const WATCHES_PER_CONNECTION: u64 = 100;

/// In a dry run, this also declares the requests of the watchers.
pub(crate) fn validate_watcher(config: &Value) -> Result<(), Failure> {
    load::validate(
        "each watcher",
        &watch_profile(config, 1, MAX_WATCH_SECONDS),
        1,
    )
}

/// Starts a load that keeps `size` watches open.
pub(crate) fn start_watches(
    config: &Value,
    size: u64,
    seconds: u64,
    name: &str,
) -> Result<load::Phase, Failure> {
    load::Phase::start(name, &watch_profile(config, size, seconds), 1)
}

fn watch_profile(config: &Value, size: u64, seconds: u64) -> String {
    let mut config = config.clone();
    // These watches last as long as the load, and back off after a failure.
    config["watchers"] = json!(size);
    if let Some(config) = config.as_object_mut() {
        config.remove("holdSeconds");
    }
    let profile = json!({"version": 1, "specs": [{
        "duration": seconds, "client": size, "conns": size.div_ceil(WATCHES_PER_CONNECTION),
        "requests": [{"shares": 1, "plugin": "watch", "config": config}],
    }]});
    profile.to_string()
}

/// Returns the reasons why a step of `seconds` did not sustain its watches, if any.
pub(crate) fn watch_failures(watches: &load::Outcome, seconds: u64) -> Vec<String> {
    // A watch that opened after the end of the step was not open concurrently with the others.
    let open_p99 = watches.response_p99_ns as f64 / 1e9;
    if open_p99 > seconds as f64 * MAX_OPENING_RATIO {
        return vec![format!(
            "the watches took {open_p99:.1} s to open (p99), nearly all of the step of {seconds} s or more, so they were not all open concurrently"
        )];
    }
    let has_failed = watches.failed as f64 > watches.sent as f64 * MAX_WATCH_ERROR_RATIO;
    let message = format!("{} of {} watches failed", watches.failed, watches.sent);
    has_failed.then_some(message).into_iter().collect()
}
