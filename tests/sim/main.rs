//! Integration tests that run the real binary against the simulator. They need nothing installed but Rust.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a panic is how a test fails"
)]

mod attacks;
mod backward_compatibility;
mod basic_load;
mod benchmarks;
mod capacity_search;
mod cleanup_list;
mod clusterloader2;
mod compare;
mod compressed_watches;
mod conformance;
mod content_types;
mod data_command;
mod dependency_rules;
mod disruptions;
mod documentation;
mod exporters;
mod faults;
mod file_encodings;
mod golden;
mod hostile_plugins;
mod incidents;
mod input_limits;
mod invalid_input;
mod kube_burner;
mod large_inputs;
mod load_termination;
mod many_resource_kinds;
mod merge;
mod network;
mod node_pools;
mod output_url;
mod plugin_authoring;
mod plugin_lock;
mod plugins;
mod preflight;
mod registry;
mod run_results;
mod runner_groups;
mod safeguards;
mod scenarios;
mod server_metrics;
mod shell_integration;
mod shutdown;
mod sign_in_page;
mod simulated_nodes;
mod source_archive;
mod stream_limit;
mod targets;
mod terminal_sanitising;
mod third_party_compatibility;
mod tool_samples;
mod upstream_parity;
mod validation;
mod warmup;
mod watches;
mod webhook_listener;
mod workload_files;
