//! Generates the ID and the seed of a run.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use kperf_cluster::RunId;
use kperf_process::blocking_runtime::BlockingRuntime;

use crate::target::RunTarget;

/// Some proxies forward only resource requests, and respond to other requests late or never.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(5);
/// The resolution of `creationTimestamp`.
const CLOCK_TICK: Duration = Duration::from_secs(1);

/// Derives a seed from the clock, so that it differs between runs. The seed is printed so that a run can be reproduced.
#[must_use]
pub fn random_seed() -> u64 {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    (now.as_nanos() as u64 ^ u64::from(std::process::id()).rotate_left(32)) & ((1 << 53) - 1)
}

/// Generates the ID of a run that creates no objects, or a provisional ID for validation.
#[must_use]
pub fn generate() -> String {
    new(SystemTime::now(), random_seed())
}

/// Generates a unique run ID that sorts by time and is a valid label value.
#[must_use]
pub fn new(start: SystemTime, seed: u64) -> String {
    let seconds = start
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs();
    let noise = random_seed() ^ seed.rotate_left(17);
    RunId::new(seconds.cast_signed(), noise).to_string()
}

/// Generates the ID of a run that may create objects. The ID contains the API server's next second, and this function
/// waits for that second. Every existing object is therefore older than the ID, and the cleanup never deletes it.
#[must_use]
pub fn from_server_clock(target: &RunTarget) -> String {
    let (id, earliest_start) = reserve(target);
    wait_until(earliest_start);
    id
}

/// Like [`from_server_clock`], but returns the instant until which the run must wait.
pub(super) fn reserve(target: &RunTarget) -> (String, Instant) {
    if target.is_disposable() {
        return (generate(), Instant::now());
    }
    let id = match read_server_clock(target) {
        Some(second) => RunId::new(second + 1, random_seed()).to_string(),
        None => new(SystemTime::now() + CLOCK_TICK, random_seed()),
    };
    (id, Instant::now() + CLOCK_TICK)
}

pub(super) fn wait_until(instant: Instant) {
    std::thread::sleep(instant.saturating_duration_since(Instant::now()));
}

fn read_server_clock(target: &RunTarget) -> Option<i64> {
    let runtime = BlockingRuntime::new().ok()?;
    let cluster = target.cluster(&runtime).ok()?;
    let second = runtime
        .block_on(async { tokio::time::timeout(CLOCK_TIMEOUT, cluster.current_second()).await });
    second.ok().flatten()
}

/// Generates the ID of a run that `outer` starts. Both IDs have the same time.
#[must_use]
pub fn within(outer: &str) -> String {
    let second = outer.parse().ok().as_ref().and_then(RunId::start_second);
    second.map_or_else(generate, |second| {
        RunId::new(second, random_seed()).to_string()
    })
}
