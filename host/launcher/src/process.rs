//! A running program whose output goes to a log file.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};

use crate::ProcessGroup;

/// How much of a log an error message quotes.
const TAIL_LINES: usize = 20;
const MAX_TAIL_BYTES: u64 = 16 << 10;

/// A child process. It is killed and reaped on drop.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    /// Whether the process has been reaped, after which its PID may be reused.
    reaped: bool,
    log: PathBuf,
}

impl Process {
    /// Starts `command` in `group`. The log is opened for appending, so that it survives a restart.
    pub fn start(
        name: &str,
        command: &mut Command,
        log: &Path,
        group: &ProcessGroup,
    ) -> anyhow::Result<Self> {
        let output = File::options()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(log)
            .with_context(|| format!("cannot create {}", log.display()))?;
        command
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        let child = group.spawn(command).with_context(|| {
            format!("cannot start {name} ({})", command.get_program().display())
        })?;
        Ok(Self {
            name: name.to_owned(),
            child,
            reaped: false,
            log: log.to_owned(),
        })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn log(&self) -> &Path {
        &self.log
    }

    /// The exit status, if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().ok().flatten();
        self.reaped |= status.is_some();
        status
    }

    /// Fails if the process has exited. The error quotes no output, so reports and journals may store it.
    pub fn ensure_running(&mut self) -> anyhow::Result<()> {
        match self.exit_status() {
            Some(status) => bail!("{} exited ({status})", self.name),
            None => Ok(()),
        }
    }

    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        ensure!(!self.reaped, "{} has exited", self.name);
        kill(Pid::from_raw(self.id().cast_signed()), signal)
            .with_context(|| format!("cannot send {signal} to {}", self.name))
    }

    /// Sends SIGTERM, and kills the process if it has not exited after `grace`.
    pub fn stop(mut self, grace: Duration) -> anyhow::Result<()> {
        self.signal(Signal::SIGTERM)?;
        self.wait_for_exit(grace);
        Ok(())
    }

    /// Returns when the process has exited, or after `timeout`.
    pub fn wait_for_exit(&mut self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        while self.exit_status().is_none() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// The last lines of the log, for error messages.
    pub fn log_tail(&self) -> String {
        let bytes = read_end(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

fn read_end(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let start = file.metadata()?.len().saturating_sub(MAX_TAIL_BYTES);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(MAX_TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}
