//! Process-level helpers: exit codes, the open file limit, atomic file writes, and blocking on async work.

pub mod atomic_file;
pub mod blocking_runtime;
pub mod exit_code;
pub mod open_file_limit;
pub mod programs;
pub mod shutdown;
pub(crate) mod untrusted_file;
pub(crate) mod watchdog;
