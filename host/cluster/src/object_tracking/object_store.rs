//! The tracker's state: every object, its timestamps, and the counters. Consumes watch events and list pages, and does
//! no I/O.
//!
//! A *milestone* is a state whose first occurrence is timestamped, such as a pod being ready. A *capture* is a field whose
//! latest value is stored. *Slots* hold the JSON text of the fields that the plan extracts from an object.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use serde::Deserialize;

use super::{
    chunked_vec::ChunkedVec,
    compiled_spec::{self, Plan},
    error::TrackError,
    event_feed::{EventFeed, ObjectEvent},
    field_extractor,
    json_scanner::unquote,
    milestone_check,
    options::TrackOptions,
    spec::TrackSpec,
    string_interner::Interner,
    tracked_object::{MilestoneTimestamp, ObjectRecord, TrackedObject, Uid},
};
use crate::object_tracking::request_timing::fallback_uid;

/// The time between two events of one burst is not measured. A burst lasts as long as the tracker has a backlog, so events
/// that are read further apart than this count as separate bursts.
const MAX_BURST_NS: u64 = 100_000_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of objects observed so far, including deleted ones.
    pub seen: u64,
    /// The number of objects that currently exist.
    pub alive: u64,
    /// For each milestone, the number of objects that have reached it.
    pub reached: Vec<u64>,
    /// For each milestone, the number of objects that currently satisfy it: they exist and pass its checks or, for a
    /// `deleted` milestone, they have been deleted.
    pub current: Vec<u64>,
    /// Watch events for objects, excluding bookmarks.
    pub events: u64,
    pub bookmarks: u64,
    /// Watches opened after the first.
    pub reconnects: u64,
    /// Lists completed after the first.
    pub relists: u64,
    /// Events and list pages that could not be parsed.
    pub malformed: u64,
    /// Requests and watches that failed, for any reason.
    pub failures: u64,
    /// Captured values that were dropped because the size limit was reached.
    pub captures_dropped: u64,
    pub last_failure: Option<Arc<str>>,
    /// The number of pods that the scheduler cannot place on a node.
    pub unschedulable: u64,
    /// The scheduler's message for the most recent unschedulable pod.
    pub unschedulable_reason: Option<Arc<str>>,
}

impl Counts {
    /// Describes the unschedulable pods: `12 pods are unschedulable: 0/3 nodes are available: 3 Insufficient cpu`.
    pub fn unschedulable_summary(&self) -> Option<String> {
        let reason = self
            .unschedulable_reason
            .as_deref()
            .filter(|_| self.unschedulable > 0)?;
        // The text after the first sentence is about preemption.
        let reason = reason
            .split(". ")
            .next()
            .unwrap_or(reason)
            .trim_end_matches('.');
        let pods = match self.unschedulable {
            1 => "1 pod is".to_owned(),
            pods => format!("{pods} pods are"),
        };
        Some(format!("{pods} unschedulable: {reason}"))
    }
}

#[derive(Debug)]
pub enum LineError {
    /// The input is not a valid event. Contains the reason.
    Malformed(String),
    /// An event of type ERROR.
    Status {
        /// HTTP status in the event; 0 if there is none.
        code: u16,
        message: String,
    },
    LimitExceeded(TrackError),
}

/// How an object update was received, which determines whether its timestamp is exact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateSource {
    /// From an open watch. Only this timestamp is exact.
    Live,
    /// Replayed after the watch reconnected.
    Resumed,
    /// From a list before the first watch.
    Initial,
    /// From a later list.
    Relist,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadTime {
    pub(crate) at_ns: u64,
    /// The time at which the first event of this burst was read. A burst consists of events that were available
    /// together.
    pub(crate) burst_start_ns: u64,
    /// Whether the event may have waited for a pause or a backlog of the tracker.
    pub(crate) is_late: bool,
}

impl ReadTime {
    fn single(at_ns: u64) -> Self {
        Self {
            at_ns,
            burst_start_ns: at_ns,
            is_late: false,
        }
    }
}

