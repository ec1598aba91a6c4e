//! Resource limits of plugins. When a plugin exceeds a limit, the error names the limit.

use std::time::Duration;

use crate::limited_subprocess::ProcessLimits;

/// Limits of a plugin instance, and of each call.
///
/// Timeouts of synchronous calls are counted in epochs, so such a call may run up to one [`Limits::EPOCH`] past its
/// timeout, but is never interrupted early.
#[derive(Clone, Debug)]
pub struct Limits {
    pub component_bytes: u64,
    /// Limits for compiling a third-party component.
    pub compile: ProcessLimits,
    /// Additional CPU time for each MiB of the component.
    pub compile_seconds_per_mib: u64,
    /// Limits for validating a configuration against the schema of a third-party plugin.
    pub check_config: ProcessLimits,
    /// Total size of all linear memories of an instance.
    pub memory_bytes: u64,
    /// Total size of all tables of an instance.
    pub table_elements: u64,
    /// Maximum number of core instances, memories and tables in one component instance. Interpreters use many.
    pub core_instances: usize,
    pub describe_timeout: Duration,
    pub open_timeout: Duration,
    /// Calls of `next`, `observe` or `schedule` that take longer cause a warning.
    pub slow_call_warning: Duration,
    /// Timeout of a call of `next`, `observe` or `schedule`.
    pub next_timeout: Duration,
    /// Timeout of an exporter call, including the time spent waiting for sinks.
    pub exporter_timeout: Duration,
    /// Maximum time that a benchmark may compute between two host calls.
    pub benchmark_compute: Duration,
    /// Timeout of a tool call.
    pub tool_timeout: Duration,
    /// Maximum number of bytes passed to a tool plugin from each of the measurement program's stdout and stderr.
    pub tool_output_bytes: usize,
    /// Maximum number of requests per batch.
    pub batch_items: u32,
    /// Maximum size of a batch's arena, the buffer with the paths and bodies of its requests.
    pub arena_bytes: usize,
    /// Maximum number of templates per generator.
    pub templates: usize,
    /// Total size of the lists and strings that a generator passes to the host in one call.
    pub generator_call_bytes: usize,
    /// Total size of the lists and strings that an exporter or a benchmark passes to the host in one call.
    pub exporter_call_bytes: usize,
    /// Maximum size of one `write` to an output.
    pub chunk_bytes: usize,
    /// Maximum size of a body that an exporter can `send`.
    pub delivery_bytes: usize,
    /// Response bodies passed to an exporter are truncated to this size.
    pub receipt_bytes: usize,
    /// Maximum number of outputs that an exporter may have open at once.
    pub open_outputs: usize,
    /// Maximum number of log messages per instance.
    pub log_messages: u32,
    /// Log messages, including their fields, are truncated to this size.
    pub log_message_bytes: usize,
    /// Size of the stderr tail that is retained for error messages.
    pub stderr_bytes: usize,
    pub schema_bytes: usize,
}

impl Limits {
    /// The epoch ticker thread wakes once per epoch. With a shorter epoch, these wake-ups would account for much of the
    /// CPU time at low request rates.
    pub const EPOCH: Duration = Duration::from_millis(50);
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            component_bytes: 256 << 20,
            // Measured: a Python plugin of 18 MiB needs 490 MiB and 22 s, and over 82 s on a slow, busy machine. A Rust plugin
            // of 0.2 MiB needs 50 ms.
            compile: ProcessLimits {
                memory_mib: 2048,
                cpu_seconds: 10,
            },
            compile_seconds_per_mib: 12,
            check_config: ProcessLimits {
                memory_mib: 512,
                cpu_seconds: 5,
            },
            memory_bytes: 256 << 20,
            table_elements: 4_000_000,
            core_instances: 512,
            // The first call of an interpreted plugin starts its interpreter.
            describe_timeout: Duration::from_secs(5),
            open_timeout: Duration::from_secs(10),
            // Garbage collection in interpreted plugins has been seen to take 15 ms.
            slow_call_warning: Duration::from_millis(10),
            next_timeout: Duration::from_millis(250),
            exporter_timeout: Duration::from_secs(30),
            // Rendering a hundred thousand manifests in an interpreter takes seconds.
            benchmark_compute: Duration::from_secs(30),
            tool_timeout: Duration::from_secs(10),
            tool_output_bytes: 16 << 20,
            batch_items: 4096,
            arena_bytes: 16 << 20,
            templates: 12_500,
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
