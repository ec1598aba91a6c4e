//! Plugins in Rust, as they were written for the SDK of a release: today's SDK compiles them, and their own tests pass.
//! A release adds its sources here.
#![allow(
    dead_code,
    reason = "what a benchmark calls is only there in a component"
)]

// Skipped, as whoever formats the project would change what is kept.
#[rustfmt::skip]
#[path = "../../data/released/2026-12-24/sdk/benchmark.rs"]
mod benchmark_of_2026_12_24;
#[rustfmt::skip]
#[path = "../../data/released/2026-12-24/sdk/exporter.rs"]
mod exporter_of_2026_12_24;
#[rustfmt::skip]
#[path = "../../data/released/2026-12-24/sdk/generator.rs"]
mod generator_of_2026_12_24;
#[rustfmt::skip]
#[path = "../../data/released/2026-12-24/sdk/tool.rs"]
mod tool_of_2026_12_24;
#[rustfmt::skip]
#[path = "../../data/released/2026-12-26/sdk/benchmark.rs"]
mod benchmark_of_2026_12_26;
