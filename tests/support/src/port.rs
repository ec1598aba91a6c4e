//! Reserves free ports, even while nothing listens on them.
//!
//! Some time passes between choosing a port and a program listening on it, and some programs are restarted. Two things
//! prevent conflicts: the port is below the kernel's ephemeral port range, and a lock file marks it as reserved for
//! other tests of the same user.

use std::{
    fs::{self, File},
    hash::{BuildHasher as _, RandomState},
    io,
    net::{Ipv4Addr, TcpListener},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use crate::folders;

/// Below the default ephemeral port range of every kernel (on Linux it starts at 32768).
const RANGE: std::ops::Range<u16> = 20_000..32_000;

/// A port that was free when it was reserved. It is released on drop.
#[derive(Debug)]
pub struct Port {
    number: u16,
    lock: PathBuf,
    /// The file stays locked while it is open.
    _taken: File,
}

impl Port {
    pub fn take() -> io::Result<Self> {
        let folder = folders::cache()?.join("ports");
        fs::create_dir_all(&folder)?;
        remove_abandoned(&folder);
        for attempt in 0..200_u32 {
            let offset = RandomState::new().hash_one(attempt) % u64::from(RANGE.end - RANGE.start);
            let number = RANGE.start + u16::try_from(offset).unwrap_or_default();
            let lock = folder.join(number.to_string());
            let taken = File::create(&lock)?;
            if !is_locked(&taken, &lock) {
                continue;
            }
            let port = Self {
                number,
                lock,
                _taken: taken,
            };
            // Check all interfaces, because the programs under test listen on various addresses.
            if TcpListener::bind((Ipv4Addr::UNSPECIFIED, number)).is_ok() {
                return Ok(port);
            }
        }
        Err(io::Error::other(format!("no free port in {RANGE:?}")))
    }

    pub fn number(&self) -> u16 {
        self.number
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        // The lock is still held, so the file at this path belongs to this reservation.
        fs::remove_file(&self.lock).ok();
    }
}

/// Tries to lock `file`. Returns true if that succeeds and `path` still refers to the same file: the previous owner may
/// have removed it between opening and locking.
fn is_locked(file: &File, path: &Path) -> bool {
    let identity = |of: &fs::Metadata| (of.dev(), of.ino());
    file.try_lock().is_ok()
        && match (file.metadata(), fs::metadata(path)) {
            (Ok(ours), Ok(theirs)) => identity(&ours) == identity(&theirs),
            _ => false,
        }
}

/// Removes the lock files of processes that were killed.
fn remove_abandoned(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if File::open(&path).is_ok_and(|file| is_locked(&file, &path)) {
            fs::remove_file(&path).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_port_is_not_given_twice() {
        let ports: Vec<Port> = (0..20).map(|_| Port::take().unwrap()).collect();
        let mut numbers: Vec<u16> = ports.iter().map(Port::number).collect();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len(), ports.len());
    }

    #[test]
    fn a_lock_file_goes_with_its_port_or_with_the_next_one() {
        let port = Port::take().unwrap();
        let (lock, folder) = (port.lock.clone(), port.lock.parent().unwrap().to_owned());
        assert!(lock.is_file());
        drop(port);
        assert!(!lock.exists());

        // This port is outside `PORT_RANGE`, so no other process creates the file.
        let abandoned = folder.join("19999");
        fs::write(&abandoned, "").unwrap();
        let port = Port::take().unwrap();
        assert!(!abandoned.exists() && port.lock.is_file());
    }

    #[test]
    fn a_lock_on_a_removed_file_is_none() {
        let path = std::env::temp_dir().join(format!("no-port-{}", std::process::id()));
        let old = File::create(&path).unwrap();
        fs::remove_file(&path).unwrap();
        assert!(!is_locked(&old, &path));
        let new = File::create(&path).unwrap();
        assert!(!is_locked(&old, &path) && is_locked(&new, &path));
        fs::remove_file(&path).unwrap();
    }
}
