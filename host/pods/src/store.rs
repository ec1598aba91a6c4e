//! Stores the status messages and reports of runners: in the ConfigMaps of a group, or in a directory.

mod cluster;
mod directory;

use std::{collections::BTreeSet, fmt, path::PathBuf, str::FromStr, time::Duration};

pub use cluster::ClusterStore;
pub use directory::DirectoryStore;
use kperf_cluster::api::{
    ApiFailure, Code, may_pass,
    parcel::{self, Parcel},
};

use crate::mail::{Mail, Start};
pub(crate) use cluster::{STATE_LABEL, indexes, member_of, report_object, start_object};

/// Maximum number of attempts to store a report, and the delay between them.
const DELIVERY: (u32, Duration) = (5, Duration::from_secs(5));

/// A read or write that failed, after retries where applicable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}: {reason}")]
pub struct StoreError {
    /// The operation that failed, such as "cannot read ConfigMap a".
    pub what: String,
    pub reason: String,
    /// Whether only a single message or report is corrupt or missing, while the store itself works.
    pub is_of_one: bool,
    /// Whether the message or report no longer exists.
    pub is_gone: bool,
    /// Whether the error may be transient.
    pub may_pass: bool,
}

impl StoreError {
    pub(crate) fn new(what: impl Into<String>, reason: impl fmt::Display) -> Self {
        Self {
            what: what.into(),
            reason: reason.to_string(),
            is_of_one: false,
            is_gone: false,
            may_pass: false,
        }
    }

    pub(crate) fn api(what: impl Into<String>) -> impl FnOnce(ApiFailure) -> Self {
        let what = what.into();
        |failure| Self {
            is_of_one: failure.code == Code::NotFound,
            is_gone: failure.code == Code::NotFound,
            may_pass: may_pass(&failure),
            ..Self::new(what, failure)
        }
    }

    /// Creates an error that concerns only a single message or report.
    pub(crate) fn of_one(what: impl Into<String>, reason: impl fmt::Display) -> Self {
        Self {
            is_of_one: true,
            ..Self::new(what, reason)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proposed {
    /// The proposal was accepted.
    Written,
    /// Another start time had already been written.
    Another,
    /// The store did not respond in time, or was busy. Probably nothing was written.
    Unheard,
}

/// Why a report was not stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeliverError {
    #[error(
        "the compressed report is {bytes} bytes and needs {parts} parts, which exceeds the limit of {room}"
    )]
    TooLarge {
        bytes: usize,
        parts: usize,
        room: u32,
    },
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Location of a store, written as `kube:NAMESPACE/GROUP` or `dir:PATH`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    Cluster { namespace: String, group: String },
    Directory(PathBuf),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid store location {0:?}: expected kube:NAMESPACE/GROUP or dir:PATH")]
pub struct ParseStoreError(String);

impl FromStr for Place {
    type Err = ParseStoreError;

