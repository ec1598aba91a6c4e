//! Tests of the orchestrator and its workers.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "tests"
)]

mod builtin_tool_commands;
mod containerfile;
mod end_to_end;
mod faults;
mod harness;
mod real_tools;
#[path = "../support/mod.rs"]
mod support;
