//! A map that preserves insertion order.

use std::{collections::HashMap, hash::Hash};

#[derive(Debug, Default)]
pub(crate) struct OrderedMap<K, V> {
    pub(crate) entries: Vec<(K, V)>,
    indices: HashMap<K, usize>,
}

impl<K: Clone + Eq + Hash, V: Default> OrderedMap<K, V> {
    /// Returns the index of a key in `entries`. Inserts a new key unless the map already has `max_len` keys.
    pub(crate) fn index_or_insert(&mut self, key: K, max_len: usize) -> Option<usize> {
        if let Some(index) = self.indices.get(&key) {
            return Some(*index);
        }
        let index = self.entries.len();
        (index < max_len).then(|| {
            self.indices.insert(key.clone(), index);
            self.entries.push((key, V::default()));
            index
        })
    }

    /// Returns the value of a key; `None` if the key is new and the map already has `max_len` keys.
    pub(crate) fn entry(&mut self, key: K, max_len: usize) -> Option<&mut V> {
        let index = self.index_or_insert(key, max_len)?;
        self.entries.get_mut(index).map(|(_, value)| value)
    }
}
