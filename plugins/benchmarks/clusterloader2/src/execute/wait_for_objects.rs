//! Waits for objects by polling.

use kperf_sdk::benchmark::run;

use super::{Execution, StepError};

/// Minimum and maximum poll interval. Within these bounds, the interval is a tenth of the elapsed time.
const POLL_INTERVAL_BOUNDS_MS: (u64, u64) = (100, 500);

/// Maximum number of names in a message.
const MAX_LISTED: usize = 10;

/// Progress of an unfinished wait.
pub(crate) struct WaitProgress {
    pub(crate) done: u64,
    pub(crate) total: u64,
    /// The message for the user if the wait times out.
    pub(crate) reason: String,
}

impl WaitProgress {
    /// Describes the pending objects `names` out of `total` objects. Returns `None` if no object is pending.
    pub(crate) fn from_pending(names: &[String], total: u64, description: &str) -> Option<Self> {
        let pending = names.len();
        let listed = names.get(..pending.min(MAX_LISTED))?.join("; ");
        (pending > 0).then(|| Self {
            done: total - pending as u64,
            total,
            reason: format!("{pending} of {total} {description}: {listed}"),
        })
    }
}

impl Execution<'_> {
    /// Calls `poll` until it reports nothing pending or the timeout expires. Its argument is true for the last call.
    pub(crate) async fn wait(
        &self,
        timeout_ns: u64,
        mut poll: impl FnMut(bool) -> Result<Option<WaitProgress>, StepError>,
    ) -> Result<(), StepError> {
        let start_ns = run::now_ns();
        loop {
            let elapsed_ns = run::now_ns() - start_ns;
            let is_last = elapsed_ns >= timeout_ns;
            let Some(progress) = poll(is_last)? else {
                self.shared.last_wait_end_ns.set(run::now_ns());
                return Ok(());
            };
            if is_last {
                return Err(StepError::Failed(format!("timed out; {}", progress.reason)));
            }
            self.shared.executor.check_stall()?;
            run::progress(&self.location, progress.done, progress.total);
            let (min_ms, max_ms) = POLL_INTERVAL_BOUNDS_MS;
            self.sleep((elapsed_ns / 10_000_000).clamp(min_ms, max_ms))
                .await?;
        }
    }
}
