//! Tracks whether a signal has requested a shutdown, and provides deadlines that start with that signal.
//!
//! A pod or a cancelled CI job gets SIGKILL 30 s after SIGTERM. The grace periods of all waits after a load must add up
//! to less than that.

use std::time::Duration;

use kperf_engine::StopSignal;

/// Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Shutdown(StopSignal);

impl Shutdown {
    /// Stopped by the first signal, and aborted by the second. For work that a timeout or a threshold must not end.
    pub fn signal(&self) -> &StopSignal {
        &self.0
    }

    pub fn is_requested(&self) -> bool {
        self.0.is_stopped()
    }

    /// Runs `work`, but cancels it `grace` after a shutdown was requested, or after its start if that is later.
    pub async fn with_grace<T>(&self, grace: Duration, work: impl Future<Output = T>) -> Option<T> {
        let deadline = async {
            self.0.stopped().await;
            tokio::time::sleep(grace).await;
        };
        tokio::select! {
            biased;
            output = work => Some(output),
            () = deadline => None,
        }
    }
}
