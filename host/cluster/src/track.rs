//! Tracking: many objects through named milestones, natively.
//!
//! Input: a [`TrackSpec`] (which objects, which milestones, what to keep) and access to a cluster.
//! Output: [`Counts`] at any time, a wake-up when enough objects have reached a milestone, and in the end a record of
//! each object with two times for each milestone: when this host read the event, and what the API itself says.
//!
//! ```text
//! spec → plan ─────────────┐
//! follow (list, watch: batch) → lines → extract → ledger → tracker (counts, wait, objects)
//! ```
//!
//! One watch serves a resource, namespace and selection however many objects there are. It runs on a thread
//! of its own, and bytes are stamped when they are read, before anything is parsed, so no other work
//! moves a stamp.
//!
//! Invariants:
//! - An object is its UID. Deleted and made again under the same name is another object.
//! - A milestone is reached once and stays reached; [`Counts::now`] says for how many objects it holds now.
//! - News is lost only with its object: what is made *and* deleted while the watch is away is never seen.
//! - Events that are there at once have one time: how far apart they happened is not known.
//! - A stamp that is not the time of the event says so: [`Stamp::initial`] (there before tracking began),
//!   [`Stamp::inferred`] (found out by listing again), [`Stamp::resumed`] (read right after a gap).
//! - Memory is per object, never per event.
//!
//! [`Ledger`] is all of it but the network.

mod batch;
mod check;
mod error;
mod extract;
mod follow;
mod intern;
mod ledger;
mod lines;
mod missed;
mod object;
mod options;
mod path;
mod plan;
mod request;
mod retry;
mod shared;
mod spec;
pub(crate) mod stamps;
mod tracker;
pub mod trouble;

pub use error::TrackError;
pub use ledger::{Counts, Ledger, LineError};
pub use object::{ObjectRecord, Stamp};
pub use options::TrackOptions;
pub use path::{Path, PathError};
pub use spec::{Check, Milestone, Op, TrackSpec};
pub use tracker::{Tracker, Waited};
