//! The tracker's state: every object, its timestamps, and the counters. Consumes watch events and list pages, and does
//! no I/O.

use std::{
    borrow::Cow,
    collections::{HashMap, HashSet},
    ops::Range,
    sync::Arc,
};

use serde::Deserialize;

use super::{
    check,
    error::TrackError,
    extract,
    intern::Interner,
    object::{Object, ObjectRecord, Stamp, Uid},
    options::TrackOptions,
    plan::{self, Plan},
    spec::TrackSpec,
};
use crate::track::stamps::uid_by_name;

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
    pub now: Vec<u64>,
    /// Watch events for objects, excluding bookmarks.
    pub events: u64,
    pub bookmarks: u64,
    /// Watches opened after the first.
    pub reconnects: u64,
    /// Lists completed after the first.
    pub relists: u64,
    /// Events and list pages that could not be parsed.
    pub garbage: u64,
    /// Requests and watches that failed, for any reason.
    pub failures: u64,
    /// Captured values that were dropped because the size limit was reached.
    pub captures_dropped: u64,
    pub last_failure: Option<Arc<str>>,
    /// The number of pods that the scheduler cannot place on a node.
    pub lack_node: u64,
    /// The scheduler's message for the most recent unschedulable pod.
    pub why_no_node: Option<Arc<str>>,
}

impl Counts {
    /// Describes the unschedulable pods: `12 pods are unschedulable: 0/3 nodes are available: 3 Insufficient cpu`.
    pub fn without_node(&self) -> Option<String> {
        let why = self.why_no_node.as_deref().filter(|_| self.lack_node > 0)?;
        // The text after the first sentence is about preemption.
        let why = why.split(". ").next().unwrap_or(why).trim_end_matches('.');
        let pods = match self.lack_node {
            1 => "1 pod is".to_owned(),
            pods => format!("{pods} pods are"),
        };
        Some(format!("{pods} unschedulable: {why}"))
    }
}

#[derive(Debug)]
pub enum LineError {
    /// The input is not a valid event. Contains the reason.
    Garbage(String),
    /// An event of type ERROR.
    Status {
        /// HTTP status in the event; 0 if there is none.
        code: u16,
        message: String,
    },
    Limit(TrackError),
}

/// How an object update was received, which determines whether its timestamp is exact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Live,
    Resumed,
    Initial,
    Relist,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    pub(crate) at_ns: u64,
    /// The time at which the first event of this burst was read. A burst consists of events that were available
    /// together.
    pub(crate) since_ns: u64,
}

