//! Reads the objects that a tracker has recorded.

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectWrites};

/// Returns all objects, including deleted ones, in the order in which they were first seen.
pub fn objects(tracker: &Tracker) -> impl Iterator<Item = Tracked> {
    all_pages(|offset| tracker.objects(offset))
}

/// Returns the run's writes to each object, in the order of [`objects`].
pub fn writes(tracker: &Tracker) -> impl Iterator<Item = ObjectWrites> {
    all_pages(|offset| tracker.writes(offset))
}

fn all_pages<T>(read_page: impl Fn(u64) -> Vec<T>) -> impl Iterator<Item = T> {
    let mut offset = 0;
    let pages = std::iter::from_fn(move || {
        let page = read_page(offset);
        offset += page.len() as u64;
        (!page.is_empty()).then_some(page)
    });
    pages.flatten()
}

/// Returns the time from an object's first milestone to `end_ns`, or `None` if the object has reached `milestone`.
pub fn pending_age_ns(object: &Tracked, milestone: usize, end_ns: u64) -> Option<u64> {
    let created_ns = object.stamps.first()?.received_ns;
    let is_pending = object.stamps.get(milestone)?.received_ns == 0;
    is_pending.then(|| end_ns.saturating_sub(created_ns))
}

/// Returns the value of a captured field, or null if the object does not have it.
pub fn capture(object: &Tracked, index: usize) -> Value {
    let json = object.captures.get(index).map_or("", String::as_str);
    serde_json::from_str(json).unwrap_or_default()
}
