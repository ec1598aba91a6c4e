//! The journal of a run. Every task state change is written as a line of JSON before the next task starts. An
//! orchestrator that is restarted with the same directory resumes the run.

use std::{
    fs::{File, OpenOptions, create_dir_all},
    io::{Read, Seek, Write},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::{
    error::NetworkError,
    task::{TaskKey, TaskRecord, TaskState},
    task_order::WorkerInfo,
    worker_pairs::Selection,
};

/// File name of the journal in the run's directory.
pub const JOURNAL_FILE: &str = "journal.jsonl";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum JournalEntry {
    /// The first line, which describes what is measured.
    Run(RunIdentity),
    /// The clock for the run's deadline starts, or resumes after a crash.
    #[serde(rename = "begun")]
    Started {
        unix_ms: u64,
        /// Time already counted against the deadline.
        #[serde(default)]
        spent_ms: u64,
    },
    Workers(Vec<WorkerInfo>),
    /// A task has changed its state, but has not ended.
    State {
        key: TaskKey,
        state: TaskState,
        unix_ms: u64,
    },
    Ended(Box<TaskRecord>),
    /// The orchestrator exited cleanly, so the deadline clock restarts from zero if the run is resumed.
    Paused {},
}

/// Identifies a run. Two runs are the same if these values are equal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunIdentity {
    pub(crate) benchmark: String,
    pub(crate) variants: Vec<String>,
    pub(crate) samples: u32,
    #[serde(default)]
    pub(crate) selection: Selection,
    #[serde(default)]
    pub(crate) workers: usize,
    /// The commands of all variants.
    #[serde(default)]
    pub(crate) plans: Vec<String>,
}

impl RunIdentity {
    fn mismatch_message(&self, other: &Self) -> String {
        let difference = if self.benchmark != other.benchmark {
            format!("benchmark {}", self.benchmark)
        } else if self.variants != other.variants {
            format!("the variants {:?}", self.variants)
        } else if self.samples != other.samples {
            kperf_text::count(self.samples, "sample")
        } else if self.workers != other.workers {
            kperf_text::count(self.workers, "worker")
        } else if self.selection != other.selection {
            format!(
                "a different selection of workers or network paths ({})",
                self.selection
            )
        } else if let Some(plan) = self.plans.iter().find(|plan| !other.plans.contains(plan)) {
            format!("the commands `{plan}`")
        } else {
            "different commands".to_owned()
        };
        format!(
            "the journal belongs to another run, which used {difference}; choose another --state directory, or remove the journal file"
        )
    }
}

#[derive(Debug)]
pub(crate) struct Journal {
    path: PathBuf,
    file: File,
    /// The workers of the run; `None` until they have registered.
    pub(crate) workers: Option<Vec<WorkerInfo>>,
    /// Tasks that ended before the orchestrator was restarted.
    pub(crate) ended_tasks: Vec<TaskRecord>,
    /// Start of the deadline clock. After a crash it is shifted so that the orchestrator's downtime does not count.
    pub(crate) started_unix_ms: u64,
}

/// The values of a [`JournalEntry::Started`].
struct ClockStart {
    unix_ms: u64,
    spent_ms: u64,
}

/// Opens the file and locks it for this process. Returns its complete lines.
fn open_locked(path: &Path) -> Result<(File, Vec<u8>), NetworkError> {
    let file_error = |error: std::io::Error| NetworkError::file(path, error);
    let mut file = OpenOptions::new()
        .read(true)
        .append(true)
        .create(true)
        .open(path)
        .map_err(file_error)?;
    file.try_lock().map_err(|error| match error {
        std::fs::TryLockError::WouldBlock => NetworkError::file(
            path,
            "locked by another orchestrator; stop that orchestrator or choose another --state directory",
        ),
        std::fs::TryLockError::Error(error) => file_error(error),
    })?;
    let mut text = Vec::new();
    file.read_to_end(&mut text).map_err(file_error)?;
    // The last line may be incomplete if the orchestrator was killed while writing it.
    let last_newline = text.iter().rposition(|byte| *byte == b'\n');
    text.truncate(last_newline.map_or(0, |index| index + 1));
    file.set_len(text.len() as u64).map_err(file_error)?;
    file.rewind().map_err(file_error)?;
    Ok((file, text))
}

