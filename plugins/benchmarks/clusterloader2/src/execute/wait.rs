//! Waits for objects by polling.

use kperf_sdk::benchmark::run;

use super::{Execution, Trouble};

/// Minimum and maximum poll interval. Within these bounds, the interval is a tenth of the elapsed time.
const PAUSES_MS: (u64, u64) = (100, 500);

/// Maximum number of names in a message.
const MAX_NAMED: usize = 10;

/// Progress of an unfinished wait.
pub(crate) struct Left {
    pub(crate) done: u64,
    pub(crate) all: u64,
    /// The message for the user if the wait times out.
    pub(crate) why: String,
}

impl Left {
    /// Describes the pending objects `names` out of `total` objects. Returns `None` if no object is pending.
    pub(crate) fn of(names: &[String], all: u64, what: &str) -> Option<Self> {
        let left = names.len();
        let named = names.get(..left.min(MAX_NAMED))?.join("; ");
        (left > 0).then(|| Self {
            done: all - left as u64,
            all,
            why: format!("{left} of {all} {what}: {named}"),
        })
    }
}

impl Execution<'_> {
    /// Calls `poll` until it reports nothing pending or the timeout expires. Its argument is true for the last call.
    pub(crate) async fn wait(
        &self,
        timeout_ns: u64,
        mut look: impl FnMut(bool) -> Result<Option<Left>, Trouble>,
    ) -> Result<(), Trouble> {
        let start_ns = run::now_ns();
        loop {
            let waited_ns = run::now_ns() - start_ns;
            let is_last = waited_ns >= timeout_ns;
            let Some(left) = look(is_last)? else {
                self.shared.waited_ns.set(run::now_ns());
                return Ok(());
            };
            if is_last {
                return Err(Trouble::Step(format!("timed out; {}", left.why)));
            }
            run::progress(&self.place, left.done, left.all);
            let (shortest, longest) = PAUSES_MS;
            self.pause((waited_ns / 10_000_000).clamp(shortest, longest))
                .await?;
        }
    }
}
