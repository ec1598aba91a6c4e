//! Queues the state of an object in each watch event, for a reader that follows the objects itself.

use std::{collections::VecDeque, sync::Arc};

use super::tracked_object::TrackedObject;

const MAX_EVENTS: usize = 1_000_000;
const MAX_CAPTURE_BYTES: usize = 256 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectEvent {
    pub namespace: Arc<str>,
    pub name: String,
    pub uid: String,
    /// In nanoseconds since the tracker's epoch.
    pub received_ns: u64,
    /// See [`super::MilestoneTimestamp::is_exact`].
    pub is_exact: bool,
    pub is_deleted: bool,
    /// One bit for each milestone that this state satisfies.
    pub satisfied: u64,
    /// The JSON text of each capture, or an empty string.
    pub captures: Vec<String>,
}

impl ObjectEvent {
    /// Creates an inexact event without captures.
    pub(super) fn new(object: &TrackedObject, received_ns: u64) -> Self {
        Self {
            namespace: Arc::clone(&object.namespace),
            name: object.name.to_string(),
            uid: object.uid.to_string(),
            received_ns,
            is_exact: false,
            is_deleted: !object.alive,
            satisfied: object.satisfied,
            captures: vec![String::new(); object.captures.len()],
        }
    }

    fn capture_bytes(&self) -> usize {
        self.captures.iter().map(String::len).sum()
    }
}

#[derive(Debug, Default)]
pub(super) struct EventFeed {
    events: VecDeque<ObjectEvent>,
    capture_bytes: usize,
    has_overflowed: bool,
}

impl EventFeed {
    pub(super) fn push(&mut self, event: ObjectEvent) {
        self.has_overflowed |=
            self.events.len() >= MAX_EVENTS || self.capture_bytes >= MAX_CAPTURE_BYTES;
        if !self.has_overflowed {
            self.capture_bytes += event.capture_bytes();
            self.events.push_back(event);
        }
    }

    /// Removes up to `max` of the oldest events, and stops once their captures have `capture_bytes`. Returns `None` once an
    /// event has been lost.
    pub(super) fn take(&mut self, max: usize, capture_bytes: usize) -> Option<Vec<ObjectEvent>> {
        let (mut events, mut bytes) = (Vec::new(), 0);
        while events.len() < max
            && bytes < capture_bytes
            && let Some(event) = self.events.pop_front()
        {
            bytes += event.capture_bytes();
            events.push(event);
        }
        self.capture_bytes -= bytes;
        (!self.has_overflowed).then_some(events)
    }
}
