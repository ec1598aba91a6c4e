//! Messages in the store: the status of a runner or a network orchestrator, a group's agreed start time, and the
//! launcher's commands.

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PodState {
    /// The pod is running: a runner is waiting for the start or sending its load, or an orchestrator is working.
    Ready,
    /// The pod has finished, and its report is stored.
    Done,
    /// The pod has failed, and the message contains the reason. There may be an incomplete report.
    Failed,
}

impl PodState {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Done => "done",
            Self::Failed => "failed",
        }
    }

    /// Returns whether this is a final state.
    pub fn is_final(self) -> bool {
        matches!(self, Self::Done | Self::Failed)
    }
}

/// The latest status that a pod has posted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusMessage {
    pub state: PodState,
    pub name: String,
    pub node: String,
    /// When the pod became ready, on its own clock; 0 if it never did.
    pub ready_unix_us: u64,
    /// How far the pod's clock is ahead of the API server's, in milliseconds, accurate to about half a second; `None`
    /// if unknown.
    #[serde(default)]
    pub clock_ahead_ms: Option<i64>,
    /// The duration of a runner's read from the store before it became ready, in milliseconds; 0 if unknown.
    #[serde(default)]
    pub round_trip_ms: u64,
    /// Whether a ready runner has ended its load, and waits for the loads of the others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_load_ended: bool,
    /// The verbs and resources of a runner's request series, which its report lacks; null if unknown.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub series_classes: Value,
    pub message: String,
    /// The number of parts in which the compressed report is stored; 0 without a report.
    pub parts: u32,
    /// The length of the report, which readers verify together with its digest.
    pub bytes: u64,
    pub sha256: String,
}

impl StatusMessage {
    pub fn new(state: PodState, name: impl Into<String>, node: impl Into<String>) -> Self {
        Self {
            state,
            name: name.into(),
            node: node.into(),
            ready_unix_us: 0,
            clock_ahead_ms: None,
            round_trip_ms: 0,
            has_load_ended: false,
            series_classes: Value::Null,
            message: String::new(),
            parts: 0,
            bytes: 0,
            sha256: String::new(),
        }
    }
}

/// The start time that the runners of a group agreed on. It is written only once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgreedStart {
    /// Start time on the clock of the runner that wrote it.
    pub start_unix_us: u64,
    /// How far in the future the start time was when it was proposed, in milliseconds; 0 if unknown.
    #[serde(default)]
    pub margin_ms: u64,
    /// Number of runners that were ready.
    pub ready: u32,
    /// Runners that were not ready when the start time was proposed.
    pub missing: Vec<u32>,
    #[serde(rename = "by")]
    pub leader: u32,
}

/// A command of the launcher to all runners. It replaces the previous command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Command {
    /// Tells runners on standby that the launcher still exists. The number increases with each heartbeat.
    Heartbeat(u64),
    /// Starts the load of runners on standby.
    Start,
    /// Ends the load, and waits for all responses.
    End,
    /// Ends the load, and waits a few seconds for responses.
    Stop,
}
