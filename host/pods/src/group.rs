//! Runner groups: the same load from many pods or local processes, started at the same time.
//!
//! ```text
//! GroupSpec → objects → launch ─────────────────────────────┐                      status, collect → merged elsewhere
//!    Bundle (plan, profile, components in parts) ──┐        │                        │
//! in each pod: unpack (digests) → connect → start barrier (ready, agreed start) → run → deliver (report in parts)
//! ```
//!
//! An Indexed Job runs the pods. All objects of a group carry the group's label, which is used to find them.

mod bundle;
mod collect;
mod launch;
mod meet;
mod objects;
mod plan;
mod rights;
mod spec;
mod status;
mod wait;

pub use bundle::{Bundle, BundleError, Component, PROFILE_FILE, unpack};
pub use collect::{End, MissingRunner, Runner, collect, why_missing};
pub use launch::{Found, create, delete, delete_namespace, find};
pub use meet::{MeetError, meet};
pub use objects::{GROUP_FOLDER, GROUP_LABEL, NAMESPACE, objects};
pub use plan::{Plan, Shipped};
pub use rights::{check_rights, required_rights};
pub use spec::{FlowControl, GroupSpec, Owner, SpecError};
pub use status::{State, Status, statuses};
pub use wait::finished;
