//! The lifecycle of a run: start, then a load or a benchmark, then finish.
//!
//! ```text
//! start: ID, target, outputs → set-up → load | benchmark → cleanup → finish: thresholds, result, summary, outputs → exit code
//! ```
//!
//! Once the first request is sent, no measurement is lost: the report is built and exported even if a later step fails.

mod applied_setup;
pub mod cleanup;
mod conclusion;
mod dry_run;
pub mod job;
pub mod leftovers;
mod live_thresholds;
mod load_test;
mod observation;
mod protected_contexts;
mod remaining_objects;
pub mod run_id;
pub mod server_warnings;
pub mod setup;
pub mod signals;
mod start;
pub mod target;
mod threshold_evaluation;

pub use self::{
    applied_setup::{AppliedSetup, apply_setup},
    conclusion::{FinishedRun, conclude_and_export, print_and_export},
    dry_run::{preview_load, validate_load},
    live_thresholds::{LiveThresholds, LoadFeed},
    load_test::{GroupMember, Role, run_load, run_load_with, timeout_finding},
    observation::{Observation, add_work},
    start::{Run, describe_plugins, environment},
    threshold_evaluation::evaluate_thresholds,
};
