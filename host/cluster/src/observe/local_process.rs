//! A process on this machine, whose CPU time and memory come from the operating system.

#[cfg(target_os = "linux")]
mod procfs;
#[cfg(any(test, not(target_os = "linux")))]
mod ps;

use std::{
    io,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;

#[cfg(target_os = "linux")]
use self::procfs as system;
#[cfg(not(target_os = "linux"))]
use self::ps as system;
use super::PlannedRestart;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessKind {
    /// A component of the local control plane, which has no children.
    ControlPlane,
    /// A program that the set-up starts. Its descendants count too.
    Program,
}

/// Clones share their state.
#[derive(Clone, Debug)]
pub struct LocalProcess {
    pub kind: ProcessKind,
    pub restart: Option<PlannedRestart>,
    /// Set when the process has started.
    pub id: Arc<Mutex<Option<u32>>>,
    /// A reading resets the kernel's peak, so it passes that peak on to all readers.
    unread_peaks: Arc<Mutex<Vec<Weak<UnreadPeak>>>>,
}

/// The peak memory since a reader's previous reading, in bytes.
pub(super) type UnreadPeak = Mutex<f64>;

/// An entry of the process table.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct ProcessUsage {
    pub(super) id: u32,
    parent: u32,
    group: u32,
    pub(super) cpu_seconds: f64,
    /// The CPU time of the children that have exited, and that the process has waited for.
    pub(super) reaped_cpu_seconds: f64,
    pub(super) resident_bytes: f64,
    /// The peak since the previous reading, if the kernel tracks it.
    peak_bytes: Option<f64>,
}

pub(super) struct TreeUsage {
    pub(super) processes: Vec<ProcessUsage>,
    /// The sum of the peaks of the processes since the reader's previous reading.
    pub(super) peak_bytes: Option<f64>,
}

impl LocalProcess {
    pub fn new(kind: ProcessKind, id: Option<u32>) -> Self {
        Self {
            kind,
            restart: None,
            id: Arc::new(Mutex::new(id)),
            unread_peaks: Arc::default(),
        }
    }

    pub(super) fn add_reader(&self) -> Arc<UnreadPeak> {
        let peak = Arc::default();
        self.unread_peaks.lock().push(Arc::downgrade(&peak));
        peak
    }

    /// `known` has the processes of the previous reading, which count even after they leave the process group.
    pub(super) fn read(&self, reader: &UnreadPeak, known: &[u32]) -> io::Result<TreeUsage> {
        let root =
            (*self.id.lock()).ok_or_else(|| io::Error::other("the process has not started"))?;
        let mut readers = self.unread_peaks.lock();
        let processes = match self.kind {
            ProcessKind::ControlPlane => Vec::from_iter(system::read_process(root)?),
            ProcessKind::Program => system::read_program(root, known)?,
        };
        if processes.iter().all(|process| process.id != root) {
            return Err(io::Error::other("the process has exited"));
        }
        let peak: Option<f64> = processes.iter().map(|process| process.peak_bytes).sum();
        readers.retain(|reader| reader.strong_count() > 0);
        for unread in readers.iter().filter_map(Weak::upgrade) {
            let mut unread = unread.lock();
            *unread = unread.max(peak.unwrap_or(0.0));
        }
        let unread = std::mem::take(&mut *reader.lock());
        Ok(TreeUsage {
            processes,
            peak_bytes: peak.map(|_| unread),
        })
    }
}

/// Returns the entries of a program, of the `known` processes, of the orphans in its process group, and of their descendants.
fn select_program(mut table: Vec<ProcessUsage>, root: u32, known: &[u32]) -> Vec<ProcessUsage> {
    let group = table
        .iter()
        .find(|process| process.id == root)
        .map(|root| root.group);
    let mut selected = Vec::from_iter(table.extract_if(.., |process| {
        // The leader of the group is the watchdog.
        let is_member =
            Some(process.group) == group && ![process.id, process.parent].contains(&process.group);
        is_member || process.id == root || known.contains(&process.id)
    }));
    let mut next = 0;
    while let Some(parent) = selected.get(next).map(|process| process.id) {
        selected.extend(table.extract_if(.., |process| process.parent == parent));
        next += 1;
    }
    selected
}
