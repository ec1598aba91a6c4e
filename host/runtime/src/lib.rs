//! Loads, inspects, sandboxes and calls plugin components. This is the only crate that depends on wasmtime.
//!
//! 1. [`inspect`] reports the world, versions, imports and manifest without compiling anything.
//! 2. [`Runtime::load`] compiles the component or reads it from the compilation cache, links it against its world and a
//!    WASI without files or sockets, and queries its identity and configuration schema.
//! 3. [`Plugin::resolve_config`] validates a configuration against the schema.
//! 4. [`GeneratorInstance::new`], [`Plugin::open_exporter`], [`Plugin::run_benchmark`] and [`Plugin::open_tool`] create
//!    an instance that is subject to [`Limits`].
//!
//! A plugin can access only its own memory, the log and the capabilities passed to it: [`DataFiles`] and [`Discovery`] for a generator,
//! [`Sinks`] for an exporter and [`benchmark::BenchmarkHost`] for a benchmark. Every call has a deadline. Any plugin
//! failure becomes a [`PluginError`] that names the plugin, phase and limit; it never causes a panic. Return values are
//! validated before use: those of generators in `kperf-generator`, and all others here.
//!
//! Generators and tools are called synchronously, also from within a tokio runtime; exporters and benchmarks
//! asynchronously.

// Only the benchmarks use criterion, but a dev-dependency cannot be optional.
#[cfg(feature = "criterion")]
use criterion as _;
// Makes the build fail early if the WebAssembly target cannot be installed.
use kperf_toolchain as _;

pub mod benchmark;
mod bindings_v0_1;
mod compilation_cache;
mod config_schema;
mod data_files;
mod denied_imports;
mod discovery;
mod error;
mod exporter;
mod exporter_data;
mod exporter_sink;
mod generator;
mod generator_counters;
mod host_call_failure;
mod inspect;
mod instance_state;
mod key_synonyms;
mod limited_subprocess;
mod limits;
mod manifest;
mod plugin;
mod plugin_loader;
mod plugin_log;
mod tool_plugin;
mod wasi;
mod wasmtime_engine;
mod wasmtime_errors;

pub use bindings_v0_1::kperf::core::vocabulary::Label;
pub use compilation_cache::evict_oldest;
pub use config_schema::{ConfigError, ConfigProblem, choices, is_required, unknown_key_message};
pub use data_files::DataFiles;
pub use discovery::{ApiResource, Discovery};
pub use error::{Phase, PluginError, PluginErrorDetails};
pub use exporter::{BeginContext, Exporter};
pub use exporter_data::Reports;
pub use exporter_sink::{BoxFuture, Delivery, OpenFile, Receipt, Sinks};
pub use generator::{GeneratorInstance, OpenContext, SourceHandle};
pub use host_call_failure::{Failure, failure};
pub use inspect::{
    Digests, Inspection, InterfaceUse, SUPPORTED_PACKAGES, World, inspect, inspect_with_limits,
};
pub use key_synonyms::key_for_synonym;
pub use limited_subprocess::{ProcessLimits, run_as_child};
pub use limits::Limits;
pub use manifest::{
    CommonKeysOptIn, Declarations, PluginManifest, QueryFiles, Role, SetupOptions, with_manifest,
    without_manifest,
};
pub use plugin::Plugin;
pub use plugin_loader::{CompilationHook, PrecompiledCode, Runtime, RuntimeConfig};
pub use tool_plugin::{
    ParsedOutput, Tool, ToolCommand, ToolOutput, ToolPlan, ToolPort, ToolReading,
};
pub use wasmtime_engine::Compiler;
pub use wasmtime_wasi::async_trait;

/// The types that a generator exchanges with the host.
pub mod wit {
    pub use crate::bindings_v0_1::{
        exports::kperf::workload::workflows::{Action, StepOutcome},
        kperf::workload::requests::{Batch, Column, Outcomes, Template},
    };
}

impl From<Label> for (String, String) {
    fn from(label: Label) -> Self {
        (label.key, label.value)
    }
}

impl<K: Into<String>, V: Into<String>> From<(K, V)> for Label {
    fn from((key, value): (K, V)) -> Self {
        Self {
            key: key.into(),
            value: value.into(),
        }
    }
}
