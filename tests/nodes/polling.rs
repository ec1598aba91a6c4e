//! Polling for conditions that are expensive to check, such as those that send a request or read the audit log.

use std::{
    thread,
    time::{Duration, Instant},
};

const MAX_DELAY: Duration = Duration::from_millis(500);

/// Like [`kperf_tests::eventually`], but [`with_backoff`].
#[track_caller]
pub(crate) fn eventually<T>(description: &str, check: impl FnMut() -> Result<T, String>) -> T {
    kperf_tests::eventually(description, with_backoff(check))
}

/// Sleeps after each failed `check`, in proportion to the time waited so far. Without the delay, a test that waits for a
/// pod takes CPU time from the kubelet that starts the pod.
pub(crate) fn with_backoff<T>(
    mut check: impl FnMut() -> Result<T, String>,
) -> impl FnMut() -> Result<T, String> {
    let started = Instant::now();
    move || check().inspect_err(|_| thread::sleep((started.elapsed() / 2).min(MAX_DELAY)))
}