#[derive(Deserialize)]
struct ErrorEvent<'a> {
    #[serde(borrow)]
    object: ErrorStatus<'a>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct ErrorStatus<'a> {
    code: u16,
    #[serde(borrow)]
    reason: Cow<'a, str>,
    #[serde(borrow)]
    message: Cow<'a, str>,
}

/// The tracker's state without network I/O: it consumes JSON text and produces counts and records.
#[derive(Debug)]
pub struct ObjectStore {
    name: String,
    plan: Arc<Plan>,
    max_objects: usize,
    objects: ChunkedVec<TrackedObject>,
    /// The position of each object in `objects`. A hash table would pause the tracker whenever it doubles.
    index: BTreeMap<Uid, u32>,
    namespaces: BTreeSet<Arc<str>>,
    captured: Interner,
    /// The queue for [`Self::take_events`], set by its first call. From then on, captures go into the queued events instead of
    /// the objects, and objects are removed when they are deleted.
    feed: Option<EventFeed>,
    pub(crate) counts: Counts,
    /// The sequence number of the latest list, used to detect objects that are missing from it.
    list_generation: u32,
    /// All updates up to this resource version have been applied.
    pub(crate) resource_version: String,
    /// The highest resource version of an object in any list.
    pub(crate) highest_listed_version: u64,
}

impl ObjectStore {
    pub fn new(spec: &TrackSpec, options: &TrackOptions) -> Result<Self, TrackError> {
        let plan = Plan::compile(spec)?;
        let counts = Counts {
            reached: vec![0; plan.milestones.len()],
            current: vec![0; plan.milestones.len()],
            ..Counts::default()
        };
        Ok(Self {
            name: spec.name.clone(),
            plan: Arc::new(plan),
            // Object indices are 32 bits wide.
            max_objects: options.max_objects.min(u32::MAX as usize),
            objects: ChunkedVec::new(),
            index: BTreeMap::new(),
            namespaces: BTreeSet::new(),
            captured: Interner::new(options.max_capture_bytes),
            feed: None,
            counts,
            list_generation: 0,
            resource_version: String::new(),
            highest_listed_version: 0,
        })
    }

    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    pub(crate) fn milestone_count(&self) -> usize {
        self.plan.milestones.len()
    }

    /// Returns records in the order in which the objects were first observed. The range is clamped to the number of
    /// objects.
    pub fn objects(&self, range: Range<usize>) -> Vec<ObjectRecord> {
        let end = range.end.min(self.objects.len());
        (range.start..end)
            .filter_map(|index| self.objects.get(index))
            .map(TrackedObject::to_record)
            .collect()
    }

    /// Removes up to `max` of the events since the first call.
    pub fn take_events(
        &mut self,
        max: usize,
        capture_bytes: usize,
    ) -> Result<Vec<ObjectEvent>, TrackError> {
        let events = self.feed.get_or_insert_default().take(max, capture_bytes);
        events.ok_or_else(|| TrackError::TooManyEvents {
            name: self.name.clone(),
        })
    }

    /// Applies one watch event that was read `received_ns` after the epoch. On error, the store is unchanged.
    pub fn apply_event(&mut self, line: &[u8], received_ns: u64) -> Result<(), LineError> {
        self.apply_line(line, ReadTime::single(received_ns), &mut |_| {
            UpdateSource::Live
        })
    }

    /// Applies one watch event. `origin` maps the event's resource version to the way in which the event was received.
    pub(crate) fn apply_line(
        &mut self,
        line: &[u8],
        read_time: ReadTime,
        origin: &mut dyn FnMut(&str) -> UpdateSource,
    ) -> Result<(), LineError> {
        let malformed = |reason: String| LineError::Malformed(reason);
        let line = std::str::from_utf8(line).map_err(|error| malformed(error.to_string()))?;
        let plan = Arc::clone(&self.plan);
        let event = field_extractor::parse_event(&plan, line)
            .map_err(|error| malformed(error.to_string()))?;
        let version =
            slot_string(&event.slots, compiled_spec::RESOURCE_VERSION).unwrap_or_default();
        match event.kind {
            "ADDED" | "MODIFIED" | "DELETED" => {
                self.apply_update(
                    &plan,
                    &event.slots,
                    event.kind == "DELETED",
                    read_time,
                    origin(&version),
                )?;
                self.counts.events += 1;
            }
            "BOOKMARK" => self.counts.bookmarks += 1,
            "ERROR" => {
                let status = serde_json::from_str::<ErrorEvent<'_>>(line)
                    .map_err(|error| malformed(error.to_string()))?
                    .object;
                let is_expired = matches!(&*status.reason, "Expired" | "Gone");
                return Err(LineError::Status {
                    code: if is_expired { 410 } else { status.code },
                    message: status.message.into_owned(),
                });
            }
            other => return Err(malformed(format!("unknown event type {other:?}"))),
        }
        if !version.is_empty() {
            self.resource_version.clear();
            self.resource_version.push_str(&version);
        }
        Ok(())
    }

