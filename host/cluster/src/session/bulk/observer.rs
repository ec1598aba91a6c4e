//! Reads the requests and the progress of a bulk while it runs.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use super::{
    Bulk, LATE_AFTER, Shared,
    pacing::Pacing,
    recorder::{Activity, RecentRequests},
};

/// Outlives its bulk, so that the last requests can still be taken.
#[derive(Debug)]
pub struct BulkObserver {
    requests: RecentRequests,
    shared: Weak<Shared>,
    is_paced: bool,
}

/// All numbers count actions.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// True while further actions may start.
    pub is_sending: bool,
    /// Pushed and overdue, but not started.
    pub backlog: u64,
    pub in_flight: u64,
    /// Pushed, but not finished.
    pub unfinished: u64,
}

impl Bulk {
    /// Starts to record the requests for an observer too.
    pub fn observe(&self) -> BulkObserver {
        let mut recorder = self.shared.recorder.lock();
        BulkObserver {
            requests: recorder.recent.get_or_insert_default().clone(),
            shared: Arc::downgrade(&self.shared),
            is_paced: recorder.pacing != Pacing::Unpaced,
        }
    }
}

impl BulkObserver {
    /// True if a rate or a schedule determines when the actions start.
    pub fn is_paced(&self) -> bool {
        self.is_paced
    }

    /// Returns the activity since the previous call.
    pub fn take(&self) -> Activity {
        self.requests.take()
    }

    /// Returns `None` after the end of the bulk.
    pub fn progress(&self) -> Option<Progress> {
        let shared = self.shared.upgrade()?;
        let recorder = shared.recorder.lock();
        let elapsed = recorder.start.map(|(start, _)| start.elapsed());
        let is_overdue = |at: &Duration| Some(at.saturating_add(LATE_AFTER)) < elapsed;
        let unfinished = shared.unfinished.load(Ordering::Relaxed);
        let unstarted = recorder.actions.saturating_sub(recorder.started_actions);
        Some(Progress {
            is_sending: !recorder.is_closed,
            backlog: recorder.pending_starts.partition_point(is_overdue) as u64,
            in_flight: unfinished.saturating_sub(unstarted),
            unfinished,
        })
    }
}
