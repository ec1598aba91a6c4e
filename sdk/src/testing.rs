//! Utilities for native unit tests of plugins, without a host.
//!
//! [`open`] a generator to inspect its requests and feed it mock responses, or run an exporter against in-memory
//! destinations. Destinations and logs are thread-local, so tests are isolated from each other.

#[cfg(not(target_arch = "wasm32"))]
mod in_memory_host;

#[cfg(not(target_arch = "wasm32"))]
pub(crate) use in_memory_host::{
    add_to_counter, guess_resource, host_data, host_samples, host_sink, record_log,
};
#[cfg(not(target_arch = "wasm32"))]
pub use in_memory_host::{answer, counter, deliveries, file, logs, reset, sink};

mod generator_harness;
pub use generator_harness::{Answer, Opened, Request, context, open, open_with};
