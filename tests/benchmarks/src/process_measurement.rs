//! Runs programs and measures their resource usage.

use std::{
    fmt,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail};
use kperf_tests::process_memory::peak_kib;
use nix::sys::{
    resource::{UsageWho, getrusage},
    time::TimeValLike as _,
};

/// A program that runs longer than this is killed.
const RUN_TIMEOUT: Duration = Duration::from_secs(1800);

pub(crate) struct Usage {
    pub(crate) user: Duration,
    pub(crate) system: Duration,
    pub(crate) wall: Duration,
}

impl Usage {
    pub(crate) fn cpu_seconds(&self) -> f64 {
        (self.user + self.system).as_secs_f64()
    }

    /// Measures the resource usage of the child processes that exit during `work`.
    pub(crate) fn measure<T>(
        work: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<(Self, T)> {
        let (before, started) = (getrusage(UsageWho::RUSAGE_CHILDREN)?, Instant::now());
        let result = work()?;
        let (wall, after) = (started.elapsed(), getrusage(UsageWho::RUSAGE_CHILDREN)?);
        let [user, system] = [
            after.user_time() - before.user_time(),
            after.system_time() - before.system_time(),
        ]
        .map(|time| Duration::from_micros(time.num_microseconds().unsigned_abs()));
        Ok((Self { user, system, wall }, result))
    }
}

/// Runs a client on core 1.
pub(crate) fn run(command: &[String]) -> anyhow::Result<Usage> {
    let mut client = pinned(1, command.to_vec());
    let (usage, output) = Usage::measure(|| Ok(client.stdin(Stdio::null()).output()?))?;
    if !output.status.success() {
        bail!(
            "{} failed with {}:\n{}{}",
            command.join(" "),
            output.status,
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
    }
    Ok(usage)
}

/// Runs each client `rounds` times. The runs are interleaved so that background load affects all clients equally.
pub(crate) fn run_interleaved(
    clients: &[(&str, Vec<String>)],
    rounds: usize,
) -> anyhow::Result<Vec<Vec<Usage>>> {
    let mut runs: Vec<Vec<Usage>> = clients.iter().map(|_| Vec::new()).collect();
    for _ in 0..rounds {
        for ((name, command), runs) in clients.iter().zip(&mut runs) {
            runs.push(run(command).with_context(|| (*name).to_owned())?);
        }
    }
    Ok(runs)
}

/// Runs a program to completion and returns its resource usage and its peak memory in KiB. `on_poll` is called
/// periodically with the process ID.
pub(crate) fn run_monitored(
    command: &mut Command,
    mut on_poll: impl FnMut(u32),
) -> anyhow::Result<(Usage, u64)> {
    let stderr_file = tempfile::NamedTempFile::new()?;
    command.stdout(Stdio::null()).stderr(stderr_file.reopen()?);
    Usage::measure(|| {
        let (mut child, started, mut peak) = (command.spawn()?, Instant::now(), 0);
        let status = loop {
            peak = peak_kib(child.id()).unwrap_or(peak);
            if let Some(status) = child.try_wait()? {
                break status;
            }
            if started.elapsed() > RUN_TIMEOUT {
                child.kill()?;
            }
            on_poll(child.id());
            std::thread::sleep(Duration::from_millis(5));
        };
        if !status.success() {
            let stderr = std::fs::read_to_string(stderr_file.path())?;
            bail!("{command:?} failed with {status}:\n{stderr}");
        }
        Ok(peak)
    })
}

/// Builds a command pinned to `core`. `taskset` execs the command, so the process ID is the command's own.
pub(crate) fn pinned(core: u32, command: Vec<String>) -> Command {
    let mut pinned = Command::new("taskset");
    pinned.args(["-c", &core.to_string()]).args(command);
    pinned
}

pub(crate) struct Spread {
    min: f64,
    median: f64,
    max: f64,
}

impl Spread {
    pub(crate) fn from_values(values: Vec<f64>) -> Self {
        Self {
            min: values.iter().copied().fold(f64::NAN, f64::min),
            max: values.iter().copied().fold(f64::NAN, f64::max),
            median: median(values),
        }
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2} ({:.2}-{:.2})", self.median, self.min, self.max)
    }
}

pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

pub(crate) fn to_strings(args: &[&str]) -> Vec<String> {
    args.iter().map(|arg| (*arg).to_owned()).collect()
}

pub(crate) fn is_on_path(program: &str) -> bool {
    std::env::var_os("PATH")
        .is_some_and(|path| std::env::split_paths(&path).any(|dir| dir.join(program).is_file()))
}
