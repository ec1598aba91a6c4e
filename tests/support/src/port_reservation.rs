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

use crate::dirs;

/// Below the default ephemeral port range of every kernel (on Linux it starts at 32768).
const PORT_RANGE: std::ops::Range<u16> = 20_000..32_000;

/// A port that was free when it was reserved. It is released on drop.
#[derive(Debug)]
pub struct Port {
    number: u16,
    lock_path: PathBuf,
    /// The file stays locked while it is open.
    _lock_file: File,
}

impl Port {
    pub fn reserve() -> io::Result<Self> {
        let lock_dir = dirs::cache_dir()?.join("ports");
        fs::create_dir_all(&lock_dir)?;
        remove_stale_locks(&lock_dir);
        for attempt in 0..200_u32 {
            let offset =
                RandomState::new().hash_one(attempt) % u64::from(PORT_RANGE.end - PORT_RANGE.start);
            let number = PORT_RANGE.start + u16::try_from(offset).unwrap_or_default();
            let lock_path = lock_dir.join(number.to_string());
            let lock_file = File::create(&lock_path)?;
            if !try_lock(&lock_file, &lock_path) {
                continue;
            }
            let port = Self {
                number,
                lock_path,
                _lock_file: lock_file,
            };
            // Check all interfaces, because the programs under test listen on various addresses.
            if TcpListener::bind((Ipv4Addr::UNSPECIFIED, number)).is_ok() {
                return Ok(port);
            }
        }
        Err(io::Error::other(format!("no free port in {PORT_RANGE:?}")))
    }

    pub fn number(&self) -> u16 {
        self.number
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        // The lock is still held, so the file at this path belongs to this reservation.
        fs::remove_file(&self.lock_path).ok();
    }
}

/// Tries to lock `file`. Returns true if that succeeds and `path` still refers to the same file: the previous owner may
/// have removed it between opening and locking.
fn try_lock(file: &File, path: &Path) -> bool {
    let identity = |metadata: &fs::Metadata| (metadata.dev(), metadata.ino());
    file.try_lock().is_ok()
        && match (file.metadata(), fs::metadata(path)) {
            (Ok(opened), Ok(on_disk)) => identity(&opened) == identity(&on_disk),
            _ => false,
        }
}

/// Removes the lock files of processes that were killed.
fn remove_stale_locks(lock_dir: &Path) {
    for entry in fs::read_dir(lock_dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if File::open(&path).is_ok_and(|file| try_lock(&file, &path)) {
            fs::remove_file(&path).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_ports_are_unique() {
        let ports: Vec<Port> = (0..20).map(|_| Port::reserve().unwrap()).collect();
        let mut numbers: Vec<u16> = ports.iter().map(Port::number).collect();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len(), ports.len());
    }

    #[test]
    fn removes_released_and_stale_lock_files() {
        let port = Port::reserve().unwrap();
        let (lock_path, lock_dir) = (
            port.lock_path.clone(),
            port.lock_path.parent().unwrap().to_owned(),
        );
        assert!(lock_path.is_file());
        drop(port);
        assert!(!lock_path.exists());

        // This port is outside `PORT_RANGE`, so no other process creates the file.
        let stale = lock_dir.join("19999");
        fs::write(&stale, "").unwrap();
        let port = Port::reserve().unwrap();
        assert!(!stale.exists() && port.lock_path.is_file());
    }

    #[test]
    fn locking_a_removed_file_fails() {
        let path = std::env::temp_dir().join(format!("no-port-{}", std::process::id()));
        let old = File::create(&path).unwrap();
        fs::remove_file(&path).unwrap();
        assert!(!try_lock(&old, &path));
        let new = File::create(&path).unwrap();
        assert!(!try_lock(&old, &path) && try_lock(&new, &path));
        fs::remove_file(&path).unwrap();
    }
}
