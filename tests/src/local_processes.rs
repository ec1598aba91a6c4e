//! Finds the processes and files that a command has left behind, by giving it a `TMPDIR` of its own.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;

use crate::eventually;

#[derive(Debug)]
pub struct LocalProcess {
    pub id: u32,
    /// The arguments, separated by spaces.
    pub command_line: String,
}

pub struct TemporaryDirectory(TempDir);

impl Default for TemporaryDirectory {
    fn default() -> Self {
        Self::new()
    }
}

impl TemporaryDirectory {
    #[must_use]
    pub fn new() -> Self {
        Self(tempfile::tempdir().expect("cannot create a temporary directory"))
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn assign_to(&self, command: &mut Command) {
        command.env("TMPDIR", self.path());
    }

    #[must_use]
    pub fn entries(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path()).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }

    /// The running processes whose `TMPDIR` is this directory, or is inside it. A zombie has no environment.
    #[must_use]
    pub fn processes(&self) -> Vec<LocalProcess> {
        let variable = format!("TMPDIR={}", self.path().display());
        let describe = |entry: fs::DirEntry| {
            let read = |name| {
                let bytes = fs::read(entry.path().join(name)).ok()?;
                Some(String::from_utf8_lossy(&bytes).replace('\0', " "))
            };
            let id = entry.file_name().to_str()?.parse().ok()?;
            let command_line = read("cmdline")?;
            (read("environ")?.contains(&variable)).then_some(LocalProcess { id, command_line })
        };
        let entries = fs::read_dir("/proc").unwrap().flatten();
        entries.filter_map(describe).collect()
    }

    /// Waits for a process whose command line contains `text`.
    #[must_use]
    #[track_caller]
    pub fn find_process(&self, text: &str) -> LocalProcess {
        eventually(text, || {
            let mut processes = self.processes().into_iter();
            let found = processes.find(|process| process.command_line.contains(text));
            found.ok_or_else(String::new)
        })
    }

    #[track_caller]
    pub fn wait_until_unused(&self) {
        eventually("the end of all processes", || match self.processes() {
            left if left.is_empty() => Ok(()),
            left => Err(format!("{left:?}")),
        });
    }
}
