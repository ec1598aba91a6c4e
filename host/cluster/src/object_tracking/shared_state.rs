//! State shared between the tracker's thread and its handle.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::{
    error::TrackError,
    object_store::{Counts, ObjectStore},
    tracker_thread::Pauses,
};

#[derive(Debug)]
pub(crate) struct SharedState {
    pub(crate) store: Mutex<ObjectStore>,
    pub(crate) status: watch::Sender<TrackerStatus>,
    pub(crate) pauses: Arc<Mutex<Pauses>>,
    /// Ends the current watch, which has missed events, so that the watcher lists again.
    pub(crate) stalled: Notify,
}

/// The status that waiting callers observe.
#[derive(Clone, Debug)]
pub(crate) struct TrackerStatus {
    pub(crate) counts: Counts,
    /// The initial list has been applied and the watch is open.
    pub(crate) ready: bool,
    /// The reason why the tracker has stopped.
    pub(crate) stop_reason: Option<TrackError>,
}

impl SharedState {
    pub(crate) fn publish(&self, store: &ObjectStore) {
        self.status
            .send_modify(|status| status.counts.clone_from(store.counts()));
    }

    pub(crate) fn update_counts(&self, update: impl FnOnce(&mut Counts)) {
        let mut store = self.store.lock();
        update(&mut store.counts);
        self.publish(&store);
    }

    /// Publishes the reason why the tracker has stopped. Only the first reason is recorded.
    pub(crate) fn finish(&self, reason: TrackError) {
        self.status.send_modify(|status| {
            status.stop_reason.get_or_insert(reason);
        });
    }
}
