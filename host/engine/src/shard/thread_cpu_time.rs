//! A thread's CPU time and run-queue wait time, as reported by the kernel.

use std::{fs, ops::Sub, time::Duration};

use nix::time::{ClockId, clock_gettime};

/// Cumulative times since the start of the thread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ThreadTime {
    /// User and system time together.
    pub(crate) cpu: Duration,
    /// How long the thread was runnable but waiting for a CPU; zero if the kernel does not report it.
    pub(crate) cpu_wait: Duration,
}

impl ThreadTime {
    /// The times of the calling thread.
    pub(crate) fn now() -> Self {
        Self {
            cpu: cpu_time(),
            cpu_wait: read_cpu_wait().unwrap_or_default(),
        }
    }
}

/// The CPU time of the calling thread.
pub(crate) fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

/// Reads the second field of Linux's `schedstat`, which has three: nanoseconds on a CPU, nanoseconds waiting for a CPU,
/// and the number of time slices.
fn read_cpu_wait() -> Option<Duration> {
    let text = fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let queued_ns = text.split_ascii_whitespace().nth(1)?;
    queued_ns.parse().ok().map(Duration::from_nanos)
}

impl Sub for ThreadTime {
    type Output = Self;

    fn sub(self, earlier: Self) -> Self {
        Self {
            cpu: self.cpu.saturating_sub(earlier.cpu),
            cpu_wait: self.cpu_wait.saturating_sub(earlier.cpu_wait),
        }
    }
}
