//! Process-level helpers: exit codes, the open file limit, atomic file writes, and blocking on async work.

pub mod exit;
pub mod new_file;
pub mod open_files;
pub(crate) mod regular_file;
pub mod shutdown;
pub mod waiter;
