//! The interface of request sources.

use std::{sync::Arc, time::Duration};

use crate::{Batch, MalformedBatch, Template};

/// Outcomes of earlier requests, stored as columns. A column is either empty (zero for every request) or has `count`
/// elements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// Number of requests.
    pub count: u32,
    /// The tag from the batch.
    pub tag: Vec<u64>,
    pub template: Vec<u32>,
    /// HTTP status; 0 = no response.
    pub status: Vec<u32>,
    /// Error class: `http` (an unexpected status), `timeout`, `connection`, `http2-protocol` or `unknown`; empty =
    /// success.
    pub failure: Vec<&'static str>,
    /// Time from the actual send to the last byte, in nanoseconds.
    pub service_ns: Vec<u64>,
    /// Size of the response body as received, compressed or not.
    pub size: Vec<u64>,
    /// For each request, the length of the JSON array of its captured values in `arena`; 0 = none.
    pub capture_len: Vec<u32>,
    /// The captured values of all requests.
    pub arena: Vec<u8>,
}

/// The outcome of one step of a workflow. The fields have the same meaning as the columns of [`Outcomes`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StepOutcome<'a> {
    pub tag: u64,
    pub template: u32,
    pub status: u32,
    pub failure: &'static str,
    pub service_ns: u64,
    pub size: u64,
    /// The captured values as a JSON array, or empty.
    pub captured: &'a [u8],
}

/// How an iteration of a workflow continues.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(
    clippy::large_enum_variant,
    reason = "boxing would allocate for every step"
)]
pub enum NextStep {
    /// Send the only request of the batch after a think time.
    Send {
        request: Batch,
        delay: Duration,
    },
    Succeed,
    /// Failures are counted by this reason.
    Fail(String),
}

/// A source failure. The message is ready to be shown to the user: it names the plugin, version, phase and limit.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
#[error("{message}")]
pub struct SourceError {
    /// Kind of the error, for example `trap`, `deadline`, `memory`, `malformed-batch` or `invalid-config`.
    pub code: String,
    /// One sentence for the user, including the next step.
    pub message: String,
}

impl From<MalformedBatch> for SourceError {
    fn from(malformed: MalformedBatch) -> Self {
        Self {
            code: "malformed-batch".to_owned(),
            message: malformed.to_string(),
        }
    }
}

/// Describes the shard for which a source is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardContext {
    /// Zero-based index of the shard.
    pub shard: u32,
    /// Number of shards that take part in the phase.
    pub shards: u32,
}

/// A source of requests, owned by one shard and called on its thread.
pub trait Source {
    /// Must return the same templates on every call.
    fn templates(&self) -> &[Template];

    /// Returns up to `limit` requests. An empty batch that is not `done` means that more requests may follow after the
    /// next call of [`Source::observe`].
    ///
    /// An error from any method of this trait ends the phase; the measurements so far are still reported.
    fn next(&mut self, limit: u32) -> Result<Batch, SourceError>;

    /// True if [`Source::observe`] should be called.
    fn wants_outcomes(&self) -> bool {
        false
    }

    /// Receives the outcomes of many requests at once. Never called between a response and the next send.
    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        let _ = outcomes;
        Ok(())
    }

    /// True if [`Source::schedule`] provides the arrival times. The configured pacing is then ignored.
    fn owns_arrivals(&self) -> bool {
        false
    }

    /// Returns the scheduled send times of up to `limit` further requests, in nanoseconds from the start of the phase
    /// and in ascending order. An empty list ends the schedule, unless the source observes outcomes: then more arrivals
    /// may follow after the next call of [`Source::observe`].
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        let _ = limit;
        Ok(Vec::new())
    }

    /// Continues a workflow. Called as soon as a request whose template has a [`Template::workflow`] has finished.
    fn advance(&mut self, outcome: &StepOutcome<'_>) -> Result<NextStep, SourceError> {
        let _ = outcome;
        Ok(NextStep::Succeed)
    }

    /// Returns what the source has added to its own counters since the last call.
    fn take_counters(&mut self) -> Vec<(String, u64)> {
        Vec::new()
    }

    /// Called before each write, and again if it may have created an object or was forbidden to, whether or not the
    /// source wants outcomes. `path` includes the query.
    fn on_creation(&mut self, template: u32, path: &str, creation: Creation) {
        let _ = (template, path, creation);
    }
}

/// Whether a write has created an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Creation {
    /// The request has not been sent yet, but is about to be.
    Pending,
    /// The status is `201 Created`.
    Certain,
    /// The outcome does not show it, as after a timeout, a 5xx status or a retry.
    Possible,
    /// The status of the only attempt is `403 Forbidden`.
    Forbidden,
}

/// Creates the source of one shard. Called on that shard's thread before the phase starts.
pub type SourceFactory =
    Arc<dyn Fn(ShardContext) -> Result<Box<dyn Source>, SourceError> + Send + Sync>;