    /// Starts a list. Objects that appear in none of its pages are treated as deleted.
    pub(crate) fn start_list(&mut self) {
        self.list_generation = self.list_generation.wrapping_add(1);
    }

    pub(crate) fn apply_page(
        &mut self,
        body: &[u8],
        received_ns: u64,
        origin: UpdateSource,
    ) -> Result<field_extractor::PageMeta, LineError> {
        let malformed = |reason: String| LineError::Malformed(reason);
        let text = std::str::from_utf8(body).map_err(|error| malformed(error.to_string()))?;
        let plan = Arc::clone(&self.plan);
        let mut result = Ok(());
        let meta = field_extractor::parse_page(&plan, text, &mut |slots| {
            if result.is_ok() {
                let version = slot_string(slots, compiled_spec::RESOURCE_VERSION);
                let version = version.and_then(|text| text.parse().ok()).unwrap_or(0);
                self.highest_listed_version = self.highest_listed_version.max(version);
                let is_deleted = false;
                result = self.apply_update(
                    &plan,
                    slots,
                    is_deleted,
                    ReadTime::single(received_ns),
                    origin,
                );
            }
        })
        .map_err(|error| malformed(error.to_string()))?;
        result?;
        if meta.resource_version.is_empty() {
            return Err(malformed("the list has no resourceVersion".into()));
        }
        Ok(meta)
    }

    /// Finishes a list. Objects that are missing from it were deleted while no watch was open.
    pub(crate) fn finish_list(&mut self, resource_version: String, received_ns: u64) {
        let plan = Arc::clone(&self.plan);
        // Iterate backwards, because `remove` moves the last object into the gap.
        for index in (0..self.objects.len()).rev() {
            if let Some(object) = self.objects.get_mut(index)
                && object.alive
                && object.list_generation != self.list_generation
            {
                infer_deletion(object, &plan, &mut self.counts, received_ns);
                if let Some(feed) = &mut self.feed {
                    feed.push(ObjectEvent::new(object, received_ns));
                    self.remove(index);
                }
            }
        }
        self.resource_version = resource_version;
    }

