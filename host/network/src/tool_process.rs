//! Runs a tool as a child process: in its own process group, with only `PATH` and `LC_ALL=C` in its environment,
//! without stdin, and with stdout and stderr captured separately up to a size limit. However the process ends, its
//! children are killed too.

use std::{
    future::Future,
    io,
    os::unix::process::ExitStatusExt,
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    process::Child,
    sync::watch,
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::benchmark_tool::{Command, ToolError};

mod orphan_cleanup;

/// Time between SIGTERM and SIGKILL.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(2);
/// How long to wait for EOF on the output after the process group is dead. Only a process that left the group can still
/// hold the pipe open.
const OUTPUT_DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum number of bytes captured from each output stream of a client.
pub(crate) const MAX_CLIENT_OUTPUT_BYTES: usize = 16 << 20;
/// Maximum number of bytes captured from each output stream of a server. Only the start of the output is needed.
pub(crate) const MAX_SERVER_OUTPUT_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    group: ProcessGroup,
    stdout: OutputCapture,
    stderr: OutputCapture,
    started: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct ProcessResult {
    pub(crate) exit_code: Option<i32>,
    /// The signal that terminated the process, such as `SIGTERM`; empty if there was none.
    pub(crate) signal: String,
    /// Whether the process exited, or was terminated by a signal that the worker did not send.
    pub(crate) exited_on_its_own: bool,
    /// Whether the process was terminated because it timed out.
    pub(crate) timed_out: bool,
    pub(crate) truncated: bool,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: Vec<u8>,
    pub(crate) elapsed: Duration,
}

impl Process {
    /// Spawns a command, which must already have passed the allow list.
    pub(crate) fn spawn(command: &Command, max_bytes: usize) -> Result<Self, ToolError> {
        let mut builder = std::process::Command::new(&command.program);
        builder
            .args(&command.arguments)
            .env_clear()
            .envs(
                command
                    .environment
                    .iter()
                    .map(|(name, value)| (name, value)),
            )
            .env("LC_ALL", "C")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        if let Some(path) = std::env::var_os("PATH") {
            builder.env("PATH", path);
        }
        std::os::unix::process::CommandExt::process_group(&mut builder, 0);
        orphan_cleanup::kill_on_parent_exit(&mut builder);
        let mut child = tokio::process::Command::from(builder)
            .spawn()
            .map_err(|error| spawn_error(&command.program, &error))?;
        let group = ProcessGroup(child.id().and_then(|id| i32::try_from(id).ok()));
        let stdout = OutputCapture::spawn(child.stdout.take(), max_bytes);
        let stderr = OutputCapture::spawn(child.stderr.take(), max_bytes);
        Ok(Self {
            child,
            group,
            stdout,
            stderr,
            started: Instant::now(),
        })
    }

    /// Returns a receiver for the stdout captured so far, which can also wait for more output.
    pub(crate) fn stdout(&self) -> watch::Receiver<Arc<CapturedOutput>> {
        self.stdout.captured.clone()
    }

    /// Waits until the process exits on its own. Cancel safe.
    pub(crate) async fn exited(&mut self) {
        // This fails only if there is no process to wait for.
        let _ = self.child.wait().await;
    }

    /// Returns whether the process has exited. This queries the OS, which knows before [`Self::exited`] returns.
    pub(crate) fn has_exited(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Waits until the process ends. On timeout, or when `stop` completes, sends SIGTERM, and SIGKILL after
    /// [`GRACE_PERIOD`].
    pub(crate) async fn finish(
        mut self,
        time_limit: Option<Duration>,
        stop: impl Future<Output = ()>,
    ) -> ProcessResult {
        let expired = async {
            match time_limit {
                Some(limit) => sleep(limit.saturating_sub(self.started.elapsed())).await,
                None => std::future::pending().await,
            }
        };
        let mut timed_out = false;
        let exited = tokio::select! {
            biased;
            status = self.child.wait() => Some(status),
            () = expired => { timed_out = true; None }
            () = stop => None,
        };
        let mut sent_signals: &[Signal] = &[];
        let has_exited = exited.is_some();
        let status = match exited {
            Some(status) => status,
            None => {
                sent_signals = &[Signal::SIGTERM];
                self.group.signal(Signal::SIGTERM);
                match timeout(GRACE_PERIOD, self.child.wait()).await {
                    Ok(status) => status,
                    Err(_) => {
                        sent_signals = &[Signal::SIGTERM, Signal::SIGKILL];
                        self.group.signal(Signal::SIGKILL);
                        self.child.wait().await
                    }
                }
            }
        };
        let elapsed = self.started.elapsed();
        // Kill its children, which could otherwise keep running or hold the output pipes open.
        self.group.signal(Signal::SIGKILL);
        let (stdout, stderr) = tokio::join!(self.stdout.finish(), self.stderr.finish());
        let (exit_code, signal) = exit_code_and_signal(status);
        // An external signal may have killed the process just before ours. Its connections close before the OS reports
        // the exit, so the orchestrator may order a stop for a process that is already dying.
        let exited_on_its_own = has_exited
            || !signal.is_empty()
                && sent_signals
                    .iter()
                    .all(|sent_signal| sent_signal.as_str() != signal);
        ProcessResult {
            exit_code,
            signal,
            exited_on_its_own,
            timed_out,
            truncated: stdout.truncated || stderr.truncated,
            stdout: stdout.bytes.clone(),
            stderr: stderr.bytes.clone(),
            elapsed,
        }
    }
}

impl ProcessResult {
    /// Describes how the process ended, with the last two lines of its output: many programs print the cause first and
    /// a generic exit message after it.
    pub(crate) fn describe(&self) -> String {
        let status = match (&*self.signal, self.exit_code) {
            ("", Some(code)) => format!("exited with code {code}"),
            ("", None) => "exit status unknown".to_owned(),
            (signal, _) => format!("terminated by {signal}"),
        };
        let last_lines = [&self.stderr, &self.stdout].into_iter().find_map(|stream| {
            let text = String::from_utf8_lossy(stream);
            let mut lines: Vec<String> = text
                .lines()
                .rev()
                .map(|line| line.trim().chars().take(300).collect())
                .filter(|line: &String| !line.is_empty())
                .take(2)
                .collect();
            lines.reverse();
            (!lines.is_empty()).then(|| lines.join("; "))
        });
        match last_lines {
            Some(lines) => format!("{status}: {lines}"),
            None => status,
        }
    }
}

fn exit_code_and_signal(status: io::Result<ExitStatus>) -> (Option<i32>, String) {
    let Ok(status) = status else {
        return (None, String::new());
    };
    let signal = status.signal().map(|number| {
        Signal::try_from(number).map_or_else(
            |_| format!("signal {number}"),
            |signal| signal.as_str().to_owned(),
        )
    });
    (status.code(), signal.unwrap_or_default())
}

fn spawn_error(program: &str, error: &io::Error) -> ToolError {
    if error.kind() == io::ErrorKind::NotFound {
        return ToolError::new(
            ToolError::NOT_INSTALLED,
            format!("{program} not found in PATH"),
        );
    }
    ToolError::new("not_started", format!("cannot start {program}: {error}"))
}

/// A process group, killed when dropped.
#[derive(Debug)]
struct ProcessGroup(Option<i32>);

impl ProcessGroup {
    fn signal(&self, signal: Signal) {
        if let Some(id) = self.0 {
            // This fails only if the group no longer exists.
            let _ = killpg(Pid::from_raw(id), signal);
        }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
    }
}

/// The captured part of an output stream.
#[derive(Clone, Debug, Default)]
pub(crate) struct CapturedOutput {
    pub(crate) bytes: Vec<u8>,
    truncated: bool,
}

#[derive(Debug)]
struct OutputCapture {
    captured: watch::Receiver<Arc<CapturedOutput>>,
    reader: JoinHandle<()>,
}

impl OutputCapture {
    fn spawn(source: Option<impl AsyncRead + Unpin + Send + 'static>, max_bytes: usize) -> Self {
        let (sender, captured) = watch::channel(Arc::new(CapturedOutput::default()));
        let reader = tokio::spawn(async move {
            if let Some(source) = source {
                capture_output(source, max_bytes, &sender).await;
            }
        });
        Self { captured, reader }
    }

    async fn finish(mut self) -> Arc<CapturedOutput> {
        let reached_eof = timeout(OUTPUT_DRAIN_TIMEOUT, &mut self.reader)
            .await
            .is_ok();
        self.reader.abort();
        let mut captured = Arc::clone(&self.captured.borrow());
        if !reached_eof {
            Arc::make_mut(&mut captured).truncated = true;
        }
        captured
    }
}

/// Reads a stream to EOF, so that the process never blocks on a full pipe, and captures the first `max_bytes`.
async fn capture_output(
    mut source: impl AsyncRead + Unpin,
    max_bytes: usize,
    sender: &watch::Sender<Arc<CapturedOutput>>,
) {
    let mut chunk = vec![0; 64 << 10];
    loop {
        let Ok(length @ 1..) = source.read(&mut chunk).await else {
            return;
        };
        let Some(data) = chunk.get(..length) else {
            return;
        };
        sender.send_modify(|captured| {
            // This copies the data only while another task is searching it for a line.
            let captured = Arc::make_mut(captured);
            let remaining = max_bytes.saturating_sub(captured.bytes.len());
            captured.truncated |= data.len() > remaining;
            let retained = data.get(..remaining).unwrap_or(data);
            captured.bytes.extend_from_slice(retained);
        });
    }
}

#[cfg(test)]
mod tests;
