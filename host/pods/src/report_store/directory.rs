//! A store backed by files, for runners on one machine. Files are written atomically, so readers never see a partial
//! file.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{ErrorKind, Write as _},
    path::{Path, PathBuf},
};

use serde::de::DeserializeOwned;

use super::{ProposalOutcome, StoreError, to_json};
use crate::status_messages::{AgreedStart, Command, StatusMessage};

const START_FILE: &str = "start.json";
const COMMAND_FILE: &str = "command.json";

#[derive(Clone, Debug)]
pub struct DirectoryStore {
    directory: PathBuf,
}

impl DirectoryStore {
    /// Creates a store in `directory`, which must exist.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
        }
    }

    /// Records that the process of a runner has exited, so that the others do not wait for it.
    pub fn mark_dead(&self, runner: u32) -> Result<(), StoreError> {
        self.write(&dead_marker_file(runner), b"")
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), StoreError> {
        let path = self.path(name);
        self.write_temporary(bytes)
            .and_then(|file| file.persist(&path).map_err(|error| error.error))
            .map(drop)
            .map_err(|error| write_error(&path, error))
    }

    fn write_temporary(&self, bytes: &[u8]) -> std::io::Result<tempfile::NamedTempFile> {
        let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
        file.write_all(bytes)?;
        Ok(file)
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, StoreError> {
        let path = self.path(name);
        let read_error = |error: &dyn std::fmt::Display| {
            StoreError::for_entry(format!("cannot read {}", path.display()), error)
        };
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|error| read_error(&error)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(read_error(&error)),
        }
    }

    pub(super) fn post_status(
        &self,
        runner: u32,
        status: &StatusMessage,
    ) -> Result<(), StoreError> {
        self.write(&status_file(runner), to_json(status).as_bytes())
    }

    pub(super) fn read_status(&self, runner: u32) -> Result<Option<StatusMessage>, StoreError> {
        self.read(&status_file(runner))
    }

    pub(super) fn read_start(&self) -> Result<Option<AgreedStart>, StoreError> {
        self.read(START_FILE)
    }

    pub(super) fn propose_start(&self, start: &AgreedStart) -> Result<ProposalOutcome, StoreError> {
        let path = self.path(START_FILE);
        let written = self
            .write_temporary(to_json(start).as_bytes())
            .map_err(|error| write_error(&path, error))?
            .persist_noclobber(&path);
        match written {
            Ok(_) => Ok(ProposalOutcome::Accepted),
            Err(error) if error.error.kind() == ErrorKind::AlreadyExists => {
                Ok(ProposalOutcome::Conflict)
            }
            Err(error) => Err(write_error(&path, error.error)),
        }
    }

    pub(super) fn send_command(&self, command: Command) -> Result<(), StoreError> {
        self.write(COMMAND_FILE, to_json(&command).as_bytes())
    }

    pub(super) fn read_command(&self) -> Option<Command> {
        self.read(COMMAND_FILE).ok()?
    }

    pub(super) fn enqueue(
        &self,
        runner: u32,
        number: u64,
        message: &[u8],
    ) -> Result<(), StoreError> {
        let queue = queue_directory(runner);
        // The write reports a missing directory.
        fs::create_dir(self.path(&queue)).ok();
        self.write(&format!("{queue}/{number}"), message)
    }

    pub(super) fn read_queue(&self, runner: u32, acknowledged: &[u64]) -> BTreeMap<u64, Vec<u8>> {
        let queue = self.path(&queue_directory(runner));
        for number in acknowledged {
            fs::remove_file(queue.join(number.to_string())).ok();
        }
        let files = fs::read_dir(queue).into_iter().flatten().flatten();
        files
            .filter_map(|file| {
                Some((
                    file.file_name().to_str()?.parse().ok()?,
                    fs::read(file.path()).ok()?,
                ))
            })
            .collect()
    }

    pub(super) fn dead_runners(&self) -> Result<BTreeSet<u32>, StoreError> {
        let read_error =
            |error| StoreError::new(format!("cannot read {}", self.directory.display()), error);
        let mut dead = BTreeSet::new();
        for entry in fs::read_dir(&self.directory).map_err(read_error)? {
            let name = entry.map_err(read_error)?.file_name();
            let runner = name.to_str().and_then(|name| name.strip_prefix("dead-"));
            dead.extend(runner.and_then(|runner| runner.parse::<u32>().ok()));
        }
        Ok(dead)
    }

    pub(super) fn deliver(
        &self,
        runner: u32,
        status: &StatusMessage,
        parts: &[Vec<u8>],
    ) -> Result<(), StoreError> {
        for (part, bytes) in parts.iter().enumerate() {
            self.write(&report_file(runner, part), bytes)?;
        }
        self.post_status(runner, status)
    }

    pub(super) fn read_parts(&self, runner: u32, parts: u32) -> Result<Vec<u8>, StoreError> {
        let mut packed = Vec::new();
        for part in 0..parts as usize {
            let path = self.path(&report_file(runner, part));
            let bytes = fs::read(&path).map_err(|error| {
                StoreError::for_entry(format!("cannot read {}", path.display()), error)
            })?;
            packed.extend(bytes);
        }
        Ok(packed)
    }
}

fn write_error(path: &Path, error: std::io::Error) -> StoreError {
    StoreError::new(format!("cannot write {}", path.display()), error)
}

fn status_file(runner: u32) -> String {
    format!("runner-{runner}.json")
}

fn report_file(runner: u32, part: usize) -> String {
    format!("runner-{runner}.report.gz.{part}")
}

fn queue_directory(runner: u32) -> String {
    format!("queue-{runner}")
}

fn dead_marker_file(runner: u32) -> String {
    format!("dead-{runner}")
}
