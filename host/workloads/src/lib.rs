//! The kinds of work that a run measures.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

pub mod benchmark;
pub mod load;
pub mod runner_group;
pub mod threshold_validation;
