//! Integration tests that run the real binary against the simulator. They need nothing installed but Rust.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a panic is how a test fails"
)]

mod cli;
mod compatibility;
mod experiment;
mod guarantees;
mod input;
mod monitoring;
mod output;
mod plugins;
mod project;
mod relations;
mod run;
mod workload;

/// The in-process simulators take less CPU time with the binary's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
