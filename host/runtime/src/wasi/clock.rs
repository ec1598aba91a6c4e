//! The virtual clocks of reproducible plugins, and the real monotonic clock of benchmarks. wasmtime's own monotonic clock
//! does not report when a benchmark sleeps.

use std::{
    mem,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::time::{Instant, sleep_until};
use wasmtime::component::Resource;
use wasmtime_wasi::{
    async_trait,
    p2::{
        DynPollable, Pollable,
        bindings::clocks::{
            monotonic_clock,
            wall_clock::{self, Datetime},
        },
        subscribe,
    },
};

use crate::instance_state::Guest;

const MICROSECOND: u64 = 1000;
/// Maximum sleep, which outlasts any run. Later instants cannot be represented on every system.
const MAX_SLEEP: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// A monotonic clock in nanoseconds.
pub(crate) enum Clock {
    /// Advances by one microsecond on each read, so that a busy-wait loop terminates.
    Virtual(u64),
    /// The time since this instant.
    Real(Instant),
}

impl Clock {
    fn read(&mut self) -> u64 {
        match self {
            Self::Virtual(time) => mem::replace(time, *time + MICROSECOND),
            Self::Real(origin) => u64::try_from(origin.elapsed().as_nanos()).unwrap_or(u64::MAX),
        }
    }
}

/// Only a benchmark waits for its timers; see `nonblocking_io.rs`.
struct Timer {
    wake_at: Instant,
    /// Reset to 0 after the wait, since sleeping does not count as compute time.
    compute_epochs: Option<Arc<AtomicU64>>,
}

#[async_trait]
impl Pollable for Timer {
    async fn ready(&mut self) {
        sleep_until(self.wake_at).await;
        if let Some(epochs) = &self.compute_epochs {
            epochs.store(0, Relaxed);
        }
    }
}

impl monotonic_clock::Host for Guest {
    fn now(&mut self) -> wasmtime::Result<u64> {
        Ok(self.clock.read())
    }

    fn resolution(&mut self) -> wasmtime::Result<u64> {
        Ok(MICROSECOND)
    }

    fn subscribe_instant(&mut self, time: u64) -> wasmtime::Result<Resource<DynPollable>> {
        let wait = Duration::from_nanos(time.saturating_sub(self.clock.read()));
        let benchmark = self.benchmark.as_ref().filter(|_| !wait.is_zero());
        let timer = self.table.push(Timer {
            wake_at: Instant::now() + wait.min(MAX_SLEEP),
            compute_epochs: benchmark.map(|benchmark| Arc::clone(&benchmark.compute_epochs)),
        })?;
        subscribe(&mut self.table, timer)
    }

    fn subscribe_duration(&mut self, duration_ns: u64) -> wasmtime::Result<Resource<DynPollable>> {
        let time = self.clock.read().saturating_add(duration_ns);
        self.subscribe_instant(time)
    }
}

/// The wall clock of reproducible plugins, which is fixed at the Unix epoch.
impl wall_clock::Host for Guest {
    fn now(&mut self) -> wasmtime::Result<Datetime> {
        Ok(whole_seconds(0))
    }

    fn resolution(&mut self) -> wasmtime::Result<Datetime> {
        Ok(whole_seconds(1))
    }
}

fn whole_seconds(seconds: u64) -> Datetime {
    Datetime {
        seconds,
        nanoseconds: 0,
    }
}
