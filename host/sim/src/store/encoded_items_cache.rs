//! Caches encoded list items for each namespace, until an object in the namespace changes.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use bytes::Bytes;

use super::object::Object;

/// Smaller chunks are coalesced, because a separate DATA frame costs more than copying.
const MIN_CHUNK_BYTES: usize = 16 * 1024;

/// List items, separated by commas. The chunks are shared with other lists.
pub(crate) type ListChunks = Vec<Bytes>;

/// Encoded list items, by namespace.
#[derive(Debug, Default)]
pub(super) struct CachedItems(HashMap<Arc<str>, Bytes>);

impl CachedItems {
    pub(super) fn invalidate(&mut self, namespace: &str) {
        self.0.remove(namespace);
    }

    pub(super) fn chunks<'a>(
        &mut self,
        namespaces: impl Iterator<Item = (&'a Arc<str>, &'a BTreeMap<Arc<str>, Arc<Object>>)>,
    ) -> ListChunks {
        let mut chunks = Vec::new();
        let mut coalesced: Vec<u8> = Vec::new();
        let mut first = true;
        for (namespace, objects) in namespaces.filter(|(_, objects)| !objects.is_empty()) {
            let items = self
                .0
                .entry(Arc::clone(namespace))
                .or_insert_with(|| encode(objects));
            if !first {
                coalesced.push(b',');
            }
            first = false;
            if items.len() < MIN_CHUNK_BYTES {
                coalesced.extend_from_slice(items);
            } else {
                if !coalesced.is_empty() {
                    chunks.push(Bytes::from(std::mem::take(&mut coalesced)));
                }
                chunks.push(items.clone());
            }
        }
        if !coalesced.is_empty() {
            chunks.push(Bytes::from(coalesced));
        }
        chunks
    }
}

fn encode(objects: &BTreeMap<Arc<str>, Arc<Object>>) -> Bytes {
    let mut out = Vec::with_capacity(objects.values().map(|object| object.json().len() + 1).sum());
    for (i, object) in objects.values().enumerate() {
        if i > 0 {
            out.push(b',');
        }
        object.write_item(&mut out);
    }
    Bytes::from(out)
}
