//! Threads that compete with the measured load, for CPUs or for seats.

use std::{
    hint,
    num::NonZero,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// The loops stop after this time even if their owner hangs.
const MAX_DURATION: Duration = Duration::from_secs(300);

/// Threads that repeat an action until they are dropped, for at most five minutes.
#[derive(Debug)]
pub struct BackgroundLoops {
    stopped: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl BackgroundLoops {
    /// Starts `count` threads. `action` receives the index of its thread.
    pub fn start(count: usize, action: impl Fn(usize) + Send + Sync + 'static) -> Self {
        let deadline = Instant::now() + MAX_DURATION;
        let (action, stopped) = (Arc::new(action), Arc::new(AtomicBool::new(false)));
        let spawn = |index| {
            let (action, stopped) = (Arc::clone(&action), Arc::clone(&stopped));
            thread::spawn(move || {
                while !stopped.load(Ordering::Relaxed) && Instant::now() < deadline {
                    action(index);
                }
            })
        };
        let threads = (0..count).map(spawn).collect();
        Self { stopped, threads }
    }

    /// Starts one busy loop per core.
    #[must_use]
    pub fn occupy_all_cores() -> Self {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        Self::start(cores, |index| {
            hint::black_box(index);
        })
    }
}

impl Drop for BackgroundLoops {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            thread.join().ok();
        }
    }
}
