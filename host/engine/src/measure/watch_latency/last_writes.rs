//! Shares the last writes of a phase among its shards, because a watch also receives the writes of other shards.
//! A shard takes the lock only after it has sent its last request.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use super::{RecentWrites, Scope, WatchProgress};

#[derive(Clone, Debug)]
pub(crate) struct LastWrites {
    shards: u32,
    by_shard: Arc<Mutex<BTreeMap<u32, RecentWrites>>>,
}

impl LastWrites {
    pub(crate) fn new(shards: u32) -> Self {
        Self {
            shards,
            by_shard: Arc::default(),
        }
    }

    /// Called when all requests of a shard have ended, apart from its watches.
    pub(crate) fn publish(&self, shard: u32, writes: RecentWrites) {
        let mut by_shard = self.by_shard.lock().unwrap_or_else(PoisonError::into_inner);
        by_shard.insert(shard, writes);
    }

    /// Whether a relevant write has a version that the watch has not reached. Returns `None` until all shards have published
    /// their writes.
    pub(super) fn are_ahead_of(
        &self,
        watch: &WatchProgress,
        is_relevant: fn(Scope, Scope) -> bool,
    ) -> Option<bool> {
        let by_shard = self.by_shard.lock().unwrap_or_else(PoisonError::into_inner);
        (by_shard.len() == self.shards as usize).then(|| {
            by_shard.values().flatten().any(|(version, write)| {
                *version > watch.highest_version
                    && write.sent_at > watch.started_at
                    && write
                        .scope
                        .is_some_and(|scope| is_relevant(watch.scope, scope))
            })
        })
    }
}
