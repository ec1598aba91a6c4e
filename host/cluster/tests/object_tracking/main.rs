//! Tests of the tracker against the simulator and against a scripted server.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests"
)]

mod against_simulator;
mod errors;
mod fixtures;
mod recovery;
mod scripted_server;
