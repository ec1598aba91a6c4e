//! Waiting for objects by looking again and again.

use kperf_sdk::benchmark::run;

use super::{Execution, Trouble};

/// Shortest and longest pause between two looks. In between, the pause is a tenth of the time waited so far.
const PAUSES_MS: (u64, u64) = (100, 500);

/// Maximum number of names in a message.
const MAX_NAMED: usize = 10;

/// Progress of a wait that is not over.
pub(crate) struct Left {
    pub(crate) done: u64,
    pub(crate) all: u64,
    /// Explanation for the user if the time runs out.
    pub(crate) why: String,
}

impl Left {
    /// `names` are the objects that are missing of `all`; `None` if there are none.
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
    /// Calls `look` until nothing is missing or the time is over. `look` learns which call is the last.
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
