//! Limits of plugins. When a plugin reaches a limit, the error names it.

use std::time::Duration;

use crate::child::Bounds;

/// Limits of a plugin instance, and of each call.
///
/// Time limits of calls that cannot wait are counted in epochs, so such a call may run up to one [`Limits::EPOCH`] longer,
/// never shorter.
#[derive(Clone, Debug)]
pub struct Limits {
    pub component_bytes: u64,
    /// Limits for compiling a third-party component.
    pub compile: Bounds,
    /// Additional CPU time for each MiB of the component.
    pub compile_seconds_per_mib: u64,
    /// Limits for checking a configuration with the schema of a third-party plugin.
    pub check_config: Bounds,
    /// Total size of all linear memories of an instance.
    pub memory_bytes: u64,
    /// Total size of all tables of an instance.
    pub table_elements: u64,
    /// Most core instances, memories and tables in one component instance. Interpreters consist of many.
    pub core_instances: usize,
    pub describe_trap: Duration,
    pub open_trap: Duration,
    /// Calls of `next`, `observe` or `schedule` that take longer cause a warning.
    pub next_warn: Duration,
    /// Time limit for a call of `next`, `observe` or `schedule`.
    pub next_trap: Duration,
    /// Time limit for a call of an exporter, including the time that it waits for sinks.
    pub exporter_call: Duration,
    /// Longest time that a benchmark may compute between two calls of the host.
    pub benchmark_compute: Duration,
    /// Time limit for a call of a tool.
    pub tool_trap: Duration,
    /// Largest part of a measuring program's standard output, and of its standard error, that is passed to a tool.
    pub tool_output_bytes: usize,
    /// Most requests of one batch.
    pub batch_items: u32,
    pub arena_bytes: usize,
    /// Most templates of one generator.
    pub templates: usize,
    /// Total size of the lists and strings that a generator passes to the host in one call.
    pub generator_call_bytes: usize,
    /// Total size of the lists and strings that an exporter or a benchmark passes to the host in one call.
    pub exporter_call_bytes: usize,
    /// Most bytes in one `write` to an output.
    pub chunk_bytes: usize,
    /// Largest body that an exporter can `send`.
    pub delivery_bytes: usize,
    /// Largest part of a response body that is passed to an exporter.
    pub receipt_bytes: usize,
    /// Most outputs that an exporter may have open at once.
    pub open_outputs: usize,
    /// Most log messages of one instance.
    pub log_messages: u32,
    /// Longer log messages are cut, including their fields.
    pub log_message_bytes: usize,
    /// Size of the last part of standard error that is kept for error messages.
    pub stderr_bytes: usize,
    pub schema_bytes: usize,
}

impl Limits {
    /// A thread wakes once in each. With a shorter one, these wake-ups would be much of the CPU time of a slow load.
    pub const EPOCH: Duration = Duration::from_millis(50);
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            component_bytes: 256 << 20,
            // Measured: a Python plugin of 18 MiB needs 490 MiB and 22 s, and over 82 s on a slow, busy machine. A Rust plugin
            // of 0.2 MiB needs 50 ms.
            compile: Bounds {
                memory_mib: 2048,
                cpu_seconds: 10,
            },
            compile_seconds_per_mib: 12,
            check_config: Bounds {
                memory_mib: 512,
                cpu_seconds: 5,
            },
            memory_bytes: 256 << 20,
            table_elements: 4_000_000,
            core_instances: 512,
            // The first call of an interpreted plugin starts its interpreter.
            describe_trap: Duration::from_secs(5),
            open_trap: Duration::from_secs(10),
            // Garbage collection in interpreted plugins has been seen to take 15 ms.
            next_warn: Duration::from_millis(10),
            next_trap: Duration::from_millis(250),
            exporter_call: Duration::from_secs(30),
            // Rendering a hundred thousand manifests in an interpreter takes seconds.
            benchmark_compute: Duration::from_secs(30),
            tool_trap: Duration::from_secs(10),
            tool_output_bytes: 16 << 20,
            batch_items: 4096,
            arena_bytes: 16 << 20,
            templates: 10_000,
            generator_call_bytes: 24 << 20,
            exporter_call_bytes: 34 << 20,
            chunk_bytes: 1 << 20,
            delivery_bytes: 32 << 20,
            receipt_bytes: 64 << 10,
            open_outputs: 16,
            log_messages: 1000,
            log_message_bytes: 4 << 10,
            stderr_bytes: 4 << 10,
            schema_bytes: 256 << 10,
        }
    }
}
