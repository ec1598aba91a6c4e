use kperf_cluster::api::{ApiFailure, Code};

use crate::{
    group::{self, BundleError},
    network,
    store::StoreError,
};

#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    #[error(transparent)]
    Group(#[from] group::SpecError),
    #[error(transparent)]
    Network(#[from] network::SpecError),
    #[error(transparent)]
    Bundle(#[from] BundleError),
    #[error(
        "missing RBAC permissions for {what}: {}; ask an administrator to grant them, or use other credentials",
        .missing.join(", ")
    )]
    Rights {
        what: &'static str,
        missing: Vec<String>,
    },
    #[error(
        "service account {account} not found in namespace {namespace}, so the group's pods cannot be created; create it, \
         or omit `serviceAccount` to have one created for the group"
    )]
    NoAccount { account: String, namespace: String },
    #[error(
        "runner group {name} already exists in namespace {namespace}; delete it with `rg delete {}`, or choose another name",
        kperf_text::word(name)
    )]
    Exists { name: String, namespace: String },
    #[error("{0}")]
    Nodes(String),
    #[error("{what}: {failure}")]
    Api { what: String, failure: ApiFailure },
    #[error("pods are not running: {}", .0.join("; "))]
    Pods(Vec<String>),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{what} did not finish in time: {last}")]
    TimedOut { what: String, last: String },
    #[error("stopped")]
    Stopped,
}

impl LaunchError {
    pub(crate) fn api(what: impl Into<String>) -> impl FnOnce(ApiFailure) -> Self {
        let what = what.into();
        |failure| match failure.code {
            Code::Interrupted => Self::Stopped,
            _ => Self::Api { what, failure },
        }
    }
}