impl Drop for Journal {
    fn drop(&mut self) {
        // Unlock explicitly: a child process that is being forked shares the descriptor and would keep the lock.
        let _ = self.file.unlock();
    }
}

impl Journal {
    /// Opens or creates the journal in a directory. Only one process at a time can have it open.
    pub(crate) fn open(
        directory: &Path,
        identity: &RunIdentity,
        now_unix_ms: u64,
    ) -> Result<Self, NetworkError> {
        let path = directory.join(JOURNAL_FILE);
        create_dir_all(directory).map_err(|error| NetworkError::file(&path, error))?;
        let (file, text) = open_locked(&path)?;
        let mut journal = Self {
            path: path.clone(),
            file,
            workers: None,
            ended_tasks: Vec::new(),
            started_unix_ms: now_unix_ms,
        };
        let mut stored_identity = None;
        let mut last_start = None;
        let mut last_unix_ms = 0;
        for (index, line) in text
            .split(|byte| *byte == b'\n')
            .filter(|line| !line.is_empty())
            .enumerate()
        {
            let line = serde_json::from_slice(line).map_err(|error| {
                let message = format!(
                    "line {} is not a valid journal entry ({error}); remove the file to start a new run",
                    index + 1
                );
                NetworkError::file(&path, message)
            })?;
            match line {
                JournalEntry::Run(identity) => stored_identity = Some(identity),
                JournalEntry::Workers(workers) => journal.workers = Some(workers),
                JournalEntry::State { unix_ms, .. } => last_unix_ms = unix_ms.max(last_unix_ms),
                JournalEntry::Started { unix_ms, spent_ms } => {
                    last_start = Some(ClockStart { unix_ms, spent_ms });
                    last_unix_ms = unix_ms;
                }
                JournalEntry::Paused {} => last_start = None,
                JournalEntry::Ended(record) => {
                    last_unix_ms = record.ended_unix_ms.unwrap_or_default().max(last_unix_ms);
                    journal.ended_tasks.push(*record);
                }
            }
        }
        match stored_identity {
            None => journal.write(&JournalEntry::Run(identity.clone()))?,
            Some(stored) if stored == *identity => {}
            Some(stored) => {
                return Err(NetworkError::file(&path, stored.mismatch_message(identity)));
            }
        }
        // If the workers had not been recorded yet, there is nothing to resume. Time after the last line does not
        // count, because the orchestrator may not have been running.
        let spent_ms = last_start
            .filter(|_| journal.workers.is_some())
            .map_or(0, |start| {
                start.spent_ms.saturating_add(last_unix_ms - start.unix_ms)
            });
        journal.started_unix_ms = now_unix_ms.saturating_sub(spent_ms);
        journal.write(&JournalEntry::Started {
            unix_ms: now_unix_ms,
            spent_ms,
        })?;
        Ok(journal)
    }

    /// Records a clean exit of the orchestrator.
    pub(crate) fn record_pause(&mut self) -> Result<(), NetworkError> {
        self.write(&JournalEntry::Paused {})
    }

    /// Records the workers of the run.
    pub(crate) fn record_workers(&mut self, workers: &[WorkerInfo]) -> Result<(), NetworkError> {
        self.workers = Some(workers.to_vec());
        self.write(&JournalEntry::Workers(workers.to_vec()))
    }

    /// Records a new state of a task that has not ended.
    pub(crate) fn record_state(
        &mut self,
        key: &TaskKey,
        state: TaskState,
        unix_ms: u64,
    ) -> Result<(), NetworkError> {
        self.write(&JournalEntry::State {
            key: key.clone(),
            state,
            unix_ms,
        })
    }

    /// Records the end of a task, so that it is not repeated.
    pub(crate) fn record_end(&mut self, record: &TaskRecord) -> Result<(), NetworkError> {
        self.write(&JournalEntry::Ended(Box::new(record.clone())))
    }

    fn write(&mut self, entry: &JournalEntry) -> Result<(), NetworkError> {
        let file_error = |reason: String| NetworkError::file(&self.path, reason);
        let mut text = serde_json::to_vec(entry).map_err(|error| file_error(error.to_string()))?;
        text.push(b'\n');
        self.file
            .write_all(&text)
            .and_then(|()| self.file.sync_data())
            .map_err(|error| file_error(error.to_string()))
    }
}

#[cfg(test)]
mod tests;
