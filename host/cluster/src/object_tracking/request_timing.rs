//! The request and response times of the objects that a run created.

use std::{
    borrow::Cow,
    collections::HashMap,
    hash::{BuildHasher as _, RandomState},
};

use parking_lot::Mutex;

use crate::api::Resource;

/// The timing of a create request, in nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestTiming {
    /// The time at which the first attempt was sent.
    pub sent_ns: u64,
    /// The time at which the response was fully read.
    pub response_ns: u64,
}

/// The request timings of all objects that a run created, keyed by resource, namespace, name and UID. An object that is
/// recreated under the same name is a different object.
///
/// The key is stored as a 128-bit keyed hash, so an object costs at most 75 bytes regardless of the length of its name.
/// The probability of a collision among a million objects is 10^-27.
#[derive(Debug, Default)]
pub struct RequestTimings {
    hashers: [RandomState; 2],
    timings: Mutex<HashMap<u128, RequestTiming>>,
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
        self.timings.lock().entry(key).or_insert(timing);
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
