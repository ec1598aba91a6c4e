//! The bindings that wit-bindgen generates from the packages in `wit/`, with one set of types for all worlds. They are
//! checked into the repository, and `wit/check` updates them.
//!
//! The export macro determines the world of a plugin: it exports that world's interfaces, and places the type of the
//! world in a custom section. The linker removes imports that the plugin does not call.
#![allow(
    missing_docs,
    unsafe_code,
    unreachable_pub,
    clippy::all,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "generated code"
)]

include!("bindings/generated.rs");

/// The encoded type of each world, for use in a custom section.
pub mod sections {
    pub const GENERATOR: &[u8] = include_bytes!("bindings/generator.world");
    pub const REACTIVE_GENERATOR: &[u8] = include_bytes!("bindings/reactive-generator.world");
    pub const REPLAY_GENERATOR: &[u8] = include_bytes!("bindings/replay-generator.world");
    pub const REACTIVE_REPLAY_GENERATOR: &[u8] =
        include_bytes!("bindings/reactive-replay-generator.world");
    pub const WORKFLOW_GENERATOR: &[u8] = include_bytes!("bindings/workflow-generator.world");
    pub const EXPORTER: &[u8] = include_bytes!("bindings/exporter.world");
    pub const TOOL: &[u8] = include_bytes!("bindings/tool.world");
    pub const BENCHMARK: &[u8] = include_bytes!("bindings/benchmark.world");

    /// Copies the bytes of a section into an array, which a static can hold.
    pub const fn array<const N: usize>(section: &[u8]) -> [u8; N] {
        let mut array = [0; N];
        array.copy_from_slice(section);
        array
    }
}
