//! A map that preserves insertion order.

use std::{collections::HashMap, hash::Hash};

#[derive(Debug, Default)]
pub(crate) struct InOrder<K, V> {
    pub(crate) entries: Vec<(K, V)>,
    places: HashMap<K, usize>,
}

impl<K: Clone + Eq + Hash, V: Default> InOrder<K, V> {
    /// Returns the index of a key in `entries`. Inserts a new key unless the map already has `max_len` keys.
    pub(crate) fn place(&mut self, key: K, most: usize) -> Option<usize> {
        if let Some(place) = self.places.get(&key) {
            return Some(*place);
        }
        let place = self.entries.len();
        (place < most).then(|| {
            self.places.insert(key.clone(), place);
            self.entries.push((key, V::default()));
            place
        })
    }

    /// Returns the value of a key; `None` if the key is new and the map already has `max_len` keys.
    pub(crate) fn entry(&mut self, key: K, most: usize) -> Option<&mut V> {
        let place = self.place(key, most)?;
        self.entries.get_mut(place).map(|(_, value)| value)
    }
}
