//! Why a measurement ends early, and the timer of `--timeout`.

use std::{
    sync::{
        Arc, OnceLock,
        mpsc::{self, RecvTimeoutError, Sender},
    },
    time::Duration,
};

use kperf_engine::StopSignal;

use super::Run;

/// Grace period for in-flight requests after the timeout.
const TIMEOUT_GRACE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// Ctrl-C, SIGTERM or a closed terminal.
    Signal,
    Timeout(Duration),
    /// A threshold with `abort` has failed.
    Threshold,
}

impl Run {
    /// Returns `None` if nothing has stopped the measurement. A timeout or an abort precedes any signal.
    pub fn stop_reason(&self) -> Option<StopReason> {
        if let Some(limit) = self.timeout.expired.get() {
            Some(StopReason::Timeout(*limit))
        } else if self.thresholds.has_aborted() {
            Some(StopReason::Threshold)
        } else {
            let shutdown = &self.job.invocation.shutdown;
            shutdown.is_requested().then_some(StopReason::Signal)
        }
    }
}

/// The time limit of a measurement. Its clones share their state.
#[derive(Clone, Debug)]
pub struct Timeout {
    limit: Option<Duration>,
    expired: Arc<OnceLock<Duration>>,
}

/// Dropping the timer cancels it.
#[must_use]
pub struct Timer {
    _running: Sender<()>,
}

impl Timeout {
    pub(super) fn new(limit: Option<Duration>) -> Self {
        Self {
            limit,
            expired: Arc::default(),
        }
    }

    /// Starts a timer that triggers `stop` as a signal would.
    pub fn start(&self, stop: &StopSignal) -> Timer {
        self.start_with_grace(stop, Some(TIMEOUT_GRACE))
    }

    /// Like [`Self::start`], but never aborts, for runners that have their own grace period.
    pub fn start_without_abort(&self, stop: &StopSignal) -> Timer {
        self.start_with_grace(stop, None)
    }

    fn start_with_grace(&self, stop: &StopSignal, grace: Option<Duration>) -> Timer {
        let (running, cancelled) = mpsc::channel();
        if let Some(limit) = self.limit {
            let (expired, stop) = (Arc::clone(&self.expired), stop.clone());
            std::thread::spawn(move || {
                let elapses = |time| cancelled.recv_timeout(time) == Err(RecvTimeoutError::Timeout);
                if !elapses(limit) {
                    return;
                }
                if !stop.is_stopped() {
                    expired.get_or_init(|| limit);
                    stop.stop();
                }
                if grace.is_some_and(elapses) {
                    stop.abort();
                }
            });
        }
        Timer { _running: running }
    }
}
