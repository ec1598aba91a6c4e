//! Rust plugins written for the SDK of the latest release still compile with the current SDK, and their own tests pass.
#![allow(
    dead_code,
    reason = "the host functions that a benchmark calls exist only in a component"
)]

// `rustfmt::skip` prevents `cargo fmt` from changing the released sources.
#[rustfmt::skip]
#[path = "../../../data/released/2027-01-05/sdk/benchmark_example.rs"]
mod benchmark_example;
#[rustfmt::skip]
#[path = "../../../data/released/2027-01-05/sdk/benchmark_template.rs"]
mod benchmark_template;
#[rustfmt::skip]
#[path = "../../../data/released/2027-01-05/sdk/exporter_template.rs"]
mod exporter_template;
#[rustfmt::skip]
#[path = "../../../data/released/2027-01-05/sdk/generator_example.rs"]
mod generator_example;
#[rustfmt::skip]
#[path = "../../../data/released/2027-01-05/sdk/generator_template.rs"]
mod generator_template;
#[rustfmt::skip]
#[path = "../../../data/released/2027-01-05/sdk/tool_template.rs"]
mod tool_template;
