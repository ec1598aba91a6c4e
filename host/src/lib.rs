//! kperf-host: benchmarks for Kubernetes API servers and clusters.
//!
//! The modules are layered: each uses only the modules below it.
//!
//! | module | responsibility |
//! | --- | --- |
//! | [`cli`] | the only module that knows flags; each command turns its flags into one library call |
//! | [`experiment`] | runs the variants of a test repeatedly, and tabulates stored reports |
//! | [`plan`] | resolves files, variables and flags to one description of a run |
//! | [`plugin_checks`] | the checks of `plugin test` |
//! | [`benchmark`] | host services for benchmark plugins |
//! | [`runner_group`], [`network_benchmark`] | distributed load generation; network benchmarks |
//! | [`run`] | the lifecycle that all measurements share: start, execute, finish |
//! | [`load_driver`] | builds phases from a profile's specs and runs them on connections |
//! | [`run_id`] | run IDs and seeds |
//! | [`target`], `protected_contexts` | the cluster or simulator that a command contacts |
//! | [`output`] | exporters, their destinations, live progress |
//! | [`observe`] | the CPU, memory and metrics of components over time |
//! | [`server_metrics`] | metrics from API servers and Prometheus |
//! | `diagnosis` | the impact on a load, and the breakdown of its latency |
//! | [`input`] | file format detection; load profiles; durations |
//! | [`plugins`] | loading plugins (built-in, from files, from registries); lock files; file access for plugins |
//! | [`http_client`] | HTTP client for requests that are not measured |
//! | [`terminal`] | all human-readable output |
//! | [`process`] | exit codes, atomic file writes, blocking on async work |
//!
//! `../README.md` walks through four code paths.
// `eprintln!` panics if stderr is closed, which must not end a run. Use `terminal::print_message` instead.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

pub mod benchmark;
pub mod cli;
mod diagnosis;
pub mod experiment;
mod http_client;
pub mod input;
pub mod load_driver;
pub mod network_benchmark;
pub mod observe;
pub mod output;
pub mod plan;
pub mod plugin_checks;
pub mod plugins;
pub mod process;
mod protected_contexts;
pub mod run;
pub mod run_id;
pub mod runner_group;
pub mod server_metrics;
pub mod target;
pub mod terminal;
