//! Records request outcomes, classifies failures, and runs the load generator's self-check.
//!
//! Recording never fails and takes constant time. It allocates only when a series has more responses than in any
//! earlier interval.

pub mod busy_clients;
mod failure_classification;
pub mod generator_self_check;
pub(crate) mod recorder;
pub(crate) mod response_gaps;
pub(crate) mod watch_latency;

pub use generator_self_check::{Finding, SelfCheckResult, SelfCheckStatus, Severity, self_check};
