//! String interning for values that many objects share.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, RandomState},
    sync::Arc,
};

/// The number of strings that a cache miss checks for removal. A miss adds at most one string, so the sweep outpaces the growth.
const SWEEP_STEP: usize = 3;

/// A set of shared strings with a limit on their total size.
#[derive(Debug)]
pub(crate) struct Interner {
    hasher: RandomState,
    /// Keyed by hash, because captured JSON values have long common prefixes and are slow to compare.
    strings: BTreeMap<u64, Arc<str>>,
    bytes: usize,
    max_bytes: usize,
    /// The hash at which the sweep continues.
    sweep_cursor: u64,
}

impl Interner {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            hasher: RandomState::new(),
            strings: BTreeMap::new(),
            bytes: 0,
            max_bytes,
            sweep_cursor: 0,
        }
    }

    /// Returns the shared copy of `text`, or `None` if adding it would exceed the size limit.
    pub(crate) fn intern(&mut self, text: &str) -> Option<Arc<str>> {
        let hash = self.hasher.hash_one(text);
        if let Some(existing) = self.strings.get(&hash)
            && **existing == *text
        {
            return Some(Arc::clone(existing));
        }
        self.sweep();
        if self.bytes.saturating_add(text.len()) > self.max_bytes {
            return None;
        }
        let shared: Arc<str> = Arc::from(text);
        self.bytes += text.len();
        // After a hash collision, the older string remains valid, but is no longer shared.
        if let Some(older) = self.strings.insert(hash, Arc::clone(&shared)) {
            self.bytes -= older.len();
        }
        Some(shared)
    }

    /// Checks the next [`SWEEP_STEP`] strings, and removes those that only the set references.
    fn sweep(&mut self) {
        for _ in 0..SWEEP_STEP {
            let next = self.strings.range(self.sweep_cursor..).next();
            let Some((&hash, text)) = next.or_else(|| self.strings.first_key_value()) else {
                return;
            };
            self.sweep_cursor = hash.wrapping_add(1);
            if Arc::strong_count(text) == 1 {
                self.bytes -= text.len();
                self.strings.remove(&hash);
            }
        }
    }
}

#[cfg(test)]
mod tests;
