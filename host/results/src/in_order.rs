//! A map that keeps its keys in the order in which they were added.

use std::{collections::HashMap, hash::Hash};

#[derive(Debug, Default)]
pub(crate) struct InOrder<K, V> {
    pub(crate) entries: Vec<(K, V)>,
    places: HashMap<K, usize>,
}

impl<K: Clone + Eq + Hash, V: Default> InOrder<K, V> {
    /// Index of a key in `entries`. A new key is added, unless there are already `most` keys.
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

    /// The value of a key; none if the key is new and there are already `most` keys.
    pub(crate) fn entry(&mut self, key: K, most: usize) -> Option<&mut V> {
        let place = self.place(key, most)?;
        self.entries.get_mut(place).map(|(_, value)| value)
    }
}
