//! Metrics of the simulator's process.
//!
//! The CPU time includes only the simulator's own threads, because it may run in the process of a load generator.

use std::{
    fmt::Write as _,
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;

/// The server's threads, and its start time.
#[derive(Debug)]
pub(crate) struct Process {
    started: SystemTime,
    /// Path `/proc/PID/task/TID` of each thread.
    threads: Mutex<Vec<PathBuf>>,
}

impl Process {
    pub(crate) fn new() -> Self {
        Self {
            started: SystemTime::now(),
            threads: Mutex::default(),
        }
    }

    /// Registers the calling thread as one of the server's. Does nothing without `/proc`.
    pub(crate) fn register_thread(&self) {
        if let Ok(task) = std::fs::read_link("/proc/thread-self") {
            self.threads.lock().push(PathBuf::from("/proc").join(task));
        }
    }

    /// CPU time of the server's threads in seconds; `None` if the system does not report it.
    fn cpu_seconds(&self) -> Option<f64> {
        let threads = self.threads.lock();
        let mut nanoseconds = 0_u64;
        for task in threads.iter() {
            let text = std::fs::read_to_string(task.join("schedstat")).ok()?;
            nanoseconds += text.split_whitespace().next()?.parse::<u64>().ok()?;
        }
        (!threads.is_empty()).then_some(nanoseconds as f64 / 1e9)
    }

    pub(crate) fn render(&self, out: &mut String) {
        let mut write_metric = |name: &str, help: &str, kind: &str, value: f64| {
            // Writing to a String cannot fail.
            let _ = writeln!(
                out,
                "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}"
            );
        };
        if let Some(seconds) = self.cpu_seconds() {
            write_metric(
                "process_cpu_seconds_total",
                "User and system CPU time of the simulator's threads, in seconds.",
                "counter",
                seconds,
            );
        }
        if let Some(bytes) = resident_bytes() {
            write_metric(
                "process_resident_memory_bytes",
                "Resident memory of the process that runs the simulator, in bytes.",
                "gauge",
                bytes,
            );
        }
        if let Ok(started) = self.started.duration_since(UNIX_EPOCH) {
            write_metric(
                "process_start_time_seconds",
                "Start time of the simulator, in seconds since the Unix epoch.",
                "gauge",
                started.as_secs_f64(),
            );
        }
    }
}

fn resident_bytes() -> Option<f64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: f64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024.0)
}
