//! The signal thread: stops the runs, and ends the process if they do not end by themselves.

use std::{
    io,
    mem::MaybeUninit,
    panic::{AssertUnwindSafe, catch_unwind},
    ptr,
    sync::{LazyLock, mpsc},
    time::Duration,
};

use kperf_engine::StopSignal;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::Exit,
    terminal::{self, print_message},
};
use nix::libc;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{Invocation, earlier_reports, exit_hooks::ExitStep};

/// How long the start of a run may take to stop by itself after a signal.
const START_GRACE: Duration = Duration::from_secs(3);

/// How long a command may take after a signal to determine its outputs.
const LOADING_GRACE: Duration = Duration::from_secs(10);

/// Returns once no signal can be missed.
pub(super) fn start(invocation: Invocation) {
    let (registered, registration) = mpsc::channel();
    // If the thread cannot be started, a signal ends the process immediately, which is the default.
    std::thread::Builder::new()
        .name("signals".to_owned())
        .spawn(move || listen(registered, &invocation))
        .ok();
    registration.recv().ok();
}

fn listen(registered: mpsc::Sender<()>, invocation: &Invocation) {
    let Ok(runtime) = BlockingRuntime::new() else {
        return;
    };
    // One registration for all three waits: a signal between two registrations would be lost.
    let signals = runtime.block_on(async { Signals::new() });
    drop(registered);
    if let Ok(mut signals) = signals {
        let first_step = runtime.block_on(wait_for_exit(&mut signals, invocation));
        // Outside of the runtime, because the exporters block.
        exit(first_step, invocation);
    }
}

/// Returns when the process must end, with the first step that is necessary.
async fn wait_for_exit(signals: &mut Signals, invocation: &Invocation) -> ExitStep {
    signals.next().await;
    if !stop_runs(invocation) {
        wait_for_outputs(signals, invocation).await;
        return ExitStep::StopPrograms;
    }
    print_message(
        "stopping: waiting for any in-flight requests and cleanup; interrupt again to abort the requests (results are still saved)",
    );
    let third_signal = async {
        signals.next().await;
        abort_runs(invocation);
        print_message(
            "aborting in-flight requests; interrupt again to exit immediately, without the cleanup",
        );
        signals.next().await;
    };
    tokio::select! {
        () = third_signal => ExitStep::SaveResults,
        () = wait_for_hanging_start(invocation) => {
            print_message("interrupted before the run started; nothing was measured");
            ExitStep::StopPrograms
        }
    }
}

/// Returns false if no run has started. No run can start afterwards.
fn stop_runs(invocation: &Invocation) -> bool {
    let mut runs = invocation.signals.runs.lock();
    if runs.stops.is_empty() {
        runs.is_exiting = true;
        return false;
    }
    invocation.shutdown.signal().stop();
    runs.stops.iter().for_each(StopSignal::stop);
    true
}

fn abort_runs(invocation: &Invocation) {
    invocation.shutdown.signal().abort();
    let runs = invocation.signals.runs.lock();
    runs.stops.iter().for_each(StopSignal::abort);
}

async fn wait_for_outputs(signals: &mut Signals, invocation: &Invocation) {
    let mut is_deferred = invocation.signals.is_exit_deferred.subscribe();
    if !*is_deferred.borrow() {
        return print_message("interrupted");
    }
    print_message(
        "interrupted: reading the input to determine the outputs; interrupt again to stop waiting",
    );
    let outputs_tracked = is_deferred.wait_for(|is_deferred| !is_deferred);
    tokio::select! {
        _ = tokio::time::timeout(LOADING_GRACE, outputs_tracked) => {}
        () = signals.next() => {}
    }
}

async fn wait_for_hanging_start(invocation: &Invocation) {
    loop {
        tokio::time::sleep(START_GRACE).await;
        if invocation.signals.runs.lock().allows_early_exit {
            return;
        }
    }
}

/// The only place where a signal ends the process. The guards keep the command from writing its reports until then.
fn exit(first_step: ExitStep, invocation: &Invocation) -> ! {
    invocation.signals.runs.lock().is_exiting = true;
    terminal::full_screen::leave();
    let _hooks = invocation.exit_hooks.run_from(first_step);
    let _outputs = catch_unwind(AssertUnwindSafe(|| {
        earlier_reports::record_signal(invocation)
    }));
    let exit = invocation.summaries.finish(Exit::Interrupted);
    std::process::exit(i32::from(exit as u8))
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
