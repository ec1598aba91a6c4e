//! Tests the simulator through real sockets, with TLS, HTTP/2 and HTTP/1.1.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "the client is part of the tests, and a test fails by panicking"
)]

mod api;
mod client;
mod controllers;
mod faults;
mod kubevirt;
mod watch_and_deletion;
