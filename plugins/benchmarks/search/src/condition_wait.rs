//! Waits until the objects of a growth search have reached their condition.

use kperf_sdk::benchmark::prelude::*;

const POLL_INTERVAL_MS: u64 = 1000;

/// The limit of a wait, in milliseconds.
#[derive(Clone, Copy)]
pub(crate) enum Wait {
    AtMost(u64),
    /// The limit restarts whenever another object reaches the condition.
    UntilStalled(u64),
}

impl Wait {
    /// Returns a failure unless `count` objects reach the milestone `reached`, or a threshold aborts the step.
    pub(crate) fn for_objects(
        self,
        tracker: &Tracker,
        count: u64,
        condition: Option<&str>,
    ) -> Result<Option<String>, Failure> {
        let count_reached = || {
            tracker
                .counts()
                .milestones
                .first()
                .map_or(0, |count| count.reached)
        };
        let (limit_ms, timeout_ms) = match self {
            Self::AtMost(ms) => (ms, ms),
            Self::UntilStalled(ms) => (ms, POLL_INTERVAL_MS),
        };
        let (mut reached, mut waited_ms) = (count_reached(), 0);
        loop {
            match tracker.wait("reached", count, timeout_ms) {
                Err(failure) if failure.code == "timeout" => waited_ms += timeout_ms,
                Err(failure) if failure.code != "aborted" => return Err(failure),
                _ => return Ok(None),
            }
            let earlier = std::mem::replace(&mut reached, count_reached());
            if reached > earlier && matches!(self, Self::UntilStalled(_)) {
                waited_ms = 0;
            } else if waited_ms >= limit_ms {
                let (condition, seconds) = (
                    condition.unwrap_or("visibility in a watch"),
                    limit_ms / 1000,
                );
                return Ok(Some(format!(
                    "only {reached} of {count} objects reached {condition} within {seconds} s"
                )));
            }
        }
    }
}
