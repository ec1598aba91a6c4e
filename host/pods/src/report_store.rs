//! Stores the status messages and reports of runners: in the ConfigMaps of a group, or in a directory.
//!
//! `runner` is always the index of a runner, and `count` the number of runners in the group. A report is compressed and
//! split into parts, because the size of a ConfigMap is limited.

mod config_maps;
mod directory;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
    str::FromStr,
    time::Duration,
};

pub use config_maps::ClusterStore;
pub use directory::DirectoryStore;
use kperf_cluster::api::{
    ApiFailure, Code,
    backoff::retry_with,
    chunked_payload::{self, ChunkedPayload},
    is_retryable,
};

use crate::status_messages::{AgreedStart, Command, StatusMessage};
pub(crate) use config_maps::{
    STATE_LABEL, parse_job_indexes, parse_pod_index, queue_config_map_name, report_config_map_name,
    start_config_map_name,
};

/// Maximum number of attempts to store a report.
const MAX_DELIVERY_ATTEMPTS: u32 = 5;
const DELIVERY_RETRY_DELAY: Duration = Duration::from_secs(5);

/// A read or write that failed, after retries where applicable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{context}: {reason}")]
pub struct StoreError {
    /// The operation that failed, such as "cannot read ConfigMap a".
    pub context: String,
    pub reason: String,
    /// Whether only a single message or report is corrupt or missing, while the store itself works.
    pub is_entry_error: bool,
    /// Whether the message or report no longer exists.
    pub is_not_found: bool,
    /// Whether the error may be transient.
    pub is_transient: bool,
}

impl StoreError {
    pub(crate) fn new(context: impl Into<String>, reason: impl fmt::Display) -> Self {
        Self {
            context: context.into(),
            reason: reason.to_string(),
            is_entry_error: false,
            is_not_found: false,
            is_transient: false,
        }
    }

    pub(crate) fn api(context: impl Into<String>) -> impl FnOnce(ApiFailure) -> Self {
        let context = context.into();
        |failure| Self {
            is_entry_error: failure.code == Code::NotFound,
            is_not_found: failure.code == Code::NotFound,
            is_transient: is_retryable(&failure),
            ..Self::new(context, failure)
        }
    }

    /// Creates an error that concerns only a single message or report.
    pub(crate) fn for_entry(context: impl Into<String>, reason: impl fmt::Display) -> Self {
        Self {
            is_entry_error: true,
            ..Self::new(context, reason)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProposalOutcome {
    /// The proposal was accepted.
    Accepted,
    /// Another start time had already been written.
    Conflict,
    /// The store did not respond in time, or was busy. Probably nothing was written.
    Unconfirmed,
}

/// Why a report was not stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeliverError {
    #[error(
        "the compressed report is too large to store: {bytes} bytes need {parts} chunks, which exceeds the limit of {max_parts}"
    )]
    TooLarge {
        bytes: usize,
        parts: usize,
        max_parts: u32,
    },
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Location of a store, written as `kube:NAMESPACE/GROUP` or `dir:PATH`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreLocation {
    Cluster { namespace: String, group: String },
    Directory(PathBuf),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid store location {0:?}: expected kube:NAMESPACE/GROUP or dir:PATH")]
pub struct ParseStoreError(String);

impl FromStr for StoreLocation {
    type Err = ParseStoreError;

    fn from_str(text: &str) -> Result<Self, ParseStoreError> {
        let invalid = || ParseStoreError(text.chars().take(200).collect());
        if let Some(path) = text.strip_prefix("dir:") {
            return match path {
                "" => Err(invalid()),
                path => Ok(Self::Directory(path.into())),
            };
        }
        text.strip_prefix("kube:")
            .and_then(|rest| rest.split_once('/'))
            .filter(|(namespace, group)| {
                !namespace.is_empty() && !group.is_empty() && !group.contains('/')
            })
            .map(|(namespace, group)| Self::Cluster {
                namespace: namespace.to_owned(),
                group: group.to_owned(),
            })
            .ok_or_else(invalid)
    }
}

impl fmt::Display for StoreLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster { namespace, group } => write!(f, "kube:{namespace}/{group}"),
            Self::Directory(path) => write!(f, "dir:{}", path.display()),
        }
    }
}

