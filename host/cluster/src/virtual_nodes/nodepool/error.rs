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
        "nodepool {name} already exists with {difference}; use the same settings, or delete it first (`vc nodepool delete {}`)",
        kperf_text::word(name)
    )]
    Exists {
        name: String,
        /// For example `nodes=10 (not 20), cpu=8 (not 4)`.
        difference: String,
    },
    /// Objects of a pool with this name exist, and may be in use.
    #[error(
        "nodepool {name} already exists and may be in use; if an earlier run left it, delete it with `kperf-host vc nodepool delete {}`",
        kperf_text::word(name)
    )]
    Taken { name: String },
    /// An object that kperf-host did not create has the pool's name.
    #[error("nodepool {name}: {what} already exists and was not created by kperf-host; {advice}")]
    Foreign {
        name: String,
        /// For example `node example-0`.
        what: String,
        advice: &'static str,
    },
    /// Not all nodes became ready in time. Created objects remain.
    #[error(
        "nodepool {name}: {ready} of {total} nodes are ready after {} s; {why}. The pool was not deleted: \
         run the same command again to continue, or delete it with `vc nodepool delete {}`",
        within.as_secs_f64(),
        kperf_text::word(name)
    )]
    NotReady {
        name: String,
        ready: u32,
        total: u32,
        within: Duration,
        why: String,
    },
    #[error(
        "nodepool {name}: timed out after {} s waiting for the deletion of {left}; run the same command again to continue",
        within.as_secs_f64()
    )]
    Left {
        name: String,
        /// For example `12 nodes`.
        left: String,
        within: Duration,
    },
    /// Created objects remain.
    #[error(
        "nodepool {name}: interrupted; run the same command again to continue, or delete the pool with `vc nodepool delete {}`",
        kperf_text::word(name)
    )]
    Interrupted { name: String },
    #[error("{what}: {source}")]
    Api { what: String, source: ApiFailure },
}

impl PoolError {
    pub(super) fn of(pool: &str, what: &str, failure: ApiFailure) -> Self {
        if failure.code == Code::Interrupted {
            Self::Interrupted {
                name: pool.to_owned(),
            }
        } else {
            Self::api(what)(failure)
        }
    }

    pub(super) fn api(what: impl Into<String>) -> impl FnOnce(ApiFailure) -> Self {
        let what = what.into();
        |source| Self::Api { what, source }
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
