//! The operations of a session that wait for a response. Their objects have no request timing yet.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use parking_lot::Mutex;

use super::{Session, object_operation::OperationType};
use crate::{api::Resource, target::credentials::snapshot::WaitTimer};

#[derive(Clone, Debug)]
pub struct PendingOperation {
    pub resource: Arc<Resource>,
    pub op_type: OperationType,
    pub may_create: bool,
    pub(super) started_at: Instant,
    pub(super) credential_wait: WaitTimer,
}

impl PendingOperation {
    /// Moves forward while the operation waits for credentials.
    pub fn sent_at(&self) -> Instant {
        self.started_at + self.credential_wait.elapsed()
    }
}

#[derive(Debug, Default)]
pub(super) struct PendingOperations(Mutex<BTreeMap<u64, PendingOperation>>);

impl PendingOperations {
    /// The operation is pending until the guard is dropped.
    pub(super) fn insert(&self, operation: PendingOperation) -> PendingGuard<'_> {
        let mut operations = self.0.lock();
        let id = operations.last_key_value().map_or(0, |(id, _)| id + 1);
        operations.insert(id, operation);
        PendingGuard {
            operations: self,
            id,
        }
    }
}

pub(super) struct PendingGuard<'a> {
    operations: &'a PendingOperations,
    id: u64,
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        self.operations.0.lock().remove(&self.id);
    }
}

impl Session {
    pub fn pending_operations(&self) -> Vec<PendingOperation> {
        self.pending.0.lock().values().cloned().collect()
    }
}
