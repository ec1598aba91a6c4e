//! Tests of the real binary that need external programs: a real control plane, kubectl, network tools, Prometheus,
//! HAProxy. They are ignored by default, and run with `-- --include-ignored` (see the README).
//!
//! The tests share the control plane of `kwok_cluster`, in which kwok simulates the nodes and their pods. Tests that stop,
//! kill or pause a server, or start it with other flags, use a dedicated control plane. Tests whose pods must really run
//! are in `tests/nodes`.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a panic is how a test fails"
)]

mod api_server;
mod benchmarks;
mod capacity_search;
mod check_command;
mod cleanup_list;
mod compare_command;
mod deletion_preview;
mod dry_run_permissions;
mod example_experiments;
mod example_profiles;
mod existing_cluster;
mod foreign_objects;
mod grafana_dashboard;
mod html_report;
mod ignored_tests;
mod incidents;
mod kubectl;
mod kubelet_load;
mod kwok_cluster;
mod latency_breakdown;
mod live_view;
mod load_cleanup;
mod local_control_plane;
mod local_figures;
mod log_tail;
mod malicious_plugins;
mod network_benchmarks;
mod network_launch;
mod oci_registry;
mod operator_benchmark;
mod pod_exec_measurements;
mod prometheus;
mod pushgateway;
mod rbac;
mod setup_fields;
mod shell_completion;
mod started_programs;
mod tenant_cleanup;
mod unavailable_api;

/// Returns the path of the admin kubeconfig, for use as a command-line argument.
fn admin_kubeconfig(plane: &kperf_control_plane::ControlPlane) -> String {
    plane.kubeconfig().to_str().unwrap().to_owned()
}
