//! A container: a process and its children, in their own process group.

use std::{
    fs::{self, File},
    os::unix::process::ExitStatusExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use anyhow::Context as _;
use kperf_control_plane::ProcessGroup;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde_json::Value;

use crate::{container_env::Variables, kube_api};

/// The initial restart delay, which doubles with each restart, and the maximum delay. Kubernetes uses 10 s and 5 min.
const RESTART_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(10));

/// Maximum number of log bytes in a termination message, as in Kubernetes.
const MAX_TERMINATION_MESSAGE_BYTES: usize = 2048;

/// A container's command with all references resolved.
#[derive(Clone, Debug)]
pub(crate) struct Invocation {
    pub(crate) argv: Vec<String>,
    pub(crate) variables: Variables,
    pub(crate) working_directory: PathBuf,
}

/// The state of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Waiting { reason: String, message: String },
    Running { since: String },
    Terminated(Exit),
}

/// How a container terminated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Exit {
    /// The exit code, or 128 plus the signal number, as in a shell.
    pub(crate) code: i32,
    pub(crate) reason: String,
    pub(crate) message: String,
    pub(crate) started: String,
    pub(crate) finished: String,
}

#[derive(Debug)]
pub(crate) struct Container {
    pub(crate) spec: Value,
    pub(crate) state: State,
    pub(crate) last_exit: Option<Exit>,
    pub(crate) restarts: u32,
    /// The earliest time at which a waiting container may be restarted.
    pub(crate) not_before: Option<Instant>,
    process: Option<(Child, ProcessGroup)>,
    log: PathBuf,
}

impl Container {
    pub(crate) fn new(spec: &Value) -> Self {
        Self {
            spec: spec.clone(),
            state: State::Waiting {
                reason: "ContainerCreating".to_owned(),
                message: String::new(),
            },
            last_exit: None,
            restarts: 0,
            not_before: None,
            process: None,
            log: PathBuf::new(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        kube_api::text(&self.spec["name"])
    }

    pub(crate) fn set_waiting(&mut self, reason: &str, message: impl Into<String>) {
        self.state = State::Waiting {
            reason: reason.to_owned(),
            message: message.into(),
        };
    }

    /// If the container can never start, returns the reason and message that a real kubelet would report.
    pub(crate) fn permanent_error(&self) -> Option<(&'static str, String)> {
        let image = kube_api::text(&self.spec["image"]);
        let registry = image.split(['/', ':']).next().unwrap_or_default();
        if registry.ends_with(".invalid") {
            let message = format!("failed to pull image {image:?}: {registry}: no such host");
            return Some(("ErrImagePull", message));
        }
        kube_api::list(&self.spec["command"]).is_empty().then(|| {
            let message = "no command specified, and the test kubelet ignores images";
            ("CreateContainerError", message.to_owned())
        })
    }

    /// Starts the container. If the command cannot be executed, the container terminates immediately, as in a container
    /// runtime.
    pub(crate) fn start(&mut self, invocation: &Invocation, log: &Path, directory: &Path) {
        let started = kube_api::now();
        self.log = log.to_owned();
        match spawn(invocation, log, directory) {
            Ok(process) => {
                self.process = Some(process);
                self.state = State::Running { since: started };
            }
            Err(error) => self.set_terminated(Exit {
                code: 128,
                reason: "StartError".to_owned(),
                message: format!("{error:#}"),
                started: started.clone(),
                finished: started,
            }),
        }
    }

    /// Checks whether the process has exited. Returns true if the state changed.
    pub(crate) fn poll(&mut self) -> bool {
        let Some((child, _)) = &mut self.process else {
            return false;
        };
        let Ok(Some(status)) = child.try_wait() else {
            return false;
        };
        // Dropping the process group kills all children, as when a container's PID 1 exits.
        self.process = None;
        let started = match &self.state {
            State::Running { since } => since.clone(),
            _ => kube_api::now(),
        };
        let code = exit_code(status);
        self.set_terminated(Exit {
            code,
            reason: if code == 0 { "Completed" } else { "Error" }.to_owned(),
            message: if code == 0 {
                String::new()
            } else {
                self.termination_message()
            },
            started,
            finished: kube_api::now(),
        });
        true
    }

    /// The end of the log, if `terminationMessagePolicy` requests it.
    fn termination_message(&self) -> String {
        if self.spec["terminationMessagePolicy"] != "FallbackToLogsOnError" {
            return String::new();
        }
        let log = fs::read(&self.log).unwrap_or_default();
        let tail = &log[log.len().saturating_sub(MAX_TERMINATION_MESSAGE_BYTES)..];
        String::from_utf8_lossy(tail).into_owned()
    }

    fn set_terminated(&mut self, exit: Exit) {
        self.state = State::Terminated(exit);
    }

    pub(crate) fn exit(&self) -> Option<&Exit> {
        match &self.state {
            State::Terminated(exit) => Some(exit),
            _ => None,
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Schedules a restart with exponential backoff.
    pub(crate) fn schedule_restart(&mut self) {
        let (initial, max) = RESTART_BACKOFF;
        let delay = initial.saturating_mul(1 << self.restarts.min(10)).min(max);
        self.last_exit = self.exit().cloned();
        self.restarts += 1;
        self.not_before = Some(Instant::now() + delay);
        let message = format!(
            "back-off {delay:?} restarting failed container={}",
            self.name()
        );
        self.set_waiting("CrashLoopBackOff", message);
    }

    /// Sends SIGTERM to the process.
    pub(crate) fn terminate(&self) {
        if let Some((child, _)) = &self.process
            && let Ok(id) = i32::try_from(child.id())
        {
            // The process has not been reaped, so its PID cannot have been reused.
            kill(Pid::from_raw(id), Signal::SIGTERM).ok();
        }
    }

    /// Kills the process and its children, and reaps the process.
    pub(crate) fn kill(&mut self) {
        if let Some((child, _)) = &mut self.process {
            child.kill().ok();
            child.wait().ok();
        }
        self.poll();
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        self.kill();
    }
}

fn exit_code(status: ExitStatus) -> i32 {
    status
        .code()
        .unwrap_or_else(|| 128 + status.signal().unwrap_or_default())
}

fn spawn(
    invocation: &Invocation,
    log: &Path,
    directory: &Path,
) -> anyhow::Result<(Child, ProcessGroup)> {
    if let Some(log_directory) = log.parent() {
        fs::create_dir_all(log_directory)?;
    }
    let output = File::options().create(true).append(true).open(log)?;
    let (program, arguments) = invocation.argv.split_first().context("no command")?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env_clear()
        .envs(&invocation.variables)
        .current_dir(&invocation.working_directory)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output);
    let group = ProcessGroup::start(directory)?;
    let child = group
        .spawn(&mut command)
        .with_context(|| format!("exec: {program:?}"))?;
    Ok((child, group))
}
