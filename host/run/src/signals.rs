//! Handles Ctrl-C, SIGTERM and a closed terminal. The first signal stops the run, the second aborts in-flight requests,
//! and the third ends the process.

use std::{
    collections::BTreeMap,
    io,
    mem::MaybeUninit,
    ptr,
    sync::{
        LazyLock, Once,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    time::Duration,
};

use kperf_engine::StopSignal;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::Exit,
    shutdown,
    terminal::{self, print_message},
};
use nix::libc;
use parking_lot::Mutex;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::earlier_reports;

/// The stop signals of the current runs. Empty only before the first run.
static STOPS: Mutex<Vec<StopSignal>> = Mutex::new(Vec::new());
static IS_EXIT_DEFERRED: AtomicBool = AtomicBool::new(false);
static EXITS_EARLY: AtomicBool = AtomicBool::new(false);
static MAY_EXIT_EARLY: AtomicBool = AtomicBool::new(true);
/// The `cleanup` commands of the runs whose objects are not deleted yet, by run ID.
static OWNING_RUNS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
/// Functions that save and print the results so far if the third signal ends the process, by run ID.
static FORCED_CONCLUSIONS: Mutex<BTreeMap<String, Conclusion>> = Mutex::new(BTreeMap::new());

type Conclusion = Box<dyn FnOnce() + Send>;

/// How long the start of a run may take to stop by itself after a signal.
const START_GRACE: Duration = Duration::from_secs(3);

/// How long a command may take after a signal to determine its outputs.
const LOADING_GRACE: Duration = Duration::from_secs(10);

/// Makes a signal wait for [`allow_exit`]. The outputs must record the signal, but their file names and Pushgateway
/// groups depend on the input.
pub fn defer_exit() {
    IS_EXIT_DEFERRED.store(true, Ordering::SeqCst);
}

/// Call this function once the outputs are tracked. Never returns if a signal has been waiting.
pub fn allow_exit() {
    IS_EXIT_DEFERRED.store(false, Ordering::SeqCst);
    drop(STOPS.lock());
}

/// Until a run starts to measure or to change the cluster, there is nothing to save or clean up. While this guard
/// exists, a signal therefore ends the process even if it is waiting for a server or an exec credential plugin.
#[derive(Debug)]
pub struct EarlyExit(());

impl EarlyExit {
    pub fn allow() -> Self {
        EXITS_EARLY.store(MAY_EXIT_EARLY.load(Ordering::Relaxed), Ordering::Relaxed);
        Self(())
    }
}

impl Drop for EarlyExit {
    fn drop(&mut self) {
        disable_early_exit();
    }
}

/// Ends the effect of an [`EarlyExit`], because the run is about to measure or to create objects.
pub fn disable_early_exit() {
    EXITS_EARLY.store(false, Ordering::Relaxed);
}

/// Disables every later [`EarlyExit`], because the process has work to do after an interrupted run.
pub fn forbid_early_exit() {
    MAY_EXIT_EARLY.store(false, Ordering::Relaxed);
}

/// Held until a run has deleted its objects. If a signal ends the process meanwhile, a message warns of leftover objects.
#[derive(Debug)]
pub struct CleanupGuard(Option<String>);

impl CleanupGuard {
    /// `command` deletes the objects of the run.
    pub fn for_run(run_id: &str, command: String) -> Self {
        OWNING_RUNS.lock().insert(run_id.to_owned(), command);
        Self(Some(run_id.to_owned()))
    }

    /// For objects that end with this process.
    pub fn without_warning() -> Self {
        Self(None)
    }
}

impl Drop for CleanupGuard {
    fn drop(&mut self) {
        OWNING_RUNS
            .lock()
            .retain(|id, _| Some(id) != self.0.as_ref());
    }
}

/// Replaces the command that a [`CleanupGuard`] names.
pub(super) fn set_cleanup_command(run_id: &str, command: &str) {
    if let Some(stored) = OWNING_RUNS.lock().get_mut(run_id) {
        command.clone_into(stored);
    }
}

pub(super) fn set_forced_conclusion(run_id: &str, conclude: Conclusion) {
    FORCED_CONCLUSIONS
        .lock()
        .insert(run_id.to_owned(), conclude);
}

pub(super) fn discard_forced_conclusion(run_id: &str) {
    FORCED_CONCLUSIONS.lock().remove(run_id);
}

/// Creates a [`StopSignal`] that signals trigger from now on, instead of those of earlier runs.
pub fn new_stop() -> StopSignal {
    allow_exit();
    let stop = StopSignal::new();
    *STOPS.lock() = vec![stop.clone()];
    connect(&stop);
    stop
}

/// Makes signals also trigger `stop`.
pub fn install(stop: &StopSignal) {
    STOPS.lock().push(stop.clone());
    connect(stop);
}

fn connect(stop: &StopSignal) {
    // A signal also stops all later runs.
    if shutdown::is_requested() {
        stop.stop();
    }
    start_listener();
}

/// Handles signals until the process ends. Before the first [`new_stop`] or [`install`], a signal ends the process.
pub fn start_listener() {
    static START: Once = Once::new();
    START.call_once(|| {
        let (registered, registration) = mpsc::channel();
        // If the thread cannot be started, a signal ends the process immediately, which is the default.
        std::thread::Builder::new()
            .name("signals".to_owned())
            .spawn(move || listen(registered))
            .ok();
        registration.recv().ok();
    });
}

