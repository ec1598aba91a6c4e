use std::{io, path::PathBuf};

/// An error that ends the whole run. Errors of a single task are stored in its record.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    #[error("{0}")]
    Options(String),
    #[error("certificates in {path}: {reason}")]
    Certificates { path: PathBuf, reason: String },
    #[error("cannot listen on {address}: {source}")]
    Listen { address: String, source: io::Error },
    #[error("{path}: {reason}")]
    File { path: PathBuf, reason: String },
    #[error(
        "only {registered} of {expected} workers registered within {limit} of {seconds} s; a network benchmark needs at \
         least 2 (check the worker logs)"
    )]
    TooFewWorkers {
        registered: usize,
        expected: usize,
        limit: &'static str,
        seconds: u64,
    },
    #[error("{0}")]
    NothingToMeasure(String),
    #[error("the run was stopped before enough workers had registered")]
    Stopped,
    #[error("lost the connection to the orchestrator at {address}: {reason}")]
    LostOrchestrator { address: String, reason: String },
    #[error("cannot reach the orchestrator at {address} within {seconds} s: {reason}")]
    OrchestratorUnreachable {
        address: String,
        seconds: u64,
        reason: String,
    },
    #[error("the orchestrator at {address} rejected this worker: {reason}")]
    Rejected { address: String, reason: String },
    #[error(
        "the worker stopped at its deadline of {seconds} s (--deadline): the orchestrator had not sent a shutdown command"
    )]
    Deadline { seconds: u64 },
    #[error("worker {name} exited before the first task ({status}); check its output")]
    WorkerExited { name: String, status: String },
    #[error("cannot start worker {name}: {source}")]
    Start { name: String, source: io::Error },
}

impl NetworkError {
    pub(crate) fn file(path: impl Into<PathBuf>, reason: impl ToString) -> Self {
        Self::File {
            path: path.into(),
            reason: reason.to_string(),
        }
    }
}
