//! Owns the processes of started programs, and stops the run when one exits early.

use std::{
    path::Path,
    process::Command,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use kperf_engine::StopSignal;
use kperf_input::common_keys::ProgramSpec;
use kperf_launcher::{Port, Process, StateDirectory};
use kperf_process::programs::GRACE_PERIOD;
use nix::sys::signal::Signal;
use parking_lot::Mutex;

use super::log_tail;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(in crate::setup) struct Failure {
    /// Quotes no output, because reports and journals store it.
    pub(in crate::setup) message: String,
    /// The name of the program, if it has exited.
    pub(in crate::setup) exited_program: Option<String>,
    /// The last lines of the log, for the terminal.
    pub(in crate::setup) log_tail: Option<String>,
}

/// The fields are dropped in this order, so that nothing writes to the directory while it is deleted.
struct Running {
    spec: ProgramSpec,
    process: Process,
    directory: StateDirectory,
    _ports: Vec<Port>,
}

pub(super) struct Supervisor {
    running: Mutex<Vec<Running>>,
    failure: OnceLock<Failure>,
    has_ended: AtomicBool,
    stops: [StopSignal; 2],
}

impl Supervisor {
    pub(super) fn new(stops: [StopSignal; 2]) -> Self {
        Self {
            running: Mutex::default(),
            failure: OnceLock::new(),
            has_ended: AtomicBool::new(false),
            stops,
        }
    }

    /// Starts a program in a process group of its own, and returns its process ID.
    pub(super) fn spawn(
        self: &Arc<Self>,
        spec: &ProgramSpec,
        command: &mut Command,
        log: &Path,
        directory: StateDirectory,
        ports: Vec<Port>,
    ) -> anyhow::Result<u32> {
        let process = Process::start(&spec.name, command, log, directory.group())?;
        let pid = process.id();
        let mut running = self.running.lock();
        if running.is_empty() {
            let supervisor = Arc::downgrade(self);
            thread::Builder::new()
                .name("programs".to_owned())
                .spawn(move || {
                    while supervisor
                        .upgrade()
                        .is_some_and(|supervisor| supervisor.poll())
                    {
                        thread::sleep(POLL_INTERVAL);
                    }
                })?;
        }
        running.push(Running {
            spec: spec.clone(),
            process,
            directory,
            _ports: ports,
        });
        Ok(pid)
    }

    /// Returns whether the supervision continues.
    fn poll(&self) -> bool {
        let mut running = self.running.lock();
        if self.has_ended.load(Relaxed) {
            return false;
        }
        for program in running.iter_mut() {
            if let Some(status) = program.process.exit_status() {
                self.record(program, &format!("exited early ({status})"));
                self.stops.iter().for_each(StopSignal::stop);
                return false;
            }
        }
        true
    }

    pub(super) fn fail(&self, name: &str, reason: &str) {
        // An exit is the more likely cause.
        self.poll();
        let mut running = self.running.lock();
        if let Some(program) = running.iter_mut().find(|program| program.spec.name == name) {
            self.record(program, reason);
        }
    }

    fn record(&self, Running { spec, process, .. }: &mut Running, reason: &str) {
        self.failure.get_or_init(|| {
            let name = &spec.name;
            let tail = log_tail::redact(&process.log_tail(), spec);
            Failure {
                message: format!("program {name} {reason}"),
                exited_program: process.exit_status().map(|_| name.clone()),
                log_tail: (!tail.is_empty())
                    .then(|| format!("the log of program {name} ends with:\n{tail}")),
            }
        });
    }

    pub(super) fn end(&self) -> Option<&Failure> {
        self.poll();
        let _running = self.running.lock();
        self.has_ended.store(true, Relaxed);
        self.failure.get()
    }

    pub(super) fn has_failure(&self) -> bool {
        self.failure.get().is_some()
    }

    pub(super) fn kill_all(&self) {
        self.running.lock().clear();
    }

    pub(super) fn stop_all(&self) {
        let running = std::mem::take(&mut *self.running.lock());
        for mut program in running.into_iter().rev() {
            // One signal for the whole group: controller-runtime takes a second SIGTERM as the order to exit at once.
            program.directory.group().signal(Signal::SIGTERM);
            program.process.wait_for_exit(GRACE_PERIOD);
        }
    }
}
