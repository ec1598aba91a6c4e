//! The command line of kperf-host. Each command turns its flags into a call of the crates that `../README.md` describes.
// `eprintln!` panics if stderr is closed, which must not end a run. Use `terminal::print_message` instead.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

pub mod cli;
