//! Resolves a kubeconfig, a service account or flags to a target that can be dialled.
//!
//! ```text
//! TargetSource → kubeconfig | in-cluster | flags → kube::Config → address, TLS, proxy, credentials → Target
//! ```

pub(crate) mod as_kubeconfig;
pub(crate) mod credentials;
pub mod dial;
pub(crate) mod environment;
pub(crate) mod error;
pub(crate) mod identity;
pub(crate) mod in_cluster;
pub(crate) mod kubeconfig;
pub(crate) mod loaded;
pub mod proxy;
pub(crate) mod resolve;
pub mod secrets;
pub(crate) mod server;
pub(crate) mod settings;
pub(crate) mod source;
pub(crate) mod tls;