#[derive(Clone, Debug)]
pub enum Store {
    Cluster(ClusterStore),
    Directory(DirectoryStore),
}

impl Store {
    pub async fn post_status(&self, runner: u32, status: &StatusMessage) -> Result<(), StoreError> {
        match self {
            Self::Cluster(store) => store.post_status(runner, status, None).await,
            Self::Directory(store) => store.post_status(runner, status),
        }
    }

    /// Reads the latest status of a runner; `None` if it has not posted any yet.
    pub async fn read_status(&self, runner: u32) -> Result<Option<StatusMessage>, StoreError> {
        match self {
            Self::Cluster(store) => store.read_status(runner).await,
            Self::Directory(store) => store.read_status(runner),
        }
    }

    /// Reads the latest status of a runner, with the part of its report that is stored in the same object. In a cluster
    /// this is the first part.
    pub(crate) async fn read_status_and_first_part(
        &self,
        runner: u32,
    ) -> Result<Option<(StatusMessage, Option<Vec<u8>>)>, StoreError> {
        match self {
            Self::Cluster(store) => store.read_status_and_first_part(runner).await,
            Self::Directory(store) => Ok(store.read_status(runner)?.map(|status| (status, None))),
        }
    }

    /// Reads the group's agreed start time; `None` if there is none yet.
    pub async fn read_start(&self) -> Result<Option<AgreedStart>, StoreError> {
        match self {
            Self::Cluster(store) => store.read_start().await,
            Self::Directory(store) => store.read_start(),
        }
    }

    /// Writes the start time, unless one is already stored. Makes a single attempt, limited by `timeout`.
    pub(crate) async fn propose_start(
        &self,
        start: &AgreedStart,
        timeout: Duration,
    ) -> Result<ProposalOutcome, StoreError> {
        match self {
            Self::Cluster(store) => store.propose_start(start, timeout).await,
            Self::Directory(store) => store.propose_start(start),
        }
    }

    pub async fn send_command(&self, command: Command) -> Result<(), StoreError> {
        match self {
            Self::Cluster(store) => store.send_command(command).await,
            Self::Directory(store) => store.send_command(command),
        }
    }

    /// Passes the current command and all later ones to `on_command`, possibly more than once. Never returns.
    pub async fn watch_commands(&self, count: u32, on_command: &(dyn Fn(Command) + Sync)) {
        loop {
            match self {
                Self::Cluster(store) => store.watch_commands(on_command).await,
                Self::Directory(store) => store.read_command().into_iter().for_each(on_command),
            }
            tokio::time::sleep(self.poll_interval(count)).await;
        }
    }

    /// Appends a numbered message to the queue from a runner to the launcher. Returns the number of unread messages in a
    /// cluster, and 0 for local runners, which end with their launcher.
    pub async fn enqueue(
        &self,
        runner: u32,
        number: u64,
        message: &[u8],
    ) -> Result<usize, StoreError> {
        match self {
            Self::Cluster(store) => store.enqueue(runner, number, message).await,
            Self::Directory(store) => store.enqueue(runner, number, message).map(|()| 0),
        }
    }

    /// Removes the `acknowledged` messages from a runner's queue, and returns the others by number.
    pub async fn read_queue(
        &self,
        runner: u32,
        acknowledged: &[u64],
    ) -> Result<BTreeMap<u64, Vec<u8>>, StoreError> {
        match self {
            Self::Cluster(store) => store.read_queue(runner, acknowledged).await,
            Self::Directory(store) => Ok(store.read_queue(runner, acknowledged)),
        }
    }

    /// Returns the runners that exited without a final status.
    pub(crate) async fn dead_runners(&self) -> Result<BTreeSet<u32>, StoreError> {
        match self {
            Self::Cluster(store) => store.dead_runners().await,
            Self::Directory(store) => store.dead_runners(),
        }
    }