    fn apply_update(
        &mut self,
        plan: &Plan,
        slots: &[Option<&str>],
        is_deleted: bool,
        read_time: ReadTime,
        origin: UpdateSource,
    ) -> Result<(), LineError> {
        let index = self.find_or_insert(plan, slots)?;
        let Some(object) = self.objects.get_mut(index) else {
            return Ok(());
        };
        object.list_generation = self.list_generation;
        let is_alive = !is_deleted;
        if object.alive != is_alive {
            object.alive = is_alive;
            if is_deleted {
                self.counts.alive -= 1;
            } else {
                self.counts.alive += 1;
            }
        }
        let timestamps = object.timestamps.iter().flatten();
        let previous_burst_ns = timestamps.map(|timestamp| timestamp.burst_ns).max();
        let burst_start_ns = read_time
            .burst_start_ns
            .max(read_time.at_ns.saturating_sub(MAX_BURST_NS));
        // `Some` if the object reached its previous milestone in the same burst as this event.
        let same_burst_ns =
            previous_burst_ns.filter(|previous_burst_ns| *previous_burst_ns >= burst_start_ns);
        object.was_seen_late |= previous_burst_ns.is_none() && read_time.is_late;
        // The event ends a latency if it reaches a milestone, other than a deletion, in a later burst than the previous one.
        let (mut ends_latency, mut satisfied) = (false, 0);
        let counters = self.counts.reached.iter_mut().zip(&mut self.counts.current);
        for (i, ((milestone, timestamp), (reached, current))) in plan
            .milestones
            .iter()
            .zip(&mut object.timestamps)
            .zip(counters)
            .enumerate()
        {
            let is_satisfied = if milestone.deleted {
                is_deleted
            } else {
                milestone
                    .checks
                    .iter()
                    .all(|check| check.is_satisfied(slots))
            };
            satisfied |= u64::from(is_satisfied) << i;
            let api_unix_us = || milestone.api_time.and_then(|slot| api_time(slots, slot));
            match timestamp {
                None if is_satisfied => {
                    *reached += 1;
                    ends_latency |= previous_burst_ns.is_some()
                        && same_burst_ns.is_none()
                        && !milestone.deleted;
                    *timestamp = Some(MilestoneTimestamp {
                        received_ns: read_time.at_ns,
                        burst_ns: same_burst_ns.unwrap_or(read_time.at_ns),
                        same_burst: same_burst_ns.is_some(),
                        late: false,
                        api_unix_us: api_unix_us(),
                        initial: origin == UpdateSource::Initial,
                        inferred: origin == UpdateSource::Relist,
                        resumed: origin == UpdateSource::Resumed,
                    });
                }
                // The API may set a milestone's time field later than the state itself. Once the object has left the
                // milestone, the field refers to a different transition.
                Some(timestamp)
                    if is_satisfied
                        && timestamp.api_unix_us.is_none()
                        && object.satisfied & 1 << i != 0 =>
                {
                    timestamp.api_unix_us = api_unix_us();
                }
                _ => {}
            }
            // A deleted object satisfies only `deleted` milestones, but its final event may still have reached others.
            update_bit(
                &mut object.satisfied,
                i,
                is_satisfied && (milestone.deleted || !is_deleted),
                current,
            );
        }
        if ends_latency && object.was_seen_late {
            flag_creation_as_late(object, plan);
        }
        let unschedulable_reason = plan
            .unschedulable_slot
            .and_then(|slot| slot_string(slots, slot))
            .filter(|reason| !is_deleted && !reason.is_empty());
        set_unschedulable(object, &mut self.counts, unschedulable_reason.is_some());
        if unschedulable_reason.is_some()
            && self.counts.unschedulable_reason.as_deref() != unschedulable_reason.as_deref()
        {
            self.counts.unschedulable_reason = unschedulable_reason.map(Arc::from);
        }
        if let Some(feed) = &mut self.feed {
            let values = plan
                .captures
                .iter()
                .map(|slot| milestone_check::slot_value(slots, *slot));
            feed.push(ObjectEvent {
                is_exact: origin == UpdateSource::Live,
                satisfied,
                captures: values
                    .map(|json| json.unwrap_or_default().to_owned())
                    .collect(),
                ..ObjectEvent::new(object, read_time.at_ns)
            });
            if is_deleted {
                self.remove(index);
            }
            return Ok(());
        }
        for (slot, stored) in plan.captures.iter().zip(&mut object.captures) {
            let value = milestone_check::slot_value(slots, *slot);
            if stored.as_deref() != value {
                *stored = value.and_then(|value| self.captured.intern(value));
                if value.is_some() && stored.is_none() {
                    self.counts.captures_dropped += 1;
                }
            }
        }
        Ok(())
    }

    fn remove(&mut self, index: usize) {
        let Some(removed) = self.objects.swap_remove(index) else {
            return;
        };
        let position = self.index.remove(&removed.uid);
        if let Some((moved, position)) = self.objects.get(index).zip(position) {
            self.index.insert(moved.uid.clone(), position);
        }
    }

