//! The messages between the launcher and its runners during a load.
//!
//! ```text
//! runner: intervals → `launcher_link` → queue → `coordinator` → `interval_sums` → thresholds
//! runner ← `launcher_link` ← command ← `coordinator` ← abort ←─────────────────────┘
//! ```
//!
//! In a cluster, the messages pass through the server under test, so their rate does not grow with the group. Each runner
//! also evaluates the aborting thresholds on its own requests. That estimate stops the load only if the sums would arrive
//! too late: in a large group, or while the server does not respond.

mod coordinator;
mod interval_sums;
mod launcher_link;
mod message;

use std::time::Duration;

pub(super) use coordinator::Coordinator;
pub use coordinator::StreamSummary;
use kperf_engine::phase_result::Interval;
use kperf_pods::Store;
use kperf_run::LoadFeed;
pub(super) use launcher_link::LauncherLink;
use serde::{Deserialize, Serialize};

pub const LOST_INTERVALS: &str =
    "the launcher did not receive all intervals of the runners; see the runners' logs";

/// This many runners post at the shortest period in a group of any size.
const SAMPLE_SIZE: u32 = 10;
/// Up to this many pods, every runner posts at least every three seconds.
pub const MAX_PROMPT_PODS: u32 = 40;

#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "most events are intervals")]
pub enum PhaseEvent {
    Start,
    Interval(#[serde(with = "message::IntervalFields")] Interval),
    End,
}

impl PhaseEvent {
    /// Passes the event to the thresholds. Returns the same as [`LoadFeed::observe`].
    pub fn apply_to(&self, feed: &mut LoadFeed, phase: &str) -> bool {
        match self {
            Self::Start => feed.start_phase(phase),
            Self::Interval(interval) => return feed.observe(interval),
            Self::End => feed.end_phase(phase),
        }
        false
    }
}

/// Returns the time between two messages of a runner.
fn post_period(store: &Store, runner: u32, count: u32) -> Duration {
    let (shortest, per_runner) = match store {
        Store::Cluster(_) => (Duration::from_secs(2), Duration::from_millis(100)),
        Store::Directory(_) => (Duration::from_millis(250), Duration::from_millis(2)),
    };
    if runner < SAMPLE_SIZE {
        shortest
    } else {
        shortest.max(per_runner * (count - SAMPLE_SIZE))
    }
}

#[cfg(test)]
mod tests;
