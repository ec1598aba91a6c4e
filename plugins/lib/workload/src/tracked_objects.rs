//! Reads the objects that a tracker has recorded.

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectWrites};

/// Returns the run's writes to each object, in the order of [`Tracker::all_records`].
pub fn writes(tracker: &Tracker) -> impl Iterator<Item = ObjectWrites> {
    let mut offset = 0;
    let pages = std::iter::from_fn(move || {
        let page = tracker.writes(offset);
        offset += page.len() as u64;
        (!page.is_empty()).then_some(page)
    });
    pages.flatten()
}

/// Returns the timestamp of a milestone.
pub fn stamp(object: &ObjectRecord, milestone: usize) -> Timestamp {
    object
        .timestamps
        .get(milestone)
        .copied()
        .unwrap_or(Timestamp::at(0))
}

/// Returns the latency between two milestones, or the reason why it is unknown at `now_ns`.
pub fn sample(object: &ObjectRecord, from: usize, to: usize, now_ns: u64) -> LatencySample {
    LatencySample::between(&stamp(object, from), &stamp(object, to), now_ns)
}

/// Returns the time from an object's first milestone to `end_ns`, or `None` if the object has reached `milestone`.
pub fn pending_age_ns(object: &ObjectRecord, milestone: usize, end_ns: u64) -> Option<u64> {
    let created_ns = object.timestamps.first()?.received_ns;
    let is_pending = !object.timestamps.get(milestone)?.is_reached();
    is_pending.then(|| end_ns.saturating_sub(created_ns))
}

/// Returns the value of a captured field, or null if the object does not have it.
pub fn capture(object: &ObjectRecord, index: usize) -> Value {
    let json = object.captures.get(index).map_or("", String::as_str);
    serde_json::from_str(json).unwrap_or_default()
}
