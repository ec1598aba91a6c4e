//! Runs local programs that a benchmark's files specify, such as hooks. Only programs that the user has allowed by name
//! may run.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    path::Path,
    time::Duration,
};

use kperf_cluster::to_kubeconfig;
use kperf_engine::StopSignal;
use kperf_process::{
    programs::{detached_command, group_of, is_installed, terminate, terminate_child},
    watchdog::{TemporaryKubeconfig, Watchdog},
};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{ProgramEnd, ProgramHandle},
    failure,
};
use nix::unistd::Pid;
use parking_lot::Mutex;
use tokio::process::Child;

use crate::benchmark::call_failure::interrupted;

/// Only this many bytes from the end of a program's output are returned.
const MAX_OUTPUT_BYTES: u64 = 16 << 10;

pub(in crate::benchmark) struct Programs {
    /// Program names, matched against the first word of a command.
    allowed: Vec<String>,
    /// The kubeconfig for the run's cluster.
    kubeconfig: Option<TemporaryKubeconfig>,
    stop: StopSignal,
    /// Each program leads its own process group, whose other processes may outlive it.
    groups: Mutex<Vec<Pid>>,
    watchdog: Mutex<Option<Watchdog>>,
}

impl Programs {
    pub(in crate::benchmark) fn new(
        allowed: Vec<String>,
        config: &kube::Config,
        stop: StopSignal,
    ) -> io::Result<Self> {
        let kubeconfig = if allowed.is_empty() {
            None
        } else {
            Some(TemporaryKubeconfig::new(&to_kubeconfig(config)?)?)
        };
        let watchdog = kubeconfig.as_ref().and_then(|_| {
            Watchdog::start()
                .inspect_err(|error| {
                    tracing::warn!(
                        "cannot start /bin/sh ({error}): programs started through --allow will keep running if kperf-host is killed"
                    );
                })
                .ok()
        });
        Ok(Self {
            watchdog: Mutex::new(watchdog),
            allowed,
            kubeconfig,
            stop,
            groups: Mutex::default(),
        })
    }

    /// Returns the name of the program and its kubeconfig, if the user has allowed the program.
    fn authorize<'a>(&self, command: &'a [String]) -> Result<(&'a str, &Path), Failure> {
        let Some(name) = command.first() else {
            return Err(failure("invalid", "the command is empty"));
        };
        match &self.kubeconfig {
            Some(kubeconfig) if self.allowed.contains(name) => Ok((name, kubeconfig.path())),
            _ => {
                let allow = kperf_text::flag("--allow", name);
                let message =
                    format!("program `{name}` is not allowed to run; to allow it, add {allow}");
                Err(failure("denied", message))
            }
        }
    }

    pub(super) fn validate(&self, command: &[String], expand: bool) -> Result<(), Failure> {
        let command = expand_variables(command, expand);
        let (name, _) = self.authorize(&command)?;
        if is_installed(name) {
            return Ok(());
        }
        let hint = if name.contains('/') {
            "check the file path"
        } else {
            "install it, or add its directory to PATH"
        };
        let message = format!("the program `{name}` was not found; {hint}");
        Err(failure("not-found", message))
    }

    /// Starts a program. If `expand` is set, environment variables in the command are expanded.
    pub(super) fn start(&self, command: &[String], expand: bool) -> Result<Program, Failure> {
        let command = expand_variables(command, expand);
        let (name, kubeconfig) = self.authorize(&command)?;
        let start = || {
            let output = tempfile::tempfile()?;
            let child = detached_command(name, &output)?
                .args(command.iter().skip(1))
                .env("KUBECONFIG", kubeconfig)
                .spawn()?;
            Ok((child, output))
        };
        let (child, output) = start().map_err(|error: io::Error| {
            let code = match error.kind() {
                io::ErrorKind::NotFound => "not-found",
                _ => "invalid",
            };
            failure(code, format!("cannot run `{name}`: {error}"))
        })?;
        let group = group_of(&child);
        self.groups.lock().extend(group);
        if let Some((watchdog, group)) = self.watchdog.lock().as_ref().zip(group)
            && let Err(error) = watchdog.watch(group)
        {
            tracing::warn!("`{name}` will keep running if kperf-host is killed: {error}");
        }
        Ok(Program {
            child,
            output,
            stop: self.stop.clone(),
        })
    }

    pub(in crate::benchmark) async fn terminate_all(&self) {
        let groups = std::mem::take(&mut *self.groups.lock());
        terminate(&groups).await;
        // No more programs can start, so the watchdog is no longer needed.
        *self.watchdog.lock() = None;
    }
}

fn expand_variables(command: &[String], expand: bool) -> Vec<String> {
    if !expand {
        return command.to_vec();
    }
    let value = |name: &str| Some(std::env::var(name).unwrap_or_default());
    command
        .iter()
        .map(|word| shellexpand::env_with_context_no_errors(word, value).into_owned())
        .collect()
}

pub(super) struct Program {
    child: Child,
    output: File,
    stop: StopSignal,
}

#[async_trait]
impl ProgramHandle for Program {
    async fn wait(&mut self, timeout_ms: u64) -> Result<ProgramEnd, Failure> {
        let status = tokio::select! {
            biased;
            status = self.child.wait() => status.ok(),
            () = self.stop.stopped() => return Err(interrupted()),
            () = tokio::time::sleep(Duration::from_millis(timeout_ms)) => {
                terminate_child(&mut self.child).await;
                None
            }
        };
        let output = read_tail(&mut self.output).map_err(|error| {
            failure(
                "invalid",
                format!("cannot read the program's output: {error}"),
            )
        })?;
        Ok(ProgramEnd {
            exit_code: status.and_then(|status| status.code()).unwrap_or(-1),
            output,
        })
    }
}

fn read_tail(output: &mut File) -> io::Result<String> {
    let length = output.seek(SeekFrom::End(0))?;
    output.seek(SeekFrom::Start(length.saturating_sub(MAX_OUTPUT_BYTES)))?;
    let mut bytes = Vec::new();
    output.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests;
