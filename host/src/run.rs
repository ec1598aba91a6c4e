//! A run: one begin, then a load or a benchmark, then one finish.
//!
//! ```text
//! begin: name, target, outputs → load | benchmark → finish: limits, answer, summary, outputs → exit code
//! ```
//!
//! From the first request on no measurement is lost: whatever fails later, the report is built and delivered.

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
