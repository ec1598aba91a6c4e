//! Owns the processes of started programs, and stops the run when one exits early.

use std::{
    fs,
    net::{Ipv4Addr, TcpStream},
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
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
    /// The name of the program, if it has exited, or has not come back from its restart.
    pub(in crate::setup) exited_program: Option<String>,
    /// The last lines of the log, for the terminal.
    pub(in crate::setup) log_tail: Option<String>,
}

/// The fields are dropped in this order, so that nothing writes to the directory while it is deleted.
struct Running {
    spec: ProgramSpec,
    command: Command,
    is_restarted: bool,
    process: Process,
    directory: StateDirectory,
    _ports: Vec<Port>,
}

/// The new process of a restarted program.
pub(super) struct Restarted {
    pub(super) killed: Instant,
    pub(super) pid: u32,
    pub(super) log: PathBuf,
    /// Where the output of the new process starts.
    pub(super) log_offset: u64,
}

impl Running {
    /// `resolved` has the numbers of the program's ports.
    fn restart(&mut self, resolved: &ProgramSpec) -> anyhow::Result<Restarted> {
        self.is_restarted = true;
        self.directory.renew_group()?;
        let killed = Instant::now();
        // The program may have left its group.
        self.process.signal(Signal::SIGKILL).ok();
        self.process.wait_for_exit(GRACE_PERIOD);
        // A child may still be exiting. It would keep the new process from listening, and respond to its probes.
        for (port, _) in resolved.fixed_ports() {
            let address = (Ipv4Addr::LOCALHOST, port).into();
            while killed.elapsed() < GRACE_PERIOD
                && TcpStream::connect_timeout(&address, POLL_INTERVAL).is_ok()
            {
                thread::sleep(POLL_INTERVAL);
            }
        }
        let log = self.process.log().to_owned();
        let log_offset = fs::metadata(&log).map_or(0, |metadata| metadata.len());
        self.process = Process::start(
            &self.spec.name,
            &mut self.command,
            &log,
            self.directory.group(),
        )?;
        Ok(Restarted {
            killed,
            pid: self.process.id(),
            log,
            log_offset,
        })
    }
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
        mut command: Command,
        log: &Path,
        directory: StateDirectory,
        ports: Vec<Port>,
    ) -> anyhow::Result<u32> {
        let process = Process::start(&spec.name, &mut command, log, directory.group())?;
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
            command,
            is_restarted: false,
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
                return false;
            }
        }
        true
    }

    /// Kills a program with its children, and starts it again. Returns `None` if the run has failed or is ending.
    ///
    /// Holds the lock throughout, so that the kill is no early exit, and so that any ending stops the new process.
    pub(super) fn restart(&self, resolved: &ProgramSpec) -> Option<Restarted> {
        if !self.poll() {
            return None;
        }
        let mut running = self.running.lock();
        let program = running
            .iter_mut()
            .find(|program| program.spec.name == resolved.name)?;
        let restarted = program.restart(resolved);
        restarted
            .inspect_err(|error| self.record(program, &format!("did not start ({error:#})")))
            .ok()
    }

    pub(super) fn fail(&self, name: &str, reason: &str) {
        // An exit is the more likely cause.
        self.poll();
        let mut running = self.running.lock();
        if let Some(program) = running.iter_mut().find(|program| program.spec.name == name) {
            self.record(program, reason);
        }
    }

    /// Stores the first failure. A program that is gone also stops the run.
    fn record(&self, program: &mut Running, reason: &str) {
        let (spec, process) = (&program.spec, &mut program.process);
        let is_gone = program.is_restarted || process.exit_status().is_some();
        let context = if program.is_restarted {
            "after its restart, "
        } else {
            ""
        };
        self.failure.get_or_init(|| {
            let name = &spec.name;
            let tail = log_tail::redact(&process.log_tail(), spec);
            Failure {
                message: format!("{context}program {name} {reason}"),
                exited_program: is_gone.then(|| name.clone()),
                log_tail: (!tail.is_empty())
                    .then(|| format!("the log of program {name} ends with:\n{tail}")),
            }
        });
        if is_gone {
            self.stops.iter().for_each(StopSignal::stop);
        }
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
