//! Tracks whether a signal has requested a shutdown, and provides deadlines that start with that signal.
//!
//! A pod or a cancelled CI job gets SIGKILL 30 s after SIGTERM. The grace periods of all waits after a load must add up
//! to less than that.

use std::{sync::LazyLock, time::Duration};

use kperf_engine::StopSignal;

static SHUTDOWN: LazyLock<StopSignal> = LazyLock::new(StopSignal::new);

/// Stopped by the first signal, and aborted by the second. For work that a timeout or a threshold must not end.
pub fn signal() -> &'static StopSignal {
    &SHUTDOWN
}

pub fn is_requested() -> bool {
    SHUTDOWN.is_stopped()
}

/// Runs `work`, but cancels it `grace` after a shutdown was requested, or after its start if that is later.
pub async fn with_grace<T>(grace: Duration, work: impl Future<Output = T>) -> Option<T> {
    let deadline = async {
        SHUTDOWN.stopped().await;
        tokio::time::sleep(grace).await;
    };
    tokio::select! {
        biased;
        output = work => Some(output),
        () = deadline => None,
    }
}