    fn from_str(text: &str) -> Result<Self, ParseStoreError> {
        let bad = || ParseStoreError(text.chars().take(200).collect());
        if let Some(path) = text.strip_prefix("dir:") {
            return match path {
                "" => Err(bad()),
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
            .ok_or_else(bad)
    }
}

impl fmt::Display for Place {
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
    pub async fn post(&self, runner: u32, mail: &Mail) -> Result<(), StoreError> {
        match self {
            Self::Cluster(store) => store.post(runner, mail, None).await,
            Self::Directory(store) => store.post(runner, mail),
        }
    }

    /// Reads the latest status of a runner; `None` if it has not posted any yet.
    pub async fn mail(&self, runner: u32) -> Result<Option<Mail>, StoreError> {
        match self {
            Self::Cluster(store) => store.mail(runner).await,
            Self::Directory(store) => store.mail(runner),
        }
    }

    /// Reads the latest status of a runner, with the part of its report that is stored in the same object. In a cluster
    /// this is the first part.
    pub(crate) async fn mail_and_part(
        &self,
        runner: u32,
    ) -> Result<Option<(Mail, Option<Vec<u8>>)>, StoreError> {
        match self {
            Self::Cluster(store) => store.mail_and_part(runner).await,
            Self::Directory(store) => Ok(store.mail(runner)?.map(|mail| (mail, None))),
        }
    }

    /// Reads the group's agreed start time; `None` if there is none yet.
    pub async fn start(&self) -> Result<Option<Start>, StoreError> {
        match self {
            Self::Cluster(store) => store.start().await,
            Self::Directory(store) => store.start(),
        }
    }

    /// Writes the start time, unless one is already stored. Makes a single attempt, limited by `timeout`.
    pub(crate) async fn propose(
        &self,
        start: &Start,
        within: Duration,
    ) -> Result<Proposed, StoreError> {
        match self {
            Self::Cluster(store) => store.propose(start, within).await,
            Self::Directory(store) => store.propose(start),
        }
    }

    /// Returns the runners that exited without a final status.
    pub(crate) async fn dead(&self) -> Result<BTreeSet<u32>, StoreError> {
        match self {
            Self::Cluster(store) => store.dead().await,
            Self::Directory(store) => store.dead(),
        }
    }

    /// Stores the final status of a pod, and its report if there is one. In a cluster, the report may have up to
    /// `max_parts` parts. Retries for a while, because the server may be unavailable.
    pub async fn deliver(
        &self,
        runner: u32,
        room: u32,
        mail: Mail,
        report: Option<&[u8]>,
    ) -> Result<(), DeliverError> {
        let parcel = report.map(Parcel::pack);
        let parts = parcel.as_ref().map_or(&[][..], |parcel| &parcel.parts);
        if matches!(self, Self::Cluster(_)) && parts.len() > room as usize {
            return Err(DeliverError::TooLarge {
                bytes: parts.iter().map(Vec::len).sum(),
                parts: parts.len(),
                room,
            });
        }
        let mail = Mail {
            parts: u32::try_from(parts.len()).unwrap_or(u32::MAX),
            bytes: parcel.as_ref().map_or(0, |parcel| parcel.length),
            sha256: parcel
                .as_ref()
                .map_or_else(String::new, |parcel| parcel.sha256.clone()),
            ..mail
        };
        let mut tries = 1;
        loop {
            let delivered = match self {
                Self::Cluster(store) => store.deliver(runner, &mail, parts).await,
                Self::Directory(store) => store.deliver(runner, &mail, parts),
            };
            match delivered {
                Err(error) if tries < DELIVERY.0 && !error.is_of_one => {
                    tracing::warn!("cannot store the status and report, retrying: {error}");
                    tries += 1;
                    tokio::time::sleep(DELIVERY.1).await;
                }
                delivered => return Ok(delivered?),
            }
        }
    }

    /// Reads the report that a status refers to. `first_part` was read together with the status.
    pub(crate) async fn report(
        &self,
        runner: u32,
        mail: &Mail,
        first_part: Option<Vec<u8>>,
    ) -> Result<Vec<u8>, StoreError> {
        let packed = match self {
            Self::Cluster(store) => store.packed(runner, mail.parts, first_part).await?,
            Self::Directory(store) => store.packed(runner, mail.parts)?,
        };
        parcel::unpack(&packed, mail.bytes, &mail.sha256).map_err(|error| {
            StoreError::of_one(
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
    pub fn poll(&self, count: u32) -> Duration {
        match self {
            Self::Cluster(_) => pause(count),
            Self::Directory(_) => Duration::from_millis(20),
        }
    }

    /// Returns how far in the future a start time is proposed, so that all runners can read it in time.
    pub(crate) fn margin(&self, count: u32) -> Duration {
        match self {
            Self::Cluster(_) => (pause(count) * 3).max(Duration::from_secs(2)),
            Self::Directory(_) => Duration::from_millis(500),
        }
    }

    /// Returns how long the other runners wait for the first runner before the next takes over as leader.
    pub(crate) fn patience(&self) -> Duration {
        match self {
            Self::Cluster(_) => Duration::from_secs(3),
            Self::Directory(_) => Duration::from_secs(1),
        }
    }

    /// Returns how long a runner waits before it delivers its report, so that together the runners deliver at most 200
    /// reports per second.
    pub fn turn(&self, runner: u32) -> Duration {
        match self {
            Self::Cluster(_) => spread(runner),
            Self::Directory(_) => Duration::ZERO,
        }
    }
}

fn json_of(value: &impl serde::Serialize) -> String {
    // This cannot fail, because all fields are strings, numbers or lists.
    serde_json::to_string(value).unwrap_or_default()
}

fn pause(count: u32) -> Duration {
    Duration::from_secs_f64((f64::from(count) / 500.0).max(0.25))
}

fn spread(count: u32) -> Duration {
    Duration::from_secs_f64(f64::from(count) / 200.0)
}

#[cfg(test)]
mod tests;
