//! The resources of the process: exit codes, files, child processes, async runtimes, and HTTP outside the measurement.

pub mod atomic_file;
pub mod blocking_runtime;
pub mod exit_code;
pub(crate) mod http_client;
pub mod open_file_limit;
pub mod programs;
pub mod shutdown;
pub(crate) mod untrusted_file;
pub(crate) mod watchdog;
