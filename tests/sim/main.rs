//! Integration tests that run the real binary against the simulator. They need nothing installed but Rust.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a panic is how a test fails"
)]

mod answers;
mod attacks;
mod authors;
mod away;
mod benchmarks;
mod bounds;
mod cleanup_list;
mod cli;
mod clusterloader2;
mod compare;
mod compatibility;
mod compressed_watches;
mod conformance;
mod encodings;
mod exporters;
mod faults;
mod first_look;
mod formats;
mod golden;
mod hostile;
mod house;
mod incidents;
mod kube_burner;
mod load_end;
mod main_job;
mod many_kinds;
mod merge;
mod network;
mod node_pools;
mod originals;
mod output_url;
mod plugin_lock;
mod plugins;
mod production;
mod readme;
mod registry;
mod released;
mod runner_groups;
mod samples;
mod scenarios;
mod search;
mod server_side;
mod sets;
mod shell;
mod shutdown;
mod sign_in_page;
mod simulated_nodes;
mod sizes;
mod source_archive;
mod stream_limit;
mod targets;
mod terminal;
mod validation;
mod warmup;
mod watches;
mod webhook_listener;
mod workload_files;
