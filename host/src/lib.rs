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
//! | [`workload`] | what a run measures: loads, benchmark plugins, runner groups, network benchmarks |
//! | [`run`] | the driver of every run, and its stages: target, preview, set-up, measurement, cleanup, conclusion |
//! | [`output`] | exporters, their destinations, live progress |
//! | [`monitoring`] | metrics of API servers, Prometheus and observed components; the diagnosis |
//! | [`input`] | file format detection; load profiles; durations |
//! | [`plugins`] | loading plugins (built-in, from files, from registries); lock files; file access for plugins |
//! | [`terminal`] | all human-readable output |
//! | [`process`] | exit codes, files, child processes, async runtimes, HTTP outside the measurement |
//!
//! `../README.md` walks through four code paths.
// `eprintln!` panics if stderr is closed, which must not end a run. Use `terminal::print_message` instead.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

pub mod cli;
pub mod experiment;
pub mod input;
pub mod monitoring;
pub mod output;
pub mod plan;
pub mod plugin_checks;
pub mod plugins;
pub mod process;
pub mod run;
pub mod terminal;
pub mod workload;
