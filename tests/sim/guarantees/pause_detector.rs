//! Measures how busy the machine is, so that tolerances do not depend on what the run reports about itself.

use std::{
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

const INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct PauseDetector {
    stop: Sender<()>,
    thread: JoinHandle<Duration>,
}

impl PauseDetector {
    pub(super) fn start() -> Self {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            let (mut longest, mut woken_at) = (Duration::ZERO, Instant::now());
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                longest = longest.max(woken_at.elapsed().saturating_sub(INTERVAL));
                woken_at = Instant::now();
            }
            longest
        });
        Self { stop, thread }
    }

    /// Returns the longest delay with which the thread woke up.
    pub(super) fn finish(self) -> Duration {
        drop(self.stop);
        self.thread.join().unwrap()
    }
}
