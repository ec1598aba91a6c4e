//! A private temporary directory, with a process group for the programs that use it. Both end with their owner.
//!
//! If the group's watchdog is killed too, a later command removes the directory. The owner therefore holds a lock
//! on the directory, which the kernel releases however the owner ends.

use std::{
    env,
    fs::{self, File, Permissions},
    io::{self, Write as _},
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _},
    path::Path,
};

use anyhow::Context as _;
use tempfile::TempDir;

use crate::ProcessGroup;

const PREFIX: &str = "kperf-host-state-";

/// A directory that only the user can read. On drop, its programs are killed, and then it is deleted.
#[derive(Debug)]
pub struct StateDirectory {
    group: ProcessGroup,
    directory: TempDir,
    _lock: File,
}

impl StateDirectory {
    /// Creates a directory in `TMPDIR`, and removes the stale directories there.
    pub fn create() -> anyhow::Result<Self> {
        let parent = env::temp_dir();
        Self::create_in(&parent).with_context(|| {
            format!(
                "cannot create a directory in {}; free some space there, or set TMPDIR",
                parent.display()
            )
        })
    }

    fn create_in(parent: &Path) -> anyhow::Result<Self> {
        remove_stale(parent);
        loop {
            let directory = tempfile::Builder::new()
                .prefix(PREFIX)
                .permissions(Permissions::from_mode(0o700))
                .tempdir_in(parent)?;
            // Until it is locked, another command may remove the directory as stale.
            let lock = match File::open(directory.path()) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                opened => opened?,
            };
            // On a file system without locks, no other command gets the lock either.
            lock.lock().ok();
            if directory.path().exists() {
                return Ok(Self {
                    group: ProcessGroup::start(directory.path())?,
                    directory,
                    _lock: lock,
                });
            }
        }
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    pub fn group(&self) -> &ProcessGroup {
        &self.group
    }

    /// Kills the programs, and keeps the directory for new ones. The new watchdog starts before the old one ends.
    pub fn renew_group(&mut self) -> anyhow::Result<()> {
        self.group = ProcessGroup::start(self.directory.path())?;
        Ok(())
    }
}

fn remove_stale(parent: &Path) {
    let user = nix::unistd::geteuid().as_raw();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        // The metadata of an entry does not follow a symbolic link.
        let is_own = entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry
                .metadata()
                .is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == user);
        if is_own
            && let Ok(lock) = File::open(entry.path())
            && lock.try_lock().is_ok()
        {
            fs::remove_dir_all(entry.path()).ok();
        }
    }
}

/// Writes a file that only its owner may read.
pub fn write_private(path: &Path, text: &str) -> anyhow::Result<()> {
    let mut options = File::options();
    options.create(true).write(true).truncate(true).mode(0o600);
    options
        .open(path)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_only_directories_without_an_owner() {
        let parent = tempfile::tempdir().unwrap();
        let live = StateDirectory::create_in(parent.path()).unwrap();
        let [stale, unrelated, link] =
            [&format!("{PREFIX}stale"), "other", &format!("{PREFIX}link")]
                .map(|name| parent.path().join(name));
        fs::create_dir_all(stale.join("etcd")).unwrap();
        fs::create_dir_all(unrelated.join("data")).unwrap();
        std::os::unix::fs::symlink(&unrelated, &link).unwrap();

        let _next = StateDirectory::create_in(parent.path()).unwrap();
        assert!(!stale.exists());
        assert!(link.join("data").is_dir());
        assert_eq!(fs::metadata(live.path()).unwrap().mode() & 0o777, 0o700);
    }
}
