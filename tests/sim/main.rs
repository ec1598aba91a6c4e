//! Integration tests that run the real binary against the simulator. They need nothing installed but Rust.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a panic is how a test fails"
)]

mod attacks;
mod audit_log_users;
mod backward_compatibility;
mod basic_load;
mod benchmarks;
mod breakdown_outputs;
mod capacity_search;
mod cleanup_list;
mod clusterloader2;
mod compare_command;
mod compare_stored_runs;
mod completions_and_man;
mod compressed_watches;
mod conformance;
mod content_types;
mod data_command;
mod dependency_rules;
mod diagnosis;
mod documentation;
mod exporters;
mod external_tool_compatibility;
mod file_encodings;
mod golden_output;
mod help_pages;
mod html_gateway_response;
mod http2_stream_limit;
mod incident_impact;
mod input_limits;
mod invalid_input;
mod kperf_scenarios;
mod kube_burner;
mod large_inputs;
mod live_thresholds;
mod load_interruptions;
mod load_safety;
mod load_setup;
mod load_termination;
mod many_request_types;
mod markdown_output;
mod merge_command;
mod misbehaving_plugins;
mod network_benchmarks;
mod network_tool_parsers;
mod node_pools;
mod oci_registry_credentials;
mod operator_benchmark;
mod operator_diagnostics;
mod output_url_redaction;
mod plugin_diagnostics;
mod plugin_lock;
mod plugins;
mod preflight;
mod reference;
mod report_command;
mod request_entries;
mod result_consistency;
mod runner_groups;
mod safeguards;
mod server_faults;
mod server_messages;
mod server_metrics;
mod shutdown;
mod source_archive;
mod stages;
mod target_flags;
mod terminal_sanitising;
mod terminal_summary;
mod upstream_parity;
mod usage_error_hints;
mod validate_json;
mod validation_consistency;
mod virtual_node_warnings;
mod warmup;
mod watches;
mod webhook_listener;
mod workflow_diagnostics;
mod workflow_outputs;
mod workflows;
mod workload_files;
mod yaml_requests;
