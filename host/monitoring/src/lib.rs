//! What a run learns about the servers during its measurement.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

pub mod diagnosis;
pub mod observe;
pub mod server_metrics;