    /// Stores the final status of a pod, and its report if there is one. In a cluster, the report may have up to
    /// `max_parts` parts. Retries for a while, because the server may be unavailable.
    pub async fn deliver(
        &self,
        runner: u32,
        max_parts: u32,
        status: StatusMessage,
        report: Option<&[u8]>,
    ) -> Result<(), DeliverError> {
        let parcel = report.map(ChunkedPayload::pack);
        let parts = parcel.as_ref().map_or(&[][..], |parcel| &parcel.parts);
        if matches!(self, Self::Cluster(_)) && parts.len() > max_parts as usize {
            return Err(DeliverError::TooLarge {
                bytes: parts.iter().map(Vec::len).sum(),
                parts: parts.len(),
                max_parts,
            });
        }
        let status = StatusMessage {
            parts: u32::try_from(parts.len()).unwrap_or(u32::MAX),
            bytes: parcel.as_ref().map_or(0, |parcel| parcel.length),
            sha256: parcel
                .as_ref()
                .map_or_else(String::new, |parcel| parcel.sha256.clone()),
            ..status
        };
        let deliver = || async {
            match self {
                Self::Cluster(store) => store.deliver(runner, &status, parts).await,
                Self::Directory(store) => store.deliver(runner, &status, parts),
            }
        };
        let delivered = retry_with(deliver, |result, attempts| match result {
            Err(error) if attempts < MAX_DELIVERY_ATTEMPTS && !error.is_entry_error => {
                tracing::warn!("cannot store the status and report, retrying: {error}");
                Some(DELIVERY_RETRY_DELAY)
            }
            _ => None,
        });
        Ok(delivered.await?)
    }

    /// Reads the report that a status refers to. `first_part` was read together with the status.
    pub(crate) async fn read_report(
        &self,
        runner: u32,
        status: &StatusMessage,
        first_part: Option<Vec<u8>>,
    ) -> Result<Vec<u8>, StoreError> {
        let packed = match self {
            Self::Cluster(store) => store.read_parts(runner, status.parts, first_part).await?,
            Self::Directory(store) => store.read_parts(runner, status.parts)?,
        };
        chunked_payload::unpack(&packed, status.bytes, &status.sha256).map_err(|error| {
            StoreError::for_entry(
                format!("cannot unpack the report of runner {runner}"),
                error,
            )
        })
    }

    /// Returns how far this machine's clock is ahead of the API server's, in milliseconds, accurate to about half a
    /// second. Returns `None` if that is unknown, or if the store is a directory.
    pub async fn clock_ahead_ms(&self) -> Option<i64> {
        match self {
            Self::Cluster(store) => store.clock_ahead_ms().await,
            Self::Directory(_) => None,
        }
    }

    /// Returns a runner's poll interval. It grows with the number of runners, so that together they send at most 500
    /// reads per second.
    pub fn poll_interval(&self, count: u32) -> Duration {
        match self {
            Self::Cluster(_) => cluster_poll_interval(count),
            Self::Directory(_) => Duration::from_millis(20),
        }
    }

    /// Returns how far in the future a start time is proposed if the store responds quickly.
    pub(crate) fn min_start_margin(&self, count: u32) -> Duration {
        match self {
            Self::Cluster(_) => (cluster_poll_interval(count) * 3).max(Duration::from_secs(2)),
            Self::Directory(_) => Duration::from_millis(500),
        }
    }

    /// Returns how long the other runners wait for the first runner before the next takes over as leader.
    pub(crate) fn leader_timeout(&self) -> Duration {
        match self {
            Self::Cluster(_) => Duration::from_secs(3),
            Self::Directory(_) => Duration::from_secs(1),
        }
    }

    /// Returns how long a runner waits before it delivers its report, so that together the runners deliver at most 200
    /// reports per second.
    pub fn delivery_delay(&self, runner: u32) -> Duration {
        match self {
            Self::Cluster(_) => cluster_delivery_delay(runner),
            Self::Directory(_) => Duration::ZERO,
        }
    }
}

fn to_json(value: &impl serde::Serialize) -> String {
    // This cannot fail, because all fields are strings, numbers or lists.
    serde_json::to_string(value).unwrap_or_default()
}

fn cluster_poll_interval(count: u32) -> Duration {
    Duration::from_secs_f64((f64::from(count) / 500.0).max(0.25))
}

fn cluster_delivery_delay(runner: u32) -> Duration {
    Duration::from_secs_f64(f64::from(runner) / 200.0)
}

#[cfg(test)]
mod tests;