    /// Returns the index of the object in `slots`, and inserts the object if it is new.
    fn find_or_insert(&mut self, plan: &Plan, slots: &[Option<&str>]) -> Result<usize, LineError> {
        let name = slot_string(slots, compiled_spec::NAME).unwrap_or_default();
        let namespace = slot_string(slots, compiled_spec::NAMESPACE).unwrap_or_default();
        if name.is_empty() {
            return Err(LineError::Malformed("the object has no name".into()));
        }
        let uid = match slot_string(slots, compiled_spec::UID).filter(|uid| !uid.is_empty()) {
            Some(uid) => Uid::new(&uid),
            // Some aggregated APIs serve objects without a UID, so fall back to the name.
            None => Uid::Text(fallback_uid(&namespace, &name).into()),
        };
        if let Some(index) = self.index.get(&uid) {
            return Ok(*index as usize);
        }
        let index = self.objects.len();
        let Some(compact_index) = u32::try_from(index)
            .ok()
            .filter(|_| index < self.max_objects)
        else {
            return Err(LineError::LimitExceeded(TrackError::TooManyObjects {
                name: self.name.clone(),
                limit: self.max_objects,
            }));
        };
        let namespace = match self.namespaces.get(&*namespace) {
            Some(existing) => Arc::clone(existing),
            None => {
                let shared: Arc<str> = Arc::from(&*namespace);
                self.namespaces.insert(Arc::clone(&shared));
                shared
            }
        };
        self.objects.push(TrackedObject {
            uid: uid.clone(),
            namespace,
            name: name.into(),
            alive: true,
            is_unschedulable: false,
            was_seen_late: false,
            list_generation: self.list_generation,
            satisfied: 0,
            timestamps: vec![None; plan.milestones.len()].into(),
            captures: vec![None; plan.captures.len()].into(),
        });
        self.index.insert(uid, compact_index);
        self.counts.seen += 1;
        self.counts.alive += 1;
        Ok(index)
    }
}

/// Marks the milestones without checks, which the object's first event reaches. That event was read late, so a latency that
/// starts at it would be too low.
fn flag_creation_as_late(object: &mut TrackedObject, plan: &Plan) {
    for (milestone, timestamp) in plan.milestones.iter().zip(&mut object.timestamps) {
        if let Some(timestamp) = timestamp {
            timestamp.late = milestone.checks.is_empty() && !milestone.deleted;
        }
    }
}

/// Marks an object as deleted although no DELETED event was received.
fn infer_deletion(object: &mut TrackedObject, plan: &Plan, counts: &mut Counts, received_ns: u64) {
    object.alive = false;
    counts.alive -= 1;
    set_unschedulable(object, counts, false);
    let counters = counts.reached.iter_mut().zip(&mut counts.current);
    for (i, ((milestone, timestamp), (reached, current))) in plan
        .milestones
        .iter()
        .zip(&mut object.timestamps)
        .zip(counters)
        .enumerate()
    {
        if milestone.deleted && timestamp.is_none() {
            *reached += 1;
            *timestamp = Some(MilestoneTimestamp {
                received_ns,
                burst_ns: received_ns,
                same_burst: false,
                late: false,
                api_unix_us: None,
                initial: false,
                inferred: true,
                resumed: false,
            });
        }
        update_bit(&mut object.satisfied, i, milestone.deleted, current);
    }
}

fn set_unschedulable(object: &mut TrackedObject, counts: &mut Counts, is_unschedulable: bool) {
    counts.unschedulable += u64::from(is_unschedulable);
    counts.unschedulable -= u64::from(object.is_unschedulable);
    object.is_unschedulable = is_unschedulable;
}

/// Sets or clears a bit, and updates the count of objects that have the bit set.
fn update_bit(bits: &mut u64, bit: usize, value: bool, count: &mut u64) {
    let mask = 1 << bit;
    match (*bits & mask != 0, value) {
        (false, true) => *count += 1,
        (true, false) => *count -= 1,
        _ => {}
    }
    if value {
        *bits |= mask;
    } else {
        *bits &= !mask;
    }
}

fn slot_string<'a>(slots: &[Option<&'a str>], slot: usize) -> Option<Cow<'a, str>> {
    unquote(milestone_check::slot_value(slots, slot)?)
}

fn api_time(slots: &[Option<&str>], slot: usize) -> Option<i64> {
    let time: jiff::Timestamp = slot_string(slots, slot)?.parse().ok()?;
    Some(time.as_microsecond())
}

#[cfg(test)]
mod tests;
