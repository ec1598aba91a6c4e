//! The request and response times of the objects that a run created, and of its later writes to them.

use std::{
    borrow::Cow,
    collections::{BTreeMap, btree_map::Entry},
    hash::{BuildHasher as _, RandomState},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use kperf_formats::missing_samples::may_own_objects;
use parking_lot::Mutex;

use crate::api::Resource;

/// The timing of a request, in nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestTiming {
    /// The time at which the first attempt was sent.
    pub sent_ns: u64,
    /// The time at which the response was fully read.
    pub response_ns: u64,
}

/// A successful request that changed an existing object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Write {
    pub timing: RequestTiming,
    /// `metadata.generation` in the response; 0 if there is none.
    pub generation: u64,
}

/// The requests that changed an object after its creation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Writes {
    /// The latest update, patch or apply.
    pub updated: Option<Write>,
    /// The first deletion.
    pub deleted: Option<Write>,
    /// True once a tracker has forgotten the object.
    is_forgotten: bool,
}

/// The request timings of all objects that a run created, keyed by resource, namespace, name and UID. An object that is
/// recreated under the same name is a different object.
///
/// The key is stored as a 128-bit keyed hash, so a timing costs under 100 bytes regardless of the length of its name.
/// The probability of a collision among a million objects is 10^-27.
///
/// The maps are B-trees, because a hash table would delay requests and their timestamps whenever it doubles.
#[derive(Debug, Default)]
pub struct RequestTimings {
    hashers: [RandomState; 2],
    timings: Mutex<BTreeMap<u128, RequestTiming>>,
    has_recorded: AtomicBool,
    /// Separate from `timings`, because most objects are never changed.
    writes: Mutex<BTreeMap<u128, Writes>>,
    /// The send times of the creations of objects that may own others, by the hash of their namespace and name. A name has
    /// several times if the run recreates the object.
    owners_sent_ns: Mutex<BTreeMap<u64, Vec<u64>>>,
}

impl RequestTimings {
    /// `namespace` is empty for cluster-scoped kinds. `uid` is empty if the server assigns none.
    pub fn get(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        uid: &str,
    ) -> Option<RequestTiming> {
        let key = self.key(resource, namespace, name, uid);
        self.timings.lock().get(&key).copied()
    }

    /// Records an object's timing. The first timing wins, because a later apply did not create the object.
    pub(crate) fn record(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        uid: &str,
        timing: RequestTiming,
    ) {
        let key = self.key(resource, namespace, name, uid);
        self.has_recorded.store(true, Relaxed);
        let is_first = *self.timings.lock().entry(key).or_insert(timing) == timing;
        if is_first && may_own_objects(&resource.group, &resource.plural) {
            let key = self.hashers[0].hash_one((namespace, name));
            let mut owners = self.owners_sent_ns.lock();
            owners.entry(key).or_default().push(timing.sent_ns);
        }
    }

    /// Returns when the run requested the owner of an object that was first seen at `seen_ns`.
    ///
    /// Controllers start the name of an object with that of its owner, also across a ReplicaSet, which the run never sees.
    /// For the pod `web-5d9c-x7k2p`, the candidates are that name, `web-5d9c` and `web`. If several names match, the earliest
    /// request is the safe bound.
    pub fn owner_sent_ns(&self, namespace: &str, name: &str, seen_ns: u64) -> Option<u64> {
        let owners = self.owners_sent_ns.lock();
        std::iter::successors(Some(name), |name| Some(name.rsplit_once('-')?.0))
            .filter_map(|owner| owners.get(&self.hashers[0].hash_one((namespace, owner))))
            .filter_map(|sent_ns| sent_ns.iter().copied().filter(|ns| *ns <= seen_ns).max())
            .min()
    }

    /// Returns the writes to an object. The arguments are those of [`Self::get`].
    pub fn writes(&self, resource: &Resource, namespace: &str, name: &str, uid: &str) -> Writes {
        let key = self.key(resource, namespace, name, uid);
        self.writes.lock().get(&key).copied().unwrap_or_default()
    }

    /// Changes the writes to an object, if the run created it.
    pub(crate) fn record_write(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        uid: &str,
        record: impl FnOnce(&mut Writes),
    ) {
        let key = self.key(resource, namespace, name, uid);
        let mut timings = self.timings.lock();
        let Some(&RequestTiming { sent_ns, .. }) = timings.get(&key) else {
            return;
        };
        let mut all_writes = self.writes.lock();
        let writes = all_writes.entry(key).or_default();
        record(writes);
        if writes.is_forgotten && writes.deleted.is_some() {
            all_writes.remove(&key);
            timings.remove(&key);
            self.forget_owner(namespace, name, sent_ns);
        }
    }

    /// Keeps the requests of other objects with the same name.
    fn forget_owner(&self, namespace: &str, name: &str, sent_ns: u64) {
        let key = self.hashers[0].hash_one((namespace, name));
        let mut owners = self.owners_sent_ns.lock();
        if let Entry::Occupied(mut entry) = owners.entry(key) {
            entry.get_mut().retain(|&other_ns| other_ns != sent_ns);
            if entry.get().is_empty() {
                entry.remove();
            }
        }
    }

    /// Frees the timings of an object that a tracker has seen disappear, as soon as the run has deleted it too. Without that
    /// deletion, the object may only have lost a label, and the cleanup needs its record.
    pub fn forget(&self, resource: &Resource, namespace: &str, name: &str, uid: &str) {
        self.record_write(resource, namespace, name, uid, |writes| {
            writes.is_forgotten = true
        });
    }

    /// True if the server has created an object, even if it has been forgotten since.
    pub(crate) fn has_recorded(&self) -> bool {
        self.has_recorded.load(Relaxed)
    }

    pub fn len(&self) -> usize {
        self.timings.lock().len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn key(&self, resource: &Resource, namespace: &str, name: &str, uid: &str) -> u128 {
        let uid = match uid {
            "" => Cow::Owned(fallback_uid(namespace, name)),
            uid => Cow::Borrowed(uid),
        };
        let object = (&resource.group, &resource.plural, namespace, name, uid);
        let [high, low] =
            [&self.hashers[0], &self.hashers[1]].map(|hasher| hasher.hash_one(&object));
        u128::from(high) << 64 | u128::from(low)
    }
}

/// Returns a substitute UID for an object that has none, as with some aggregated APIs.
pub(crate) fn fallback_uid(namespace: &str, name: &str) -> String {
    format!("{namespace}/{name}")
}

#[cfg(test)]
mod tests;
