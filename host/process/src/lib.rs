//! The resources of the process: exit codes, files, child processes, async runtimes, and HTTP outside the measurement.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

pub mod atomic_file;
pub mod blocking_runtime;
pub mod exit_code;
pub mod http_client;
pub mod open_file_limit;
pub mod programs;
pub mod shutdown;
pub mod terminal;
pub mod untrusted_file;
pub mod watchdog;
