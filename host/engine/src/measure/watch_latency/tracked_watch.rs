//! Follows the delivery of events to one watch, across the requests that reopen it and during the wait for its last
//! events.

use std::{
    cell::RefCell,
    time::{Duration, Instant},
};

use super::{LastWrites, ObjectEvent, Scope, VersionLog, WatchProgress};

/// The wait is a sum of polls, so that a pause of the load generator does not use it up.
pub(crate) const LAST_EVENTS_POLL: Duration = Duration::from_millis(10);
/// How long a watch that is behind stays open after the load's last response. The events that it lacks by then are missing.
pub(super) const MAX_LAST_EVENTS_WAIT: Duration = Duration::from_secs(3);
/// How long a watch waits for writes that need not match its selector.
const MAX_SELECTOR_WAIT: Duration = Duration::from_millis(250);

/// Shared by the client of a watch and its current exchange.
#[derive(Debug)]
pub(crate) struct TrackedWatch {
    log: VersionLog,
    /// `None` until the server accepts the watch.
    progress: RefCell<Option<WatchProgress>>,
}

impl TrackedWatch {
    pub(crate) fn new(log: VersionLog) -> Self {
        Self {
            log,
            progress: RefCell::default(),
        }
    }

    /// Called whenever the server accepts a request of the watch.
    pub(crate) fn start(&self, started: WatchProgress) {
        let mut progress = self.progress.borrow_mut();
        if let Some(previous) = &mut *progress {
            // A watch that is reopened must last for the whole phase, so no timeout excuses its end.
            previous.timeout = Duration::MAX;
            // A request with a resource version resumes the watch, so the earlier progress remains valid.
            if started.highest_version > 0 {
                return;
            }
            // The existing objects replace the events since the previous request, which are lost.
            let is_cancelled = false;
            self.log
                .record_watch_end(*previous, started.started_at, is_cancelled);
        }
        *progress = Some(started);
    }

    pub(crate) fn record_events(
        &self,
        events: impl Iterator<Item = ObjectEvent>,
        received_at: Instant,
    ) {
        if let Some(progress) = &mut *self.progress.borrow_mut() {
            self.log.record_events(progress, events, received_at);
        }
    }

    /// Returns true if the watch should stay open for another [`LAST_EVENTS_POLL`], although the load has ended.
    pub(crate) fn extend_wait(&self, last_writes: &LastWrites) -> bool {
        let mut progress = self.progress.borrow_mut();
        let Some(progress) = progress.as_mut().filter(|progress| progress.is_accountable) else {
            return false;
        };
        // At first, every write in the scope is relevant. Later, only a write that is known to match the selector is.
        let is_relevant = if progress.waited < MAX_SELECTOR_WAIT {
            Scope::contains
        } else {
            Scope::selects
        };
        // Until all shards have published their last writes, the wait is not counted. The slowest writes end last, and the
        // phase waits for them anyway.
        let Some(is_behind) = last_writes.are_ahead_of(progress, is_relevant) else {
            return true;
        };
        let waits = progress.waited < MAX_LAST_EVENTS_WAIT && is_behind;
        if waits {
            progress.waited += LAST_EVENTS_POLL;
        }
        waits
    }

    pub(crate) fn end(&self, is_cancelled: bool) {
        if let Some(progress) = self.progress.take() {
            self.log
                .record_watch_end(progress, Instant::now(), is_cancelled);
        }
    }
}
