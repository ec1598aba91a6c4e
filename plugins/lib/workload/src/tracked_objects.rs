//! Reads the objects that a tracker has recorded.

use kperf_sdk::benchmark::prelude::*;

/// Returns all objects, including deleted ones, in the order in which they were first seen.
pub fn objects(tracker: &Tracker) -> impl Iterator<Item = Tracked> {
    let mut offset = 0;
    let pages = std::iter::from_fn(move || {
        let page = tracker.objects(offset);
        offset += page.len() as u64;
        (!page.is_empty()).then_some(page)
    });
    pages.flatten()
}

/// Returns the value of a captured field, or null if the object does not have it.
pub fn capture(object: &Tracked, index: usize) -> Value {
    let json = object.captures.get(index).map_or("", String::as_str);
    serde_json::from_str(json).unwrap_or_default()
}
