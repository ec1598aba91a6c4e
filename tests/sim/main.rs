//! Integration tests that run the real binary against the simulator. They need nothing installed but Rust.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a panic is how a test fails"
)]

mod architecture;
mod attacks;
mod basic_load;
mod benchmarks;
mod capacity_search;
mod cleanup_list;
mod cli;
mod clusterloader2;
mod compare;
mod compatibility;
mod compressed_watches;
mod conformance;
mod content_types;
mod disruptions;
mod documentation;
mod encodings;
mod exporters;
mod faults;
mod golden;
mod hostile_plugins;
mod incidents;
mod input_limits;
mod kube_burner;
mod large_inputs;
mod load_termination;
mod many_resource_kinds;
mod merge;
mod network;
mod node_pools;
mod object_sets;
mod original_tools;
mod output_url;
mod plugin_authoring;
mod plugin_lock;
mod plugins;
mod preflight;
mod production;
mod registry;
mod released;
mod run_results;
mod runner_groups;
mod scenarios;
mod server_side;
mod shell_integration;
mod shutdown;
mod sign_in_page;
mod simulated_nodes;
mod source_archive;
mod stream_limit;
mod targets;
mod terminal;
mod tool_samples;
mod validation;
mod warmup;
mod watches;
mod webhook_listener;
mod workload_files;
