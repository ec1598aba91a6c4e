//! Tests the runtime with misbehaving plugins: real components from `tests/fixture-plugins`. Each test checks the error's code and
//! phase, and that the message names the plugin and the limit.
#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod benchmarks;
mod exporters;
mod generators;
mod plugin_fixtures;
mod plugin_load_errors;
mod rust_versions;
