//! Tests of the real binary on clusters with real nodes: kubelets, containers, images and Pod Security admission. They
//! are ignored by default, and run with `-- --include-ignored` (see the README).
#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a panic is how a test fails"
)]

mod benchmarks;
mod cluster;
mod data_command;
mod example_jobs;
#[path = "../cluster/ignored_tests.rs"]
mod ignored_tests;
mod kperf_scenarios;
mod kubelet_trace;
mod network_launch;
mod node_pools;
mod observe;
mod openshift;
mod pod_startup;
mod polling;
mod rbac;
mod relations;
mod resource_quota;
mod runner_groups;
mod shell;
