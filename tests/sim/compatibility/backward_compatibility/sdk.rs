//! Rust plugins written for a released SDK still compile with the current SDK, and their own tests pass. Each release
//! adds its sources here.
#![allow(
    dead_code,
    reason = "the host functions that a benchmark calls exist only in a component"
)]

// `rustfmt::skip` prevents `cargo fmt` from changing the released sources.
#[rustfmt::skip]
#[path = "../../../data/released/2026-12-24/sdk/benchmark.rs"]
mod benchmark_of_2026_12_24;
#[rustfmt::skip]
#[path = "../../../data/released/2026-12-24/sdk/exporter.rs"]
mod exporter_of_2026_12_24;
#[rustfmt::skip]
#[path = "../../../data/released/2026-12-24/sdk/generator.rs"]
mod generator_of_2026_12_24;
#[rustfmt::skip]
#[path = "../../../data/released/2026-12-24/sdk/tool.rs"]
mod tool_of_2026_12_24;
#[rustfmt::skip]
#[path = "../../../data/released/2026-12-26/sdk/benchmark.rs"]
mod benchmark_of_2026_12_26;
#[rustfmt::skip]
#[path = "../../../data/released/2026-12-26-27f6c9b/sdk/benchmark.rs"]
mod benchmark_of_2026_12_26_27f6c9b;
#[rustfmt::skip]
#[path = "../../../data/released/2026-12-27/sdk/additions.rs"]
mod additions_of_2026_12_27;
#[rustfmt::skip]
#[path = "../../../data/released/2026-12-29/sdk/additions.rs"]
mod additions_of_2026_12_29;
