//! From a kubeconfig to a target of load, and all that kperf does in a cluster beside the load.
//!
//! | folder | what it does |
//! | --- | --- |
//! | [`virtual_nodes`] | node pools and test data; both stay until they are deleted |
//! | [`preview`] | the existing objects that a run would change, and the permissions that it lacks |
//! | [`session`] | changes of one run: single ones, bulks at a pace, clean-up by the run's label |
//! | [`track`] | watches that follow objects through milestones |
//! | [`server_metrics`] | what an API server says of itself |
//! | [`access`] | what a run may ask for, and which objects are its own |
//! | [`api`] | requests, errors, retries, discovery, lists |
//! | [`target`] | kubeconfigs, credentials, TLS, proxies |
//!
//! kube parses kubeconfigs and runs everything that yields credentials (exec plugins, OIDC); the measured path has its own
//! connections and only takes TLS settings and headers from here. A secret is in no message and in no `Debug` output.

pub mod access;
pub mod api;
pub mod preview;
pub mod server_metrics;
pub mod session;
pub mod target;
pub mod track;
pub mod virtual_nodes;

pub use access::run::{OUTER_RUN_LABEL, RUN_LABEL, RunId, RunIdError, check_no_run_owns};
pub use api::restricted::restrict;
pub use session::Session;
pub use session::operation::{Change, Operation};
pub use session::raw::RawRequest;
pub use target::as_kubeconfig::as_kubeconfig;
pub use target::environment::Environment;
pub use target::error::TargetError;
pub use target::resolve::{LoadedTarget, ResolvedTarget, kube_config, resolve};
pub use target::server::ServerFlags;
pub use target::source::{TargetSource, detect, detect_in};
pub use track::stamps::{Stamp, Stamps};