/// Drops `registered` once no signal can be missed.
fn listen(registered: mpsc::Sender<()>) {
    let Ok(runtime) = BlockingRuntime::new() else {
        return;
    };
    runtime.block_on(async {
        // One registration for all three waits: a signal between two registrations would be lost.
        let signals = Signals::new();
        drop(registered);
        let Ok(mut signals) = signals else {
            return std::future::pending().await;
        };
        signals.next().await;
        exit_if_nothing_runs(&mut signals).await;
        shutdown::signal().stop();
        STOPS.lock().iter().for_each(StopSignal::stop);
        tokio::spawn(exit_if_start_hangs());
        print_message("stopping: waiting for any in-flight requests and cleanup; interrupt again to abort the requests (results are still saved)");
        signals.next().await;
        shutdown::signal().abort();
        STOPS.lock().iter().for_each(StopSignal::abort);
        print_message("aborting in-flight requests; interrupt again to exit immediately, without the cleanup");
        signals.next().await;
        terminal::full_screen::leave();
        // The lock keeps the runs from writing their reports until the process has ended.
        let mut conclusions = FORCED_CONCLUSIONS.lock();
        for conclude in std::mem::take(&mut *conclusions).into_values() {
            conclude();
        }
        for (run, command) in &*OWNING_RUNS.lock() {
            print_message(format_args!(
                "run {run}: cleanup was interrupted, so leftover objects may remain; delete them with {command}"
            ));
        }
        exit();
    });
}

#[expect(
    clippy::await_holding_lock,
    reason = "the lock keeps a run from starting, and this thread has no other task"
)]
async fn exit_if_nothing_runs(signals: &mut Signals) {
    let stops = STOPS.lock();
    if !stops.is_empty() {
        return;
    }
    let is_deferred = || IS_EXIT_DEFERRED.load(Ordering::SeqCst);
    print_message(match is_deferred() {
        true => {
            "interrupted: reading the input to determine the outputs; interrupt again to stop waiting"
        }
        false => "interrupted",
    });
    let outputs_tracked = async {
        while is_deferred() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        _ = tokio::time::timeout(LOADING_GRACE, outputs_tracked) => {}
        () = signals.next() => {}
    }
    exit();
}

async fn exit_if_start_hangs() {
    loop {
        tokio::time::sleep(START_GRACE).await;
        if EXITS_EARLY.load(Ordering::Relaxed) {
            print_message("interrupted before the run started; nothing was measured");
            exit();
        }
    }
}

fn exit() {
    // The exporters block, which this thread's runtime does not allow.
    if let Ok(thread) =
        std::thread::Builder::new().spawn(earlier_reports::record_final_interruption)
    {
        thread.join().ok();
    }
    terminal::full_screen::leave();
    let exit = terminal::summary::finish(Exit::Interrupted);
    std::process::exit(i32::from(exit as u8));
}

/// Returns at the next Ctrl-C or SIGTERM, or when the terminal is closed.
pub async fn wait() {
    match Signals::new() {
        Ok(mut signals) => signals.next().await,
        Err(_) => std::future::pending().await,
    }
}

/// Buffers signals from its creation on, even while no task is waiting for them.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// SIGHUP. `None` after the first signal: the shell and the kernel both send SIGHUP when a terminal closes, and the
    /// second SIGHUP must not abort the requests that the first lets finish.
    hangup: Option<Signal>,
}

impl Signals {
    fn new() -> io::Result<Self> {
        let hangup = (!*IS_HANGUP_IGNORED).then(|| signal(SignalKind::hangup()));
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: hangup.transpose()?,
        })
    }

    async fn next(&mut self) {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = hangup => {}
        }
        self.hangup = None;
    }
}

/// Whether this process was started with SIGHUP ignored, as by `nohup`, and therefore outlives its terminal. Must be
/// read before the first handler replaces the inherited action.
static IS_HANGUP_IGNORED: LazyLock<bool> = LazyLock::new(|| {
    let mut inherited = MaybeUninit::<libc::sigaction>::zeroed();
    #[allow(
        unsafe_code,
        reason = "nix can only read the action of a signal by replacing it"
    )]
    // SAFETY: without a new action, the call only writes the current action to a buffer that is large enough. A zeroed
    // `sigaction` is valid, so it may be read even if the call failed.
    let inherited = unsafe {
        libc::sigaction(libc::SIGHUP, ptr::null(), inherited.as_mut_ptr());
        inherited.assume_init()
    };
    inherited.sa_sigaction == libc::SIG_IGN
});

#[cfg(test)]
mod tests {
    use nix::sys::signal::{Signal, raise};

    use super::*;

    #[tokio::test]
    async fn signal_received_before_waiting_is_not_lost() {
        let mut signals = Signals::new().unwrap();
        for _ in 0..3 {
            // Raise the signal before waiting, like a quick second Ctrl-C.
            raise(Signal::SIGTERM).unwrap();
            let next = tokio::time::timeout(Duration::from_secs(60), signals.next());
            next.await.expect("the signal was lost");
        }
    }
}
