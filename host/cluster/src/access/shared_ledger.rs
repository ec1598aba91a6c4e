//! Shares the [ledger](super::ledger) between the threads of a run, and announces its changes.
//!
//! The ledger records where the run may have objects. An *announcement* passes a [`CleanupScope`] to the listener: the
//! namespaces and collections that a cleanup would have to search.

use std::fmt;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use super::{cleanup_scope::CleanupScope, ledger::Ledger, upserts::Upserts};

type Listener = Box<dyn Fn(&CleanupScope) + Send + Sync>;

/// The ledger of a run in progress. It announces its changes, so that another process can clean up after a SIGKILL.
#[derive(Default)]
pub struct SharedLedger {
    state: Mutex<State>,
    listener: Option<Listener>,
    upserts: Mutex<Upserts>,
}

#[derive(Default)]
struct State {
    ledger: Ledger,
    /// The latest announcement.
    announced: CleanupScope,
}

impl SharedLedger {
    /// No creation proceeds until `listener` returns.
    pub fn new(listener: Listener) -> Self {
        Self {
            listener: Some(listener),
            ..Self::default()
        }
    }

    /// Applies `change`, and announces the cleanup scope if it has changed.
    pub fn update(&self, change: impl FnOnce(&mut Ledger)) {
        let State { ledger, announced } = &mut *self.state.lock();
        let (old_revision, old_missing_reports) = (ledger.revision, ledger.missing_reports);
        change(ledger);
        // A scope that exceeded its size limits is truncated, and includes the whole cluster, so it cannot grow. It can shrink
        // only when a runner group reports the collections that it really used, which changes `missing_reports`.
        let stays_whole_cluster =
            announced.is_truncated && ledger.missing_reports == old_missing_reports;
        if let Some(listener) = &self.listener
            && ledger.revision != old_revision
            && !stays_whole_cluster
        {
            let scope = CleanupScope::of_run(ledger);
            if scope != *announced {
                listener(&scope);
                *announced = scope;
            }
        }
    }

    /// Every creation of the run waits until the guard is dropped. Use [`Self::update`] for changes.
    pub(crate) fn read(&self) -> MappedMutexGuard<'_, Ledger> {
        MutexGuard::map(self.state.lock(), |state| &mut state.ledger)
    }

    pub fn snapshot(&self) -> Ledger {
        self.read().clone()
    }

    /// Locks the record of the objects that still lack the run label.
    pub fn upserts(&self) -> MutexGuard<'_, Upserts> {
        self.upserts.lock()
    }
}

impl fmt::Debug for SharedLedger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedLedger").finish_non_exhaustive()
    }
}