impl Read {
    fn alone(at_ns: u64) -> Self {
        Self {
            at_ns,
            since_ns: at_ns,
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
pub struct Ledger {
    name: String,
    plan: Arc<Plan>,
    max_objects: usize,
    objects: Vec<Object>,
    index: HashMap<Uid, u32>,
    namespaces: HashSet<Arc<str>>,
    captured: Interner,
    pub(crate) counts: Counts,
    /// The sequence number of the latest list, used to detect objects that are missing from it.
    round: u32,
    /// All updates up to this resource version have been applied.
    pub(crate) resource_version: String,
}

impl Ledger {
    pub fn new(spec: &TrackSpec, options: &TrackOptions) -> Result<Self, TrackError> {
        let plan = Plan::compile(spec)?;
        let counts = Counts {
            reached: vec![0; plan.goals.len()],
            now: vec![0; plan.goals.len()],
            ..Counts::default()
        };
        Ok(Self {
            name: spec.name.clone(),
            plan: Arc::new(plan),
            // Object indices are 32 bits wide.
            max_objects: options.max_objects.min(u32::MAX as usize),
            objects: Vec::new(),
            index: HashMap::new(),
            namespaces: HashSet::new(),
            captured: Interner::new(options.max_capture_bytes),
            counts,
            round: 0,
            resource_version: String::new(),
        })
    }

    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    pub(crate) fn milestones(&self) -> usize {
        self.plan.goals.len()
    }

    /// Returns records in the order in which the objects were first observed. The range is clamped to the number of
    /// objects.
    pub fn objects(&self, range: Range<usize>) -> Vec<ObjectRecord> {
        let end = range.end.min(self.objects.len());
        self.objects
            .get(range.start..end)
            .unwrap_or_default()
            .iter()
            .map(Object::record)
            .collect()
    }

    /// Applies one watch event that was read `received_ns` after the epoch. On error, the store is unchanged.
    pub fn event(&mut self, line: &[u8], received_ns: u64) -> Result<(), LineError> {
        self.line(line, Read::alone(received_ns), &mut |_| Origin::Live)
    }

    /// Applies one watch event. `origin` maps the event's resource version to the way in which the event was received.
    pub(crate) fn line(
        &mut self,
        line: &[u8],
        read: Read,
        origin: &mut dyn FnMut(&str) -> Origin,
    ) -> Result<(), LineError> {
        let garbage = |reason: String| LineError::Garbage(reason);
        let line = std::str::from_utf8(line).map_err(|error| garbage(error.to_string()))?;
        let plan = Arc::clone(&self.plan);
        let event = extract::event(&plan, line).map_err(|error| garbage(error.to_string()))?;
        let revision = text(&event.slots, plan::RESOURCE_VERSION).unwrap_or_default();
        match event.kind {
            "ADDED" | "MODIFIED" | "DELETED" => {
                self.enter(
                    &plan,
                    &event.slots,
                    event.kind == "DELETED",
                    read,
                    origin(&revision),
                )?;
                self.counts.events += 1;
            }
            "BOOKMARK" => self.counts.bookmarks += 1,
            "ERROR" => {
                let status = serde_json::from_str::<ErrorEvent<'_>>(line)
                    .map_err(|error| garbage(error.to_string()))?
                    .object;
                let gone = matches!(&*status.reason, "Expired" | "Gone");
                return Err(LineError::Status {
                    code: if gone { 410 } else { status.code },
                    message: status.message.into_owned(),
                });
            }
            other => return Err(garbage(format!("unknown event type {other:?}"))),
        }
        if !revision.is_empty() {
            self.resource_version.clear();
            self.resource_version.push_str(&revision);
        }
        Ok(())
    }

    /// Starts a list. Objects that appear in none of its pages are treated as deleted.
    pub(crate) fn begin_list(&mut self) {
        self.round = self.round.wrapping_add(1);
    }

    pub(crate) fn page(
        &mut self,
        body: &[u8],
        received_ns: u64,
        origin: Origin,
    ) -> Result<extract::PageMeta, LineError> {
        let garbage = |reason: String| LineError::Garbage(reason);
        let text = std::str::from_utf8(body).map_err(|error| garbage(error.to_string()))?;
        let plan = Arc::clone(&self.plan);
        let mut result = Ok(());
        let meta = extract::page(&plan, text, &mut |slots| {
            if result.is_ok() {
                result = self.enter(&plan, slots, false, Read::alone(received_ns), origin);
            }
        })
        .map_err(|error| garbage(error.to_string()))?;
        result?;
        if meta.resource_version.is_empty() {
            return Err(garbage("the list has no resourceVersion".into()));
        }
        Ok(meta)
    }

    /// Finishes a list. Objects that are missing from it were deleted while no watch was open.
    pub(crate) fn end_list(&mut self, resource_version: String, received_ns: u64) {
        let plan = Arc::clone(&self.plan);
        for object in &mut self.objects {
            if object.alive && object.round != self.round {
                gone(object, &plan, &mut self.counts, received_ns);
            }
        }
        self.resource_version = resource_version;
    }

    fn enter(
        &mut self,
        plan: &Plan,
        slots: &[Option<&str>],
        gone: bool,
        read: Read,
        origin: Origin,
    ) -> Result<(), LineError> {
        let index = self.find(plan, slots)?;
        let Some(object) = self.objects.get_mut(index) else {
            return Ok(());
        };
        object.round = self.round;
        if object.alive == gone {
            object.alive = !gone;
            if gone {
                self.counts.alive -= 1;
            } else {
                self.counts.alive += 1;
            }
        }
        let known = object.stamps.iter().flatten();
        let last_ns = known.map(|stamp| stamp.received_ns).max();
        let together_ns = last_ns.filter(|last_ns| *last_ns >= read.since_ns);
        let sums = self.counts.reached.iter_mut().zip(&mut self.counts.now);
        for (i, ((goal, stamp), (reached, now))) in plan
            .goals
            .iter()
            .zip(&mut object.stamps)
            .zip(sums)
            .enumerate()
        {
            let holds = if goal.deleted {
                gone
            } else {
                goal.checks.iter().all(|check| check.holds(slots))
            };
            let api_unix_us = || goal.api_time.and_then(|slot| api_time(slots, slot));
            match stamp {
                None if holds => {
                    *reached += 1;
                    *stamp = Some(Stamp {
                        received_ns: together_ns.unwrap_or(read.at_ns),
                        together: together_ns.is_some(),
                        api_unix_us: api_unix_us(),
                        initial: origin == Origin::Initial,
                        inferred: origin == Origin::Relist,
                        resumed: origin == Origin::Resumed,
                    });
                }
                // The API may set a milestone's time field later than the state itself. Once the object has left the
                // milestone, the field refers to a different transition.
                Some(stamp)
                    if holds && stamp.api_unix_us.is_none() && object.holds & 1 << i != 0 =>
                {
                    stamp.api_unix_us = api_unix_us();
                }
                _ => {}
            }
            // A deleted object satisfies only `deleted` milestones, but its final event may still have reached others.
            set(&mut object.holds, i, holds && (goal.deleted || !gone), now);
        }
        let why = plan.no_node.and_then(|slot| text(slots, slot));
        let why = why.filter(|why| !gone && !why.is_empty());
        set_lacks_node(object, &mut self.counts, why.is_some());
        if why.is_some() && self.counts.why_no_node.as_deref() != why.as_deref() {
            self.counts.why_no_node = why.map(Arc::from);
        }
        for (slot, kept) in plan.captures.iter().zip(&mut object.captures) {
            let value = check::value(slots, *slot);
            if kept.as_deref() != value {
                *kept = value.and_then(|value| self.captured.get(value));
                if value.is_some() && kept.is_none() {
                    self.counts.captures_dropped += 1;
                }
            }
        }
        Ok(())
    }

    /// Returns the index of the object in `slots`, and inserts the object if it is new.
    fn find(&mut self, plan: &Plan, slots: &[Option<&str>]) -> Result<usize, LineError> {
        let name = text(slots, plan::NAME).unwrap_or_default();
        let namespace = text(slots, plan::NAMESPACE).unwrap_or_default();
        if name.is_empty() {
            return Err(LineError::Garbage("the object has no name".into()));
        }
        let uid = match text(slots, plan::UID).filter(|uid| !uid.is_empty()) {
            Some(uid) => Uid::new(&uid),
            // Some aggregated APIs serve objects without a UID, so fall back to the name.
            None => Uid::Text(uid_by_name(&namespace, &name).into()),
        };
        if let Some(index) = self.index.get(&uid) {
            return Ok(*index as usize);
        }
        let index = self.objects.len();
        let Some(number) = u32::try_from(index)
            .ok()
            .filter(|_| index < self.max_objects)
        else {
            return Err(LineError::Limit(TrackError::TooManyObjects {
                name: self.name.clone(),
                limit: self.max_objects,
            }));
        };
        let namespace = match self.namespaces.get(&*namespace) {
            Some(known) => Arc::clone(known),
            None => {
                let new: Arc<str> = Arc::from(&*namespace);
                self.namespaces.insert(Arc::clone(&new));
                new
            }
        };
        self.objects.push(Object {
            uid: uid.clone(),
            namespace,
            name: name.into(),
            alive: true,
            lacks_node: false,
            round: self.round,
            holds: 0,
            stamps: vec![None; plan.goals.len()].into(),
            captures: vec![None; plan.captures.len()].into(),
        });
        self.index.insert(uid, number);
        self.counts.seen += 1;
        self.counts.alive += 1;
        Ok(index)
    }
}

/// Marks an object as deleted although no DELETED event was received.
fn gone(object: &mut Object, plan: &Plan, counts: &mut Counts, received_ns: u64) {
    object.alive = false;
    counts.alive -= 1;
    set_lacks_node(object, counts, false);
    let sums = counts.reached.iter_mut().zip(&mut counts.now);
    for (i, ((goal, stamp), (reached, now))) in plan
        .goals
        .iter()
        .zip(&mut object.stamps)
        .zip(sums)
        .enumerate()
    {
        if goal.deleted && stamp.is_none() {
            *reached += 1;
            *stamp = Some(Stamp {
                received_ns,
                together: false,
                api_unix_us: None,
                initial: false,
                inferred: true,
                resumed: false,
            });
        }
        set(&mut object.holds, i, goal.deleted, now);
    }
}

fn set_lacks_node(object: &mut Object, counts: &mut Counts, lacks_node: bool) {
    counts.lack_node += u64::from(lacks_node);
    counts.lack_node -= u64::from(object.lacks_node);
    object.lacks_node = lacks_node;
}

/// Sets or clears a bit, and updates the count of objects that have the bit set.
fn set(holds: &mut u64, bit: usize, value: bool, sum: &mut u64) {
    let mask = 1 << bit;
    match (*holds & mask != 0, value) {
        (false, true) => *sum += 1,
        (true, false) => *sum -= 1,
        _ => {}
    }
    if value {
        *holds |= mask;
    } else {
        *holds &= !mask;
    }
}

fn text<'a>(slots: &[Option<&'a str>], slot: usize) -> Option<Cow<'a, str>> {
    let json = check::value(slots, slot)?;
    match check::plain(json) {
        Some(plain) => Some(Cow::Borrowed(plain)),
        None => serde_json::from_str::<String>(json).ok().map(Cow::Owned),
    }
}

fn api_time(slots: &[Option<&str>], slot: usize) -> Option<i64> {
    let time: jiff::Timestamp = text(slots, slot)?.parse().ok()?;
    Some(time.as_microsecond())
}

#[cfg(test)]
mod tests;
