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

use std::{collections::BTreeMap, time::Duration};

pub use coordinator::{Coordinator, StreamSummary};
use kperf_engine::{StopSignal, phase_result::Interval};
use kperf_pods::Store;
pub(super) use launcher_link::LauncherLink;
use serde::{Deserialize, Serialize};

use crate::run::{LiveThresholds, LoadFeed};

pub const LOST_INTERVALS: &str =
    "the launcher did not receive all intervals of the runners; see the runners' logs";

/// This many runners post at the shortest period in a group of any size.
const SAMPLE_SIZE: u32 = 10;

#[derive(Debug, Serialize, Deserialize)]
pub enum PhaseEvent {
    Start,
    Interval(#[serde(with = "message::IntervalFields")] Interval),
    End,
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

/// Passes the events of a load test to its thresholds.
pub(super) struct PhaseFeeds {
    thresholds: LiveThresholds,
    feeds: BTreeMap<String, LoadFeed>,
}

impl PhaseFeeds {
    pub(super) fn new(thresholds: LiveThresholds) -> Self {
        Self {
            thresholds,
            feeds: BTreeMap::new(),
        }
    }

    /// Returns true if a threshold has just aborted the run.
    pub(super) fn observe(&mut self, phase: &str, event: &PhaseEvent) -> bool {
        match event {
            PhaseEvent::Start => self
                .feeds
                .insert(phase.to_owned(), self.thresholds.feed(&StopSignal::new())),
            PhaseEvent::End => self.feeds.remove(phase),
            PhaseEvent::Interval(interval) => {
                return self
                    .feeds
                    .get(phase)
                    .is_some_and(|feed| feed.observe(interval));
            }
        };
        false
    }
}

#[cfg(test)]
mod tests;
