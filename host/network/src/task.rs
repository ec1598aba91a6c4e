//! Tasks and their states. A task is one client run between two workers.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::benchmark_tool::{Reading, ToolError};

/// State of a task. The discriminants are the values stored in results files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum TaskState {
    #[default]
    Unspecified = 0,
    /// The task is waiting to run.
    Pending = 1,
    /// Both workers are reserved for the task.
    Assigned = 2,
    Running = 3,
    /// The client exited with code 0.
    Done = 4,
    /// The client exited with another code, or the client or its server could not be started.
    Failed = 5,
    /// The client was terminated because it timed out.
    TimedOut = 6,
    /// The run ended before the task, or a worker was lost.
    Cancelled = 7,
}

impl TaskState {
    const ALL: [Self; 8] = [
        Self::Unspecified,
        Self::Pending,
        Self::Assigned,
        Self::Running,
        Self::Done,
        Self::Failed,
        Self::TimedOut,
        Self::Cancelled,
    ];

    /// Converts a number from a results file. Unknown numbers become [`TaskState::Unspecified`].
    pub fn from_number(number: i64) -> Self {
        usize::try_from(number)
            .ok()
            .and_then(|index| Self::ALL.get(index).copied())
            .unwrap_or_default()
    }

    /// The number for this state in results files.
    pub fn number(self) -> i64 {
        i64::from(self as u8)
    }

    /// Returns whether the task has ended.
    pub fn is_final(self) -> bool {
        self >= Self::Done
    }

    /// The later of two states. A task never returns to an earlier state, and a final state does not change.
    pub fn advanced_to(self, next: Self) -> Self {
        if self.is_final() || next < self {
            self
        } else {
            next
        }
    }
}

impl fmt::Display for TaskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unspecified => "unspecified",
            Self::Pending => "pending",
            Self::Assigned => "assigned",
            Self::Running => "running",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::TimedOut => "timed out",
            Self::Cancelled => "cancelled",
        })
    }
}

impl Serialize for TaskState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_i64(self.number())
    }
}

impl<'de> Deserialize<'de> for TaskState {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        i64::deserialize(deserializer).map(Self::from_number)
    }
}

/// Identifies a task within its run.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TaskKey {
    /// Name of the worker that runs the client.
    pub client: String,
    /// Name of the worker that runs the server.
    pub server: String,
    /// The network path, such as `pod`, `service` or `loopback`.
    pub path: String,
    /// Name of the tool's parameter set; empty if there is only one.
    pub variant: String,
    /// Number of the sample, counted from 1.
    pub sample: u32,
}

impl fmt::Display for TaskKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            client,
            server,
            path,
            variant,
            sample,
        } = self;
        write!(f, "{client} → {server} by {path}")?;
        if !variant.is_empty() {
            write!(f, ", {variant}")?;
        }
        write!(f, ", sample {sample}")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TaskRecord {
    pub key: TaskKey,
    pub state: TaskState,
    /// The name or address that the client used for the server.
    pub server_host: String,
    pub program: String,
    pub arguments: Vec<String>,
    /// The client's timeout, in milliseconds.
    pub limit_ms: u64,
    /// When the workers were reserved, in Unix milliseconds on the orchestrator's clock.
    pub started_unix_ms: Option<u64>,
    /// When the task ended, on the same clock.
    pub ended_unix_ms: Option<u64>,
    /// How long the client ran, in nanoseconds on the worker's monotonic clock.
    pub elapsed_ns: Option<u64>,
    /// The client's exit code; `None` if it did not exit on its own.
    pub exit_code: Option<i32>,
    /// The signal that terminated the client; empty if there was none.
    pub signal: String,
    /// Whether the output was truncated.
    pub clipped: bool,
    pub stdout: String,
    pub stderr: String,
    /// The server's exit status, if it exited during the task.
    pub server_ended: String,
    pub readings: Vec<Reading>,
    /// Why nothing was measured.
    pub error: Option<ToolError>,
}

impl TaskRecord {
    /// Creates the record of a task that has not started.
    pub fn pending(key: TaskKey) -> Self {
        Self {
            key,
            state: TaskState::Pending,
            ..Self::default()
        }
    }

    /// Returns whether the run ended before this task did. Such a task has neither succeeded nor failed. A task that lost
    /// a worker has the same state, but counts as failed.
    pub fn is_cancelled(&self) -> bool {
        let error = self.error.as_ref();
        self.state == TaskState::Cancelled
            && error.is_some_and(|error| error.class == ToolError::CANCELLED)
    }

    /// Returns the task's error if a worker lacks the program.
    pub fn missing_program(&self) -> Option<&ToolError> {
        let error = self.error.as_ref();
        error.filter(|error| error.class == ToolError::NOT_INSTALLED)
    }

    pub(crate) fn finish(&mut self, state: TaskState, error: Option<ToolError>) {
        self.state = self.state.advanced_to(state);
        self.error = error;
    }
}

#[cfg(test)]
mod tests;
