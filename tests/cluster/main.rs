//! Tests of the real binary that need other programs: a real control plane, kubectl, measuring programs, Prometheus.
//! They run with `KPERF_TESTS=all` (see the README); without it, each says in a line that it was skipped.
//!
//! Two control planes are shared: of `played`, kwok plays the nodes and their pods; of `processes`, pods are processes of
//! this machine. They cannot be one, since kwok plays every node there is. Tests that stop, kill or pause a server, or
//! start it with other flags, have their own.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod any_cluster;
mod api_server;
mod attacks;
mod benchmarks;
mod calls;
mod cleanup_list;
mod compare;
mod dashboard;
mod incidents;
mod kubectl;
mod kubelets;
mod launch;
mod network;
mod node_pools;
mod page;
mod permissions;
mod played;
mod processes;
mod prometheus;
mod pushgateway;
mod registry;
mod runner_groups;
mod scenarios;
mod search;
mod shell;
mod watched;

/// The kubeconfig of an administrator, as an argument.
fn admin(plane: &kperf_control_plane::ControlPlane) -> String {
    plane.kubeconfig().to_str().unwrap().to_owned()
}
