//! The lifecycle of a run: start, then a load or a benchmark, then finish.
//!
//! ```text
//! start: ID, target, outputs → load | benchmark → finish: thresholds, result, summary, outputs → exit code
//! ```
//!
//! Once the first request is sent, no measurement is lost: the report is built and exported even if a later step fails.

mod begin;
mod dry_run;
mod finish;
pub mod job;
mod load;
pub mod signals;
mod thresholds;

pub use self::{
    begin::{Run, environment, plugin_uses},
    dry_run::{preview_load, validate_load},
    finish::{Finished, deliver},
    load::{GroupMember, run_load, run_load_with},
    thresholds::evaluate_thresholds,
};
