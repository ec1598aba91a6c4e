use kperf_cluster::api::{ApiFailure, Code};

use crate::{
    network_benchmark,
    report_store::StoreError,
    runner_group::{self, BundleError},
};

#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    #[error(transparent)]
    Group(#[from] runner_group::SpecError),
    #[error(transparent)]
    Network(#[from] network_benchmark::SpecError),
    #[error(transparent)]
    Bundle(#[from] BundleError),
    #[error(
        "missing RBAC permissions for {purpose}: {}; ask an administrator to grant them, or use other credentials",
        .missing.join(", ")
    )]
    MissingPermissions {
        purpose: &'static str,
        missing: Vec<String>,
    },
    #[error(
        "service account {account} not found in namespace {namespace}, so the group's pods cannot be created; create it, \
         or omit `serviceAccount` to have one created for the group"
    )]
    ServiceAccountNotFound { account: String, namespace: String },
    #[error(
        "runner group {name} already exists in namespace {namespace}; delete it with `kperf-host rg delete {}`, or choose another name",
        kperf_text::shell_quote(name)
    )]
    AlreadyExists { name: String, namespace: String },
    #[error(
        "runner group {group} cannot start: {problem}; correct the runners' image or resources, or use a namespace that admits their pods"
    )]
    CannotStart { group: String, problem: String },
    #[error("{0}")]
    Nodes(String),
    #[error("{context}: {failure}")]
    Api {
        context: String,
        failure: ApiFailure,
    },
    #[error("pods are not running: {0}")]
    Pods(String),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{subject} did not finish before the timeout: {last_status}")]
    TimedOut {
        subject: String,
        last_status: String,
    },
    #[error("stopped")]
    Stopped,
}

impl LaunchError {
    pub(crate) fn api(context: impl Into<String>) -> impl FnOnce(ApiFailure) -> Self {
        let context = context.into();
        |failure| match failure.code {
            Code::Interrupted => Self::Stopped,
            _ => Self::Api { context, failure },
        }
    }
}
