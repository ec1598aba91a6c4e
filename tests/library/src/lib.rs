//! Support code that the tests of this package share with the program `snapshot-release`.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "test support: any error here is a test failure"
)]

pub mod public_interface;
