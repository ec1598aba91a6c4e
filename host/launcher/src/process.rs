//! The process of a running component.

use std::{
    env,
    ffi::OsStr,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use nix::{
    sys::{
        signal::{Signal, kill},
        wait::{Id, WaitPidFlag, WaitStatus, waitid},
    },
    unistd::Pid,
};

use crate::{Component, process_group::ProcessGroup};

/// A component's process. It is killed and reaped on drop.
#[derive(Debug)]
pub(crate) struct Process {
    component: Component,
    child: Child,
    /// Whether the process has been reaped, after which its PID may be reused.
    reaped: bool,
    log: PathBuf,
}

impl Process {
    /// Starts `program` in `directory`. The log is opened for appending, so that it survives a restart.
    pub(crate) fn start(
        component: Component,
        program: &Path,
        arguments: &[impl AsRef<OsStr>],
        directory: &Path,
        group: &ProcessGroup,
    ) -> anyhow::Result<Self> {
        let log = log_file(directory, component);
        let output = File::options()
            .create(true)
            .append(true)
            .open(&log)
            .with_context(|| log.display().to_string())?;
        let mut command = Command::new(program);
        command
            .args(arguments)
            // Isolate the component from the developer's settings: ETCD_*, proxies, KUBECONFIG and ~/.kwok.
            .env_clear()
            .env("HOME", directory)
            .env("PATH", "/usr/bin:/bin")
            // CI trades memory for CPU time with this setting of Go's garbage collector.
            .envs(env::var_os("GOGC").map(|percent| ("GOGC", percent)))
            .current_dir(directory)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        let child = group
            .spawn(&mut command)
            .with_context(|| format!("cannot start {component} ({})", program.display()))?;
        Ok(Self {
            component,
            child,
            reaped: false,
            log,
        })
    }

    pub(crate) fn component(&self) -> Component {
        self.component
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if the process has exited.
    pub(crate) fn exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().ok().flatten();
        self.reaped |= status.is_some();
        status
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        ensure!(!self.reaped, "{} has exited", self.component);
        kill(self.pid()?, signal)
            .with_context(|| format!("cannot send {signal} to {}", self.component))
    }

    /// Freezes the process with SIGSTOP and waits until all its threads have stopped. Until then, it may still respond.
    pub(crate) fn pause(&self) -> anyhow::Result<()> {
        self.signal(Signal::SIGSTOP)?;
        // The kernel reports the stop once the last thread has stopped. WNOWAIT does not consume the status, because
        // `Child` must still reap the process.
        let flags = WaitPidFlag::WSTOPPED | WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        let status = waitid(Id::Pid(self.pid()?), flags)
            .with_context(|| format!("cannot wait for {} to stop", self.component))?;
        ensure!(
            matches!(status, WaitStatus::Stopped(..)),
            "{} has exited",
            self.component
        );
        Ok(())
    }

    fn pid(&self) -> anyhow::Result<Pid> {
        Ok(Pid::from_raw(i32::try_from(self.child.id())?))
    }

    /// Sends SIGTERM, and kills the process if it has not exited after `grace`.
    pub(crate) fn stop(mut self, grace: Duration) -> anyhow::Result<()> {
        self.signal(Signal::SIGTERM)?;
        let deadline = Instant::now() + grace;
        while self.exit_status().is_none() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    /// The last lines of the log, for error messages.
    pub(crate) fn log_tail(&self) -> String {
        let bytes = fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }

    /// Whether the process exited because its port was already in use.
    pub(crate) fn exited_on_port_conflict(&mut self) -> bool {
        self.exit_status().is_some() && self.log_tail().contains("address already in use")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

/// The path of a component's log in a control plane's directory.
pub(crate) fn log_file(directory: &Path, component: Component) -> PathBuf {
    directory.join(format!("{component}.log"))
}
