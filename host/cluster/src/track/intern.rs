//! String interning for values that many objects share.

use std::{collections::HashSet, sync::Arc};

/// A set of shared strings with a limit on their total size.
#[derive(Debug)]
pub(crate) struct Interner {
    texts: HashSet<Arc<str>>,
    bytes: usize,
    max_bytes: usize,
    /// The number of strings at which unused strings are removed.
    sweep_at: usize,
    /// The number of cache misses since the last sweep.
    new: usize,
}

/// A sweep is not worthwhile with fewer strings than this.
const FIRST_SWEEP: usize = 1024;

impl Interner {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            texts: HashSet::new(),
            bytes: 0,
            max_bytes,
            sweep_at: FIRST_SWEEP,
            new: 0,
        }
    }

    /// Returns the shared copy of `text`, or `None` if adding it would exceed the size limit.
    pub(crate) fn get(&mut self, text: &str) -> Option<Arc<str>> {
        if let Some(known) = self.texts.get(text) {
            return Some(Arc::clone(known));
        }
        self.new += 1;
        let full = self.bytes.saturating_add(text.len()) > self.max_bytes;
        // Even a full set is swept only after a number of misses proportional to its size.
        if (full && self.new > self.texts.len() / 2) || self.texts.len() >= self.sweep_at {
            self.sweep();
        }
        if self.bytes.saturating_add(text.len()) > self.max_bytes {
            return None;
        }
        let shared: Arc<str> = Arc::from(text);
        self.bytes += text.len();
        self.texts.insert(Arc::clone(&shared));
        Some(shared)
    }

    /// Removes the strings that only the set references. Doubling the threshold keeps the amortised cost per string
    /// constant.
    fn sweep(&mut self) {
        let mut bytes = 0;
        self.texts.retain(|text| {
            let used = Arc::strong_count(text) > 1;
            if used {
                bytes += text.len();
            }
            used
        });
        self.bytes = bytes;
        self.new = 0;
        self.sweep_at = (self.texts.len() * 2).max(FIRST_SWEEP);
    }
}

#[cfg(test)]
mod tests;
