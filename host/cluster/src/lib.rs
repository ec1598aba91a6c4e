//! Resolves a kubeconfig to a load target, and implements all cluster operations other than the load itself.
//!
//! | module | purpose |
//! | --- | --- |
//! | [`provisioning`] | node pools and data sets; both persist until they are deleted |
//! | [`run_preview`] | existing objects that a run would modify, and missing RBAC permissions |
//! | [`observe`] | the CPU, memory and Prometheus metrics of components |
//! | [`session`] | the writes of one run: single operations, rate-limited bulk operations, cleanup by run label |
//! | [`object_tracking`] | watches that track objects through milestones |
//! | [`garbage_collector`] | deletes the dependents of deleted objects, for a control plane without kube-controller-manager |
//! | [`pod_admission`] | whether a namespace would admit the pods of a workload |
//! | [`pod_problems`] | why a pod does not start, and whether that can resolve itself |
//! | [`server_metrics`] | scraping of the API server's `/metrics` |
//! | [`access`] | grants, the gate, and ownership of objects by a run |
//! | [`api`] | requests, errors, retries, discovery, paginated lists |
//! | [`target`] | kubeconfigs, credentials, TLS, proxies |
//!
//! kube parses kubeconfigs and runs the credential providers (exec plugins, OIDC). The load engine has its own
//! connections and only takes TLS settings and headers from this crate. Secrets never appear in messages or `Debug`
//! output.

// Makes the build fail early if the WebAssembly target cannot be installed.
use kperf_toolchain as _;

pub mod access;
pub mod api;
pub mod garbage_collector;
pub mod object_tracking;
pub mod observe;
pub mod pod_admission;
pub mod pod_problems;
pub mod provisioning;
pub mod run_preview;
pub mod server_metrics;
pub mod session;
pub mod target;

pub use access::run_id::{
    GROUP_LABEL, OUTER_RUN_LABEL, RUN_LABEL, RunId, RunIdError, SETUP_LABEL, add_label,
    check_not_owned_by_run,
};
pub use api::security_context::{PodUser, set_restricted_security_context};
pub use k8s_openapi;
pub use object_tracking::request_timing::{RequestTiming, RequestTimings, Write};
pub use session::Session;
pub use session::object_operation::{Operation, OperationType};
pub use session::raw_get_and_exec::RawRequest;
pub use target::config_source::{TargetSource, detect, detect_in};
pub use target::environment::Environment;
pub use target::error::TargetError;
pub use target::kubeconfig_export::to_kubeconfig;
pub use target::resolve::{LoadedTarget, ResolvedTarget, kube_config, resolve};
pub use target::server_flags::ServerFlags;
