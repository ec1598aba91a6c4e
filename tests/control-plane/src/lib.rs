//! A real Kubernetes control plane for tests. It runs etcd, kube-apiserver, kube-controller-manager, kube-scheduler and
//! kwok as child processes on loopback, with dedicated certificates and ports.
//!
//! `binary_source` selects an existing cluster, an envtest directory, or binaries that `go_build` builds once and
//! stores in `binary_cache`. `local_supervisor` starts the binaries with the product's launcher, `kperf-launcher`. Tests
//! use the result through `control_plane`. `ha_control_plane` adds further API servers and a `load_balancer`.
//!
//! ```no_run
//! use kperf_control_plane::{ControlPlane, Options};
//!
//! let plane = ControlPlane::start(Options::full().nodes(2))?;
//! println!("kubectl --kubeconfig {} get nodes", plane.kubeconfig().display());
//! # anyhow::Ok(())
//! ```
//!
//! A value in a `static` is never dropped, but the child processes still exit with the test process.

mod binary_cache;
mod binary_source;
pub mod cli;
mod client;
mod control_plane;
mod fake_kubevirt;
mod go_build;
mod ha_control_plane;
mod initial_objects;
mod kubeconfig;
mod load_balancer;
mod local_supervisor;
mod options;

pub use binary_source::{KUBECONFIG_VARIABLE, Source};
pub use client::{ApiResponse, Client, StreamingResponse};
pub use control_plane::ControlPlane;
pub use go_build::GoModule;
pub use ha_control_plane::{HaControlPlane, Route};
pub use initial_objects::Seed;
pub use kperf_launcher::{ASSETS_VARIABLE, Component, ProcessGroup, Programs};
pub use local_supervisor::ApiServerReplica;
pub use options::Options;
