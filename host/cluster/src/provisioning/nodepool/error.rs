//! Errors from creating, listing or deleting a pool.

use std::time::Duration;

use crate::api::{ApiFailure, Code};

#[derive(Debug, thiserror::Error)]
pub enum PoolError {
    /// The arguments are invalid; no request was sent.
    #[error("{0}")]
    Invalid(String),
    /// A pool with the same name has a different spec.
    #[error(
        "nodepool {name} already exists with {difference}; use the same settings, or delete it first (`kperf-host vc nodepool delete {}`)",
        kperf_text::shell_quote(name)
    )]
    SpecMismatch {
        name: String,
        /// For example `nodes=10 (not 20), cpu=8 (not 4)`.
        difference: String,
    },
    /// Objects of a pool with this name exist, and may be in use.
    #[error(
        "nodepool {name} already exists and may be in use; if it is left over from an earlier run, delete it with `kperf-host vc nodepool delete {}`",
        kperf_text::shell_quote(name)
    )]
    AlreadyExists { name: String },
    /// An object that kperf-host did not create has the pool's name.
    #[error("nodepool {name}: {object} already exists and was not created by kperf-host; {hint}")]
    NotOwned {
        name: String,
        /// For example `node example-0`.
        object: String,
        hint: &'static str,
    },
    /// Not all nodes became ready in time. Created objects remain.
    #[error(
        "nodepool {name}: {ready} of {total} nodes are ready after {} s; {reason}",
        timeout.as_secs_f64()
    )]
    NotReady {
        name: String,
        ready: u32,
        total: u32,
        timeout: Duration,
        reason: String,
    },
    #[error(
        "nodepool {name}: timed out after {} s waiting for the deletion of {remaining}",
        timeout.as_secs_f64()
    )]
    DeletionTimeout {
        name: String,
        /// For example `12 nodes`.
        remaining: String,
        timeout: Duration,
    },
    /// Created objects remain.
    #[error("nodepool {name}: interrupted")]
    Interrupted { name: String },
    #[error("{context}: {source}")]
    Api { context: String, source: ApiFailure },
}

impl PoolError {
    pub(super) fn from_api_failure(pool: &str, context: &str, failure: ApiFailure) -> Self {
        if failure.code == Code::Interrupted {
            Self::Interrupted {
                name: pool.to_owned(),
            }
        } else {
            Self::api(context)(failure)
        }
    }

    pub(super) fn api(context: impl Into<String>) -> impl FnOnce(ApiFailure) -> Self {
        let context = context.into();
        |source| Self::Api { context, source }
    }

    /// How to continue after a command that leaves the pool as it is. This is not part of the message, because a
    /// benchmark deletes its pools itself.
    pub fn next_step(&self) -> Option<String> {
        match self {
            Self::NotReady { name, .. } | Self::Interrupted { name } => Some(format!(
                "run the same command again to continue, or delete the pool with `kperf-host vc nodepool delete {}`",
                kperf_text::shell_quote(name)
            )),
            Self::DeletionTimeout { .. } => {
                Some("run the same command again to continue".to_owned())
            }
            _ => None,
        }
    }

    /// True if the arguments were invalid, so that no request was sent.
    pub fn is_usage(&self) -> bool {
        matches!(self, Self::Invalid(_))
    }

    /// True if the caller's `stop` interrupted the operation.
    pub fn is_interrupted(&self) -> bool {
        match self {
            Self::Interrupted { .. } => true,
            Self::Api { source, .. } => source.code == Code::Interrupted,
            _ => false,
        }
    }
}
