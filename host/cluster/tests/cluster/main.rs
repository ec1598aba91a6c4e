//! Tests of setup operations, bulk operations and cleanup against the simulator.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "the whole crate is test code, but clippy only exempts functions marked as tests"
)]

mod access_policy;
mod api;
mod bulk;
mod cleanup;
mod cleanup_fixture;
mod cleanup_foreign_objects;
mod cleanup_inaccessible_objects;
mod cleanup_model;
mod cleanup_order;
mod cleanup_terminating_namespaces;
mod dataset;
mod fault_proxy;
mod garbage_collector;
mod harness;
mod namespace_ownership;
mod nodepool;
mod object_tracking;
mod run_listing;
mod runner_grants;
mod stall_diagnosis;
