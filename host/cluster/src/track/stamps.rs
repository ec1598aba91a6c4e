//! When the run asked for each object, and when it had the answer.

use std::{
    borrow::Cow,
    collections::HashMap,
    hash::{BuildHasher as _, RandomState},
};

use parking_lot::Mutex;

use crate::api::Resource;

/// Nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// When the first try was sent.
    pub sent_ns: u64,
    /// When the answer was read to its end.
    pub answered_ns: u64,
}

/// Stamps of everything that a run created, by resource, namespace, name and UID: an object that is created again under
/// the same name is another one.
///
/// The four are kept as 128 bits of keyed hash, so that an object costs at most 75 bytes however long its name is. Two
/// of a million objects share a hash with a probability of 10^-27.
#[derive(Debug, Default)]
pub struct Stamps {
    keys: [RandomState; 2],
    stamps: Mutex<HashMap<u128, Stamp>>,
}

impl Stamps {
    /// `namespace` is empty for kinds without one, `uid` if the server gives none.
    pub fn get(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        uid: &str,
    ) -> Option<Stamp> {
        let key = self.key(resource, namespace, name, uid);
        self.stamps.lock().get(&key).copied()
    }

    /// Keeps the first stamp of an object: a later apply did not create it.
    pub(crate) fn put(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        uid: &str,
        stamp: Stamp,
    ) {
        let key = self.key(resource, namespace, name, uid);
        self.stamps.lock().entry(key).or_insert(stamp);
    }

    pub fn len(&self) -> usize {
        self.stamps.lock().len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn key(&self, resource: &Resource, namespace: &str, name: &str, uid: &str) -> u128 {
        let uid = match uid {
            "" => Cow::Owned(uid_by_name(namespace, name)),
            uid => Cow::Borrowed(uid),
        };
        let object = (&resource.group, &resource.plural, namespace, name, uid);
        let [high, low] = [&self.keys[0], &self.keys[1]].map(|key| key.hash_one(&object));
        u128::from(high) << 64 | u128::from(low)
    }
}

/// Stands for the UID of an object without one, as some aggregated APIs serve them.
pub(crate) fn uid_by_name(namespace: &str, name: &str) -> String {
    format!("{namespace}/{name}")
}

#[cfg(test)]
mod tests;
