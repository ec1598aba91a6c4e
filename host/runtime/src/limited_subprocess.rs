//! Runs work on third-party plugins in a resource-limited child process, because its time and memory use are unbounded.
//!
//! The child is this same program, started with [`SUBCOMMAND`]. It reads all of stdin and writes its result to stdout;
//! the exit code distinguishes success from invalid input. The child exits when it exceeds a limit. A thread is not
//! sufficient, because compilation cannot be interrupted and its cost is not known in advance.

use std::{
    io::{self, Read as _, Write as _},
    path::PathBuf,
    process::{Command, ExitCode, Stdio},
    thread,
    time::Duration,
};

use nix::sys::resource::{UsageWho, getrusage};

use crate::{
    config_schema::Schema,
    wasmtime_engine::{Compiler, compile, new_engine, portable_engine},
};

const SUBCOMMAND: &str = "work-on-plugin";

/// Exit codes of a child. They are deliberately unusual, so that another program is not mistaken for a child.
const EXIT_SUCCESS: u8 = 90;
const EXIT_INVALID_INPUT: u8 = 91;
const EXIT_MEMORY_LIMIT: u8 = 92;
const EXIT_CPU_LIMIT: u8 = 93;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Resource limits of a child process.
#[derive(Clone, Copy, Debug)]
pub struct ProcessLimits {
    pub memory_mib: u64,
    /// Total CPU time of all threads.
    pub cpu_seconds: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Task {
    /// Compile a component.
    Compile,
    /// Compile a component for every CPU of this architecture.
    Precompile,
    /// Validate a configuration against a schema; the output is a list of problems.
    CheckConfig,
}

impl Task {
    const ALL: [Self; 3] = [Self::Compile, Self::Precompile, Self::CheckConfig];

    fn name(self) -> &'static str {
        match self {
            Self::Compile => "compile",
            Self::Precompile => "precompile",
            Self::CheckConfig => "check-config",
        }
    }

    /// Describes the task in error messages.
    fn description(self) -> &'static str {
        match self {
            Self::Compile | Self::Precompile => "compiling the plugin",
            Self::CheckConfig => "validating the plugin's configuration",
        }
    }

    fn run(self, input: &[u8]) -> Result<Vec<u8>, String> {
        let compile_with = |engine: wasmtime::Result<wasmtime::Engine>| {
            compile(&engine.map_err(|error| format!("{error:#}"))?, input)
        };
        match self {
            Self::Compile => compile_with(new_engine(Compiler::Optimizing)),
            Self::Precompile => compile_with(portable_engine(Compiler::Optimizing)),
            Self::CheckConfig => Schema::run_validation_task(input),
        }
    }
}

#[derive(Debug)]
pub(crate) enum SubprocessError {
    /// The input is invalid. Holds the reason.
    InvalidInput(String),
    /// A limit was exceeded. Holds the usage, for example `more than 60 s of CPU time`.
    LimitExceeded(String),
    /// The child could not be started, or exited unexpectedly.
    Failed(String),
}

#[derive(Clone, Debug)]
pub(crate) struct SubprocessRunner {
    /// The program to start. Its `main` must call [`run_as_child`].
    pub(crate) program: PathBuf,
}

impl SubprocessRunner {
    /// Runs a task in a child process and waits for its output.
    pub(crate) fn run(
        &self,
        task: Task,
        input: &[u8],
        limits: ProcessLimits,
    ) -> Result<Vec<u8>, SubprocessError> {
        let spawn_error = |error: io::Error| {
            SubprocessError::Failed(format!(
                "cannot start child process {}: {error}",
                self.program.display()
            ))
        };
        let mut child = Command::new(&self.program)
            .args([SUBCOMMAND, task.name()])
            .args([limits.memory_mib, limits.cpu_seconds].map(|limit| limit.to_string()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(spawn_error)?;
        if let Some(mut stdin) = child.stdin.take() {
            // Writing fails if the child exited early; its exit code gives the reason.
            let _ = stdin.write_all(input);
        }
        let output = child.wait_with_output().map_err(spawn_error)?;
        let code = output
            .status
            .code()
            .and_then(|code| u8::try_from(code).ok());
        match code {
            Some(EXIT_SUCCESS) => Ok(output.stdout),
            Some(EXIT_INVALID_INPUT) => Err(SubprocessError::InvalidInput(
                String::from_utf8_lossy(&output.stdout).into_owned(),
            )),
            Some(EXIT_MEMORY_LIMIT) => Err(SubprocessError::LimitExceeded(format!(
                "more than {} MiB of memory",
                limits.memory_mib
            ))),
            Some(EXIT_CPU_LIMIT) => Err(SubprocessError::LimitExceeded(format!(
                "more than {} s of CPU time",
                limits.cpu_seconds
            ))),
            _ => Err(SubprocessError::Failed(format!(
                "the child process exited unexpectedly while {} ({})",
                task.description(),
                output.status
            ))),
        }
    }
}

/// If this process was started as a child, runs its task and returns the exit code. `main` must call this first.
#[must_use]
pub fn run_as_child() -> Option<ExitCode> {
    let arguments: Vec<String> = std::env::args_os()
        .skip(1)
        .map_while(|argument| argument.into_string().ok())
        .collect();
    let [subcommand, task, memory_mib, cpu_seconds] = arguments.as_slice() else {
        return None;
    };
    if subcommand != SUBCOMMAND {
        return None;
    }
    let task = *Task::ALL
        .iter()
        .find(|candidate| candidate.name() == task)?;
    let limits = ProcessLimits {
        memory_mib: memory_mib.parse().ok()?,
        cpu_seconds: cpu_seconds.parse().ok()?,
    };
    // The task must not start without the thread that enforces the limits.
    if thread::Builder::new()
        .spawn(move || enforce_limits(limits))
        .is_err()
    {
        return Some(ExitCode::FAILURE);
    }
    let mut input = Vec::new();
    let result = io::stdin()
        .read_to_end(&mut input)
        .map_err(|error| error.to_string())
        .and_then(|_| task.run(&input));
    let (code, output) = match result {
        Ok(output) => (EXIT_SUCCESS, output),
        Err(reason) => (EXIT_INVALID_INPUT, reason.into_bytes()),
    };
    // Writing fails only if the parent has exited.
    let _ = io::stdout().write_all(&output);
    Some(code.into())
}

/// Exits the process as soon as it exceeds a limit.
fn enforce_limits(limits: ProcessLimits) {
    loop {
        if resident_mib().is_some_and(|used| used >= limits.memory_mib) {
            std::process::exit(EXIT_MEMORY_LIMIT.into());
        }
        if cpu_seconds().is_some_and(|used| used >= limits.cpu_seconds) {
            std::process::exit(EXIT_CPU_LIMIT.into());
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn cpu_seconds() -> Option<u64> {
    let usage = getrusage(UsageWho::RUSAGE_SELF).ok()?;
    u64::try_from(usage.user_time().tv_sec() + usage.system_time().tv_sec()).ok()
}

/// Resident memory of this process. `getrusage` is unsuitable: its value for a child starts at the parent's peak.
#[cfg(target_os = "linux")]
fn resident_mib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kib >> 10)
}

#[cfg(not(target_os = "linux"))]
fn resident_mib() -> Option<u64> {
    // `getrusage` reports bytes on Apple systems and KiB on others.
    let shift = if cfg!(target_vendor = "apple") {
        20
    } else {
        10
    };
    let usage = getrusage(UsageWho::RUSAGE_SELF).ok()?;
    u64::try_from(usage.max_rss())
        .ok()
        .map(|used| used >> shift)
}
