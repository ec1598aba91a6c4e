//! Native tracking of many objects through named milestones.
//!
//! The input is a [`TrackSpec`] (the objects, the milestones and the fields to capture) and access to a cluster. A
//! tracker provides [`Counts`] at any time, can wait until enough objects have reached a milestone, and finally returns
//! a record for each object. A record has two timestamps for each milestone: the time at which this host read the
//! event, and the time reported by the API.
//!
//! ```text
//! spec → plan ──────────────────────────────────────┐
//! watcher (list, watch: batch) → lines → extract → store → tracker (counts, wait, objects)
//! ```
//!
//! One watch serves a resource, namespace and selector, regardless of the number of objects. Each resource has its own
//! thread, and bytes are timestamped when they are read, before parsing, so other work does not affect the timestamps.
//!
//! Invariants:
//! - An object is identified by its UID. An object that is deleted and recreated under the same name is a different
//!   object.
//! - A milestone is reached once and stays reached. [`Counts::current`] counts the objects that currently satisfy it.
//! - An object is missed only if it is both created *and* deleted while the watch is disconnected.
//! - An object's events that are read together form a burst, and the time between them is unknown.
//! - A timestamp that is not the time of the event is flagged: [`MilestoneTimestamp::initial`] (reached before tracking
//!   started), [`MilestoneTimestamp::inferred`] (discovered by a relist), [`MilestoneTimestamp::resumed`] (read right
//!   after a gap) or [`MilestoneTimestamp::late`] (a first event that waited for the tracker).
//! - Memory use grows with the number of objects, not with the number of events. After [`Tracker::take_events`], only the
//!   objects that exist count.
//! - No table of objects rehashes, copies or sweeps all its entries when it grows. The watch is not read meanwhile, so such a
//!   pause would merge events into a burst.
//!
//! [`ObjectStore`] implements everything except the network I/O.

mod chunked_vec;
mod compiled_spec;
mod error;
mod event_feed;
mod field_extractor;
mod json_scanner;
mod line_splitter;
mod list_watch_request;
mod milestone_check;
mod object_store;
mod options;
mod replayed_events;
pub(crate) mod request_timing;
mod shared_state;
mod spec;
mod string_interner;
mod tracked_object;
mod tracker;
mod tracker_thread;
mod watch_reader;
mod watcher;

pub use error::TrackError;
pub use event_feed::ObjectEvent;
pub use object_store::{Counts, LineError, ObjectStore};
pub use options::TrackOptions;
pub use spec::{Check, Milestone, Op, TrackSpec};
pub use tracked_object::{MilestoneTimestamp, ObjectRecord};
pub use tracker::{Tracker, WaitOutcome};
pub use tracker_thread::TrackerThreads;
