//! Tests of setup operations, bulk operations and cleanup against the simulator.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "the whole crate is test code, but clippy only exempts functions marked as tests"
)]

mod api;
mod bulk;
mod cleanup;
mod cluster;
mod dataset;
mod grants;
mod nodepool;
mod others;
mod rights;
