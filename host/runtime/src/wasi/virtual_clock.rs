//! A virtual monotonic clock for plugins whose runs must be reproducible. wasmtime's clock trait is not enough, because
//! it only queries the time and does not report when a plugin sleeps.

use std::{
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
    p2::{DynPollable, Pollable, bindings::clocks::monotonic_clock, subscribe},
};

use crate::instance_state::Guest;

const MICROSECOND: u64 = 1000;
/// Maximum sleep, which outlasts any run. Later instants cannot be represented on every system.
const MAX_SLEEP: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The plugin's virtual time in nanoseconds. It advances by the time that the plugin sleeps, and by one microsecond on
/// each read, so that a busy-wait loop terminates.
#[derive(Clone, Default)]
pub(crate) struct Clock(Arc<AtomicU64>);

impl Clock {
    fn read(&self) -> u64 {
        self.0.fetch_add(MICROSECOND, Relaxed)
    }
}

/// Ready when the clock has reached `time`.
struct Timer {
    time: u64,
    /// The real instant that corresponds to `time`.
    wake_at: Instant,
    clock: Clock,
    /// Reset to 0 after the wait, since sleeping does not count as compute time.
    compute_epochs: Option<Arc<AtomicU64>>,
}

#[async_trait]
impl Pollable for Timer {
    async fn ready(&mut self) {
        sleep_until(self.wake_at).await;
        self.clock.0.fetch_max(self.time, Relaxed);
        if let Some(epochs) = &self.compute_epochs {
            epochs.store(0, Relaxed);
        }
    }
}

impl Guest {
    fn timer(&mut self, time: u64, now: u64) -> wasmtime::Result<Resource<DynPollable>> {
        let wait = Duration::from_nanos(time.saturating_sub(now));
        let benchmark = self.benchmark.as_ref().filter(|_| !wait.is_zero());
        let timer = self.table.push(Timer {
            time,
            wake_at: Instant::now() + wait.min(MAX_SLEEP),
            clock: self.clock.clone(),
            compute_epochs: benchmark.map(|benchmark| Arc::clone(&benchmark.compute_epochs)),
        })?;
        subscribe(&mut self.table, timer)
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
        let now = self.clock.read();
        self.timer(time, now)
    }

    fn subscribe_duration(&mut self, duration_ns: u64) -> wasmtime::Result<Resource<DynPollable>> {
        let now = self.clock.read();
        self.timer(now.saturating_add(duration_ns), now)
    }
}
