//! The process: exit codes, open files, files that it writes, waits for asynchronous work.

pub mod exit;
pub mod new_file;
pub mod open_files;
pub(crate) mod regular_file;
pub mod shutdown;
pub mod waiter;
