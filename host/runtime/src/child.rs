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
    config::Schema,
    engine::{compile, new_engine},
};

const WORD: &str = "work-on-plugin";

/// Exit codes of a child. They are deliberately unusual, so that another program is not mistaken for a child.
const DONE: u8 = 90;
const REFUSED: u8 = 91;
const TOO_MUCH_MEMORY: u8 = 92;
const TOO_MUCH_TIME: u8 = 93;

const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Resource limits of a child process.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub memory_mib: u64,
    /// Total CPU time of all threads.
    pub cpu_seconds: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Task {
    /// Compile a component.
    Compile,
    /// Validate a configuration against a schema; the output is a list of problems.
    CheckConfig,
}

impl Task {
    const ALL: [Self; 2] = [Self::Compile, Self::CheckConfig];

    fn name(self) -> &'static str {
        match self {
            Self::Compile => "compile",
            Self::CheckConfig => "check-config",
        }
    }

    fn run(self, input: &[u8]) -> Result<Vec<u8>, String> {
        match self {
            Self::Compile => {
                let engine = new_engine().map_err(|error| format!("{error:#}"))?;
                compile(&engine, input)
            }
            Self::CheckConfig => Schema::answer_parent(input),
        }
    }
}

#[derive(Debug)]
pub(crate) enum NoAnswer {
    /// The input is invalid. Holds the reason.
    Refused(String),
    /// A limit was exceeded. Holds the usage, for example `more than 60 s of CPU time`.
    TooMuch(String),
    /// The child could not be started, or exited unexpectedly.
    Failed(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Children {
    /// The program to start. Its `main` must call [`run_as_child`].
    pub(crate) program: PathBuf,
}

impl Children {
    /// Runs a task in a child process and waits for its output.
    pub(crate) fn run(
        &self,
        task: Task,
        input: &[u8],
        bounds: Bounds,
    ) -> Result<Vec<u8>, NoAnswer> {
        let failed = |error: io::Error| {
            NoAnswer::Failed(format!(
                "cannot start child process {}: {error}",
                self.program.display()
            ))
        };
        let mut child = Command::new(&self.program)
            .args([WORD, task.name()])
            .args([bounds.memory_mib, bounds.cpu_seconds].map(|bound| bound.to_string()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(failed)?;
        if let Some(mut stdin) = child.stdin.take() {
            // Writing fails if the child exited early; its exit code gives the reason.
            let _ = stdin.write_all(input);
        }
        let output = child.wait_with_output().map_err(failed)?;
        let code = output
            .status
            .code()
            .and_then(|code| u8::try_from(code).ok());
        match code {
            Some(DONE) => Ok(output.stdout),
            Some(REFUSED) => Err(NoAnswer::Refused(
                String::from_utf8_lossy(&output.stdout).into_owned(),
            )),
            Some(TOO_MUCH_MEMORY) => Err(NoAnswer::TooMuch(format!(
                "more than {} MiB of memory",
                bounds.memory_mib
            ))),
            Some(TOO_MUCH_TIME) => Err(NoAnswer::TooMuch(format!(
                "more than {} s of CPU time",
                bounds.cpu_seconds
            ))),
            _ => Err(NoAnswer::Failed(format!(
                "the child process exited unexpectedly ({})",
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
    let [word, task, memory_mib, cpu_seconds] = arguments.as_slice() else {
        return None;
    };
    if word != WORD {
        return None;
    }
    let task = *Task::ALL.iter().find(|known| known.name() == task)?;
    let bounds = Bounds {
        memory_mib: memory_mib.parse().ok()?,
        cpu_seconds: cpu_seconds.parse().ok()?,
    };
    // The task must not start without the thread that enforces the limits.
    if thread::Builder::new().spawn(move || watch(bounds)).is_err() {
        return Some(ExitCode::FAILURE);
    }
    let mut input = Vec::new();
    let answer = io::stdin()
        .read_to_end(&mut input)
        .map_err(|error| error.to_string())
        .and_then(|_| task.run(&input));
    let (code, text) = match answer {
        Ok(answer) => (DONE, answer),
        Err(why) => (REFUSED, why.into_bytes()),
    };
    // Writing fails only if the parent has exited.
    let _ = io::stdout().write_all(&text);
    Some(code.into())
}

/// Exits the process as soon as it exceeds a limit.
fn watch(bounds: Bounds) {
    loop {
        if resident_mib().is_some_and(|used| used >= bounds.memory_mib) {
            std::process::exit(TOO_MUCH_MEMORY.into());
        }
        if cpu_seconds().is_some_and(|used| used >= bounds.cpu_seconds) {
            std::process::exit(TOO_MUCH_TIME.into());
        }
        thread::sleep(LOOK_EVERY);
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
    let unit = if cfg!(target_vendor = "apple") {
        20
    } else {
        10
    };
    let usage = getrusage(UsageWho::RUSAGE_SELF).ok()?;
    u64::try_from(usage.max_rss()).ok().map(|used| used >> unit)
}
