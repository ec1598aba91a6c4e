//! String interning for values that many objects share.

use std::{collections::HashSet, sync::Arc};

/// A set of shared strings with a limit on their total size.
#[derive(Debug)]
pub(crate) struct Interner {
    strings: HashSet<Arc<str>>,
    bytes: usize,
    max_bytes: usize,
    /// The number of strings at which unused strings are removed.
    sweep_threshold: usize,
    /// The number of cache misses since the last sweep.
    misses_since_sweep: usize,
}

/// A sweep is not worthwhile with fewer strings than this.
const MIN_SWEEP_THRESHOLD: usize = 1024;

impl Interner {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            strings: HashSet::new(),
            bytes: 0,
            max_bytes,
            sweep_threshold: MIN_SWEEP_THRESHOLD,
            misses_since_sweep: 0,
        }
    }

    /// Returns the shared copy of `text`, or `None` if adding it would exceed the size limit.
    pub(crate) fn intern(&mut self, text: &str) -> Option<Arc<str>> {
        if let Some(existing) = self.strings.get(text) {
            return Some(Arc::clone(existing));
        }
        self.misses_since_sweep += 1;
        let full = self.bytes.saturating_add(text.len()) > self.max_bytes;
        // Even a full set is swept only after a number of misses proportional to its size.
        if (full && self.misses_since_sweep > self.strings.len() / 2)
            || self.strings.len() >= self.sweep_threshold
        {
            self.sweep();
        }
        if self.bytes.saturating_add(text.len()) > self.max_bytes {
            return None;
        }
        let shared: Arc<str> = Arc::from(text);
        self.bytes += text.len();
        self.strings.insert(Arc::clone(&shared));
        Some(shared)
    }

    /// Removes the strings that only the set references. Doubling the threshold keeps the amortised cost per string
    /// constant.
    fn sweep(&mut self) {
        let mut bytes = 0;
        self.strings.retain(|text| {
            let used = Arc::strong_count(text) > 1;
            if used {
                bytes += text.len();
            }
            used
        });
        self.bytes = bytes;
        self.misses_since_sweep = 0;
        self.sweep_threshold = (self.strings.len() * 2).max(MIN_SWEEP_THRESHOLD);
    }
}

#[cfg(test)]
mod tests;
