//! Handles Ctrl-C, SIGTERM and a closed terminal. The effect of a signal depends on how far the command has come:
//!
//! | stage | first signal |
//! | --- | --- |
//! | while a [`DeferredExit`] exists | ends the process once the guard is dropped |
//! | before the first [`new_stop`] or [`install`] | ends the process |
//! | while an [`EarlyExit`] exists | stops the run, and ends the process if the run does not stop |
//! | later | stops the run; the second signal aborts in-flight requests, and the third ends the process |
//!
//! No destructor runs when a signal ends the process. Use [`ExitHooks`](crate::exit_hooks::ExitHooks) instead.

mod listener;

use std::sync::Arc;

use kperf_engine::StopSignal;
use kperf_process::shutdown::Shutdown;
use parking_lot::{Mutex, MutexGuard, Once};
use tokio::sync::watch;

pub use self::listener::wait;
use crate::Invocation;

/// The state that the command shares with the signal thread.
#[derive(Clone, Default)]
pub(crate) struct SignalState {
    listener: Arc<Once>,
    runs: Arc<Mutex<Runs>>,
    is_exit_deferred: watch::Sender<bool>,
}

#[derive(Default)]
struct Runs {
    /// The stop signals of the current runs. Empty only before the first run.
    stops: Vec<StopSignal>,
    allows_early_exit: bool,
    /// Whether the signal thread has decided to end the process.
    is_exiting: bool,
}

impl SignalState {
    /// Never returns if the signal thread is ending the process, so that the command neither starts a run nor exits
    /// with another code.
    fn lock_unless_exiting(&self) -> MutexGuard<'_, Runs> {
        loop {
            let runs = self.runs.lock();
            if !runs.is_exiting {
                return runs;
            }
            drop(runs);
            std::thread::park();
        }
    }

    /// Never returns if the signal thread is ending the process.
    pub(crate) fn yield_to_exit(&self) {
        drop(self.lock_unless_exiting());
    }

    /// Ends the effect of an [`EarlyExit`], because a run is about to measure or to create objects.
    pub(crate) fn disable_early_exit(&self) {
        self.runs.lock().allows_early_exit = false;
    }
}

impl Runs {
    fn add(&mut self, stop: &StopSignal, shutdown: &Shutdown) {
        // A signal also stops all later runs.
        if shutdown.is_requested() {
            stop.stop();
        }
        self.stops.push(stop.clone());
    }
}

/// Makes a signal wait until this guard is dropped. The drop never returns if a signal has been waiting.
#[must_use]
pub(crate) struct DeferredExit(SignalState);

impl DeferredExit {
    pub(crate) fn new(invocation: &Invocation) -> Self {
        invocation.signals.is_exit_deferred.send_replace(true);
        Self(invocation.signals.clone())
    }
}

impl Drop for DeferredExit {
    fn drop(&mut self) {
        self.0.is_exit_deferred.send_replace(false);
        self.0.yield_to_exit();
    }
}

/// Until a run starts to measure or to change the cluster, there is nothing to save or clean up. While this guard
/// exists, a signal therefore ends the process even if it is waiting for a server or an exec credential plugin.
#[must_use]
pub struct EarlyExit(SignalState);

impl EarlyExit {
    pub fn allow(invocation: &Invocation) -> Self {
        invocation.signals.runs.lock().allows_early_exit = true;
        Self(invocation.signals.clone())
    }
}

impl Drop for EarlyExit {
    fn drop(&mut self) {
        self.0.disable_early_exit();
    }
}

/// Creates a [`StopSignal`] that signals trigger from now on, instead of those of earlier runs.
pub fn new_stop(invocation: &Invocation) -> StopSignal {
    let stop = StopSignal::new();
    let mut runs = invocation.signals.lock_unless_exiting();
    runs.stops.clear();
    runs.add(&stop, &invocation.shutdown);
    drop(runs);
    start_listener(invocation);
    stop
}

/// Makes signals also trigger `stop`.
pub fn install(stop: &StopSignal, invocation: &Invocation) {
    invocation
        .signals
        .lock_unless_exiting()
        .add(stop, &invocation.shutdown);
    start_listener(invocation);
}

/// Handles signals until the process ends.
pub fn start_listener(invocation: &Invocation) {
    let start = || listener::start(invocation.clone());
    invocation.signals.listener.call_once(start);
}
