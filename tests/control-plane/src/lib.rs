//! A real Kubernetes control plane for tests. It runs etcd, kube-apiserver, kube-controller-manager, kube-scheduler and
//! kwok as child processes on loopback, with dedicated certificates and ports.
//!
//! `source` selects an existing cluster, an envtest directory, or binaries that `go_module` builds once and stores in
//! `cache`. `local` starts the binaries in one `process_group` (using `state_dir`, `arguments` and `process`) and waits
//! until they are ready. Tests use the result through `control_plane`.
//!
//! ```no_run
//! use kperf_control_plane::{ControlPlane, Options};
//!
//! let Some(plane) = ControlPlane::start_or_skip(Options::full().nodes(2))? else {
//!     return Ok(());
//! };
//! println!("kubectl --kubeconfig {} get nodes", plane.kubeconfig().display());
//! # anyhow::Ok(())
//! ```
//!
//! A value in a `static` is never dropped, but the child processes still exit with the test process.

mod arguments;
mod cache;
mod certificates;
pub mod cli;
mod client;
mod component;
mod control_plane;
mod go_module;
mod initial_objects;
mod kubeconfig;
mod kubevirt;
mod local;
mod nodes;
mod options;
mod process;
mod process_group;
mod source;
mod state_dir;

pub use client::{ApiResponse, Client, StreamingResponse};
pub use component::Component;
pub use control_plane::ControlPlane;
pub use go_module::GoModule;
pub use initial_objects::Seed;
pub use options::Options;
pub use process_group::ProcessGroup;
pub use source::{ASSETS_VARIABLE, KUBECONFIG_VARIABLE, Programs, Source};
