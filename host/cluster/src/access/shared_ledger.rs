//! Shares the [ledger](super::ledger) between the threads of a run, and announces its changes.

use std::fmt;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use super::{cleanup_scope::CleanupScope, ledger::Ledger, upserts::Upserts};

type Listener = Box<dyn Fn(&CleanupScope) + Send + Sync>;

/// The ledger of a run in progress. It announces its changes, so that another process can clean up after a SIGKILL.
#[derive(Default)]
pub struct SharedLedger {
    /// The ledger, and the latest announcement.
    state: Mutex<(Ledger, CleanupScope)>,
    listener: Option<Listener>,
    upserts: Mutex<Upserts>,
}

impl SharedLedger {
    /// No creation proceeds until `listener` returns.
    pub fn new(listener: Listener) -> Self {
        Self {
            listener: Some(listener),
            ..Self::default()
        }
    }

    pub fn update(&self, change: impl FnOnce(&mut Ledger)) {
        let (ledger, announced) = &mut *self.state.lock();
        let (revision, missing_reports) = (ledger.revision, ledger.missing_reports);
        change(ledger);
        // A truncated scope includes the whole cluster, and only the reports of runners can reduce it.
        let is_final = announced.is_truncated && ledger.missing_reports == missing_reports;
        if let Some(listener) = &self.listener
            && ledger.revision != revision
            && !is_final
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
        MutexGuard::map(self.state.lock(), |(ledger, _)| ledger)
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
