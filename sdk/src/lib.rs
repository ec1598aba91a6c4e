//! The SDK for writing kperf-host plugins in Rust.
//!
//! A plugin is a WebAssembly component. The plugin decides what to do, and the host performs the I/O. To write a
//! plugin, implement the trait for its kind, pass the type to the matching macro, and build with
//! `cargo build --release --target wasm32-wasip2`.
//!
//! | Purpose of the plugin | Trait | Macro |
//! | --- | --- | --- |
//! | Generate requests | [`Generator`](generator::Generator) | [`export_generator!`] |
//! | Generate requests and receive their outcomes | [`ReactiveGenerator`](generator::ReactiveGenerator) | `export_generator!(MyType: ReactiveGenerator)` |
//! | Generate requests and schedule them (and optionally receive outcomes) | [`ReplayGenerator`](generator::ReplayGenerator) | `export_generator!(MyType: ReplayGenerator)` |
//! | Write results in an output format | [`Exporter`](exporter::Exporter) | [`export_exporter!`] |
//! | Run and measure a scenario on a cluster | [`Benchmark`](benchmark::Benchmark) | [`export_benchmark!`] |
//! | Wrap an external benchmarking program and parse its output | [`Tool`](tool::Tool) | [`export_tool!`] |
//!
//! # Example
//!
//! A complete generator plugin:
//!
//! ```
//! use kperf_sdk::generator::prelude::*;
//!
//! /// The pods to read.
//! #[derive(Deserialize, JsonSchema)]
//! #[serde(crate = "kperf_sdk::serde", deny_unknown_fields)]
//! struct Config {
//!     /// Number of pods. They are named `pod-0`, `pod-1` and so on.
//!     pods: u64,
//! }
//!
//! struct GetPods { get: TemplateId, random: Random, pods: u64 }
//!
//! impl Generator for GetPods {
//!     type Config = Config;
//!
//!     fn open(context: &OpenContext, config: Config, templates: &mut Templates) -> Result<Self, Failure> {
//!         let get = templates.add(Template::get("GET pods/:name", "/"));
//!         Ok(Self { get, random: context.random(), pods: config.pods })
//!     }
//!
//!     fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
//!         while batch.has_room() {
//!             let pod = self.random.below(self.pods);
//!             batch.request(self.get).path(("/api/v1/namespaces/default/pods/pod-", pod));
//!         }
//!         Ok(())
//!     }
//! }
//!
//! kperf_sdk::export_generator!(GetPods);
//! ```
//!
//! The plugin's name, version and summary come from its `Cargo.toml`. The JSON Schema of its configuration is derived
//! from `Config`.
//!
//! # Testing
//!
//! Plugins also compile natively. The [`testing`] module runs a plugin without a host, so plugins can have ordinary
//! unit tests.
//!
//! # Modules
//!
//! | Module | Contents |
//! | --- | --- |
//! | [`generator`] | The generator traits, request templates and outcomes |
//! | [`batch`] | Batches of requests, which are passed to the host in columns |
//! | [`benchmark`] | The benchmark trait, cluster access, trackers, load phases and results |
//! | [`tool`] | The tool trait, commands and readings |
//! | [`exporter`], [`report`], [`samples`], [`sink`] | The exporter trait, reports, raw samples, and output files and URLs |
//! | [`data`] | Data files that the user provides to a generator |
//! | [`config`] | Configuration parsing and schemas |
//! | [`failure`], [`log`](mod@log), [`random`] | Errors, logging and seeded random numbers |
//! | [`testing`] | Native unit tests of plugins |

pub mod batch;
pub mod benchmark;
// Hidden, so that rustdoc shows each item in the module that re-exports it.
#[doc(hidden)]
pub mod bindings;
pub mod config;
#[path = "data_files.rs"]
pub mod data;
pub mod exporter;
pub mod failure;
pub mod generator;
#[path = "plugin_metadata.rs"]
pub mod identity;
pub mod log;
pub mod random;
#[path = "request_samples.rs"]
pub mod samples;
#[path = "output_destinations.rs"]
pub mod sink;
pub mod testing;
pub mod tool;

pub use config::NoConfig;
pub use failure::Failure;
pub use kperf_report as report;
pub use {schemars, serde, serde_json};
