//! The kinds of work that a run measures.

pub mod benchmark;
pub mod load;
pub mod network_benchmark;
pub mod runner_group;
pub mod threshold_validation;
