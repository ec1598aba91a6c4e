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
        "nodepool {name} already exists, with {difference}; give it the same shape, or delete it first (`vc nodepool delete {}`)",
        kperf_text::word(name)
    )]
    Exists {
        name: String,
        /// For example `nodes=10 (not 20), cpu=8 (not 4)`.
        difference: String,
    },
    /// Objects of a pool with this name exist, and may be in use.
    #[error(
        "there is a node pool {name} already; it may be in use. If it was left by an earlier run, `kperf-host vc nodepool delete {}` removes it",
        kperf_text::word(name)
    )]
    Taken { name: String },
    /// An object that kperf-host did not create has the pool's name.
    #[error("nodepool {name}: {what} is there already and was not made by kperf-host; {advice}")]
    Foreign {
        name: String,
        /// For example `node example-0`.
        what: String,
        advice: &'static str,
    },
    /// Not all nodes became ready in time. Created objects remain.
    #[error(
        "nodepool {name}: {ready} of {total} nodes are ready after {} s; {why}. It stays as it is: the same command again goes on, `vc nodepool delete {}` removes it",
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
        "nodepool {name}: after {} s there is still {left}; the same command again goes on",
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
        "nodepool {name}: interrupted; the same command again goes on, `vc nodepool delete {}` removes it",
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
