//! Tests of the tracker against the simulator and against a scripted server.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests"
)]

mod broken;
mod ended;
mod objects;
mod scripted;
mod simulator;
