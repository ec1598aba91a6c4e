//! State shared between the tracker's thread and its handle.

use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    error::TrackError,
    ledger::{Counts, Ledger},
};

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) ledger: Mutex<Ledger>,
    pub(crate) published: watch::Sender<Published>,
}

/// The status that waiting callers observe.
#[derive(Clone, Debug)]
pub(crate) struct Published {
    pub(crate) counts: Counts,
    /// The initial list has been applied and the watch is open.
    pub(crate) ready: bool,
    /// The reason why the tracker has stopped.
    pub(crate) ended: Option<TrackError>,
}

impl Shared {
    pub(crate) fn publish(&self, ledger: &Ledger) {
        self.published
            .send_modify(|published| published.counts.clone_from(ledger.counts()));
    }

    pub(crate) fn count(&self, change: impl FnOnce(&mut Counts)) {
        let mut ledger = self.ledger.lock();
        change(&mut ledger.counts);
        self.publish(&ledger);
    }

    /// Publishes the reason why the tracker has stopped. Only the first reason is recorded.
    pub(crate) fn end(&self, why: TrackError) {
        self.published.send_modify(|published| {
            published.ended.get_or_insert(why);
        });
    }
}
