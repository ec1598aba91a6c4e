//! Child processes started by tests, and the polling loop that all tests use to wait.

use std::{
    fmt::Write as _,
    io::Read,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// Timeout for every wait in a test. It only catches hangs: a working test never takes this long, even on a busy
/// machine. In a wait for a process, new output on stderr restarts the timeout.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(300);

/// Limits a wait for a process that keeps printing its progress.
const MAX_WAIT: Duration = Duration::from_secs(900);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The end of a wait.
struct Deadline {
    started: Instant,
    last_output: Instant,
    output_len: usize,
}

impl Deadline {
    fn start() -> Self {
        let now = Instant::now();
        Self {
            started: now,
            last_output: now,
            output_len: 0,
        }
    }

    /// `output_len` is the amount of output so far.
    fn has_passed(&mut self, now: Instant, output_len: usize) -> bool {
        if output_len > self.output_len {
            (self.last_output, self.output_len) = (now, output_len);
        }
        now - self.last_output >= WAIT_TIMEOUT || now - self.started >= MAX_WAIT
    }
}

/// Polls `check` until it succeeds. On timeout, the test fails with `description` and the last error.
#[track_caller]
pub fn eventually<T>(description: &str, check: impl FnMut() -> Result<T, String>) -> T {
    poll_until(description, None, check)
}

#[track_caller]
fn poll_until<T>(
    description: &str,
    mut process: Option<&mut ChildProcess>,
    mut check: impl FnMut() -> Result<T, String>,
) -> T {
    let mut deadline = Deadline::start();
    loop {
        // Read the exit status first, so that `check` sees the last action of the process.
        let has_exited = process.as_mut().is_some_and(|process| process.has_exited());
        let reason = match check() {
            Ok(value) => return value,
            Err(reason) => reason,
        };
        let output_len = process.as_ref().map_or(0, |process| process.stderr.len());
        if has_exited || deadline.has_passed(Instant::now(), output_len) {
            let details = process.map_or_else(String::new, |process| process.describe());
            fail(&format!(
                "condition was never met: {description}: {reason}\n{details}"
            ));
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// A running program. It is killed on drop, so a failed test leaves nothing running.
#[derive(Debug)]
pub struct ChildProcess {
    command_line: String,
    child: Child,
    status: Option<ExitStatus>,
    stdout: CapturedStream,
    stderr: CapturedStream,
}

impl ChildProcess {
    /// Starts a program and captures its stdout and stderr.
    #[track_caller]
    pub fn start(mut command: Command) -> Self {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        Self::spawn(command)
    }

    /// Starts a program with the command's own stdio settings. Only piped streams are captured.
    #[track_caller]
    pub fn spawn(mut command: Command) -> Self {
        let mut command_line = command.get_program().to_string_lossy().into_owned();
        for arg in command.get_args() {
            write!(command_line, " {}", arg.to_string_lossy()).ok();
        }
        match command.spawn() {
            Ok(mut child) => Self {
                command_line,
                stdout: CapturedStream::capture(child.stdout.take()),
                stderr: CapturedStream::capture(child.stderr.take()),
                child,
                status: None,
            },
            Err(error) => fail(&format!("cannot start `{command_line}`: {error}")),
        }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the stderr output so far.
    pub fn stderr(&self) -> String {
        self.stderr.text()
    }

    pub fn has_exited(&mut self) -> bool {
        if self.status.is_none() {
            self.status = self.child.try_wait().ok().flatten();
            if self.status.is_some() {
                self.stdout.finish();
                self.stderr.finish();
            }
        }
        self.status.is_some()
    }

    /// Like [`eventually`], but fails as soon as the process exits without the condition being met.
    #[track_caller]
    pub fn wait_until<T>(
        &mut self,
        description: &str,
        check: impl FnMut() -> Result<T, String>,
    ) -> T {
        poll_until(description, Some(self), check)
    }

    /// Waits for a complete line on stderr that matches `predicate`, and returns it.
    #[track_caller]
    pub fn wait_for_stderr_line(
        &mut self,
        description: &str,
        predicate: impl Fn(&str) -> bool,
    ) -> String {
        let stderr = self.stderr.clone();
        self.wait_until(description, || {
            let text = stderr.text();
            let complete_lines = text.rfind('\n').map_or("", |end| &text[..end]);
            let line = complete_lines.lines().find(|line| predicate(line));
            line.map(str::to_owned).ok_or_else(String::new)
        })
    }

    /// Waits until a line on stderr contains `text`.
    #[track_caller]
    pub fn wait_for_stderr(&mut self, text: &str) {
        self.wait_for_stderr_line(text, |line| line.contains(text));
    }

    /// Sends SIGINT, unless the process has exited.
    pub fn interrupt(&mut self) {
        if !self.has_exited() {
            send_signal(self.id(), "INT");
        }
    }

    /// Sends kperf-host the three signals after which it exits without its cleanup.
    #[track_caller]
    pub fn force_exit(&mut self) -> ProcessOutput {
        for acknowledgement in ["stopping:", "aborting in-flight requests"] {
            self.interrupt();
            self.wait_for_stderr(acknowledgement);
        }
        self.interrupt();
        self.wait()
    }

    /// Kills the process and waits for it to exit.
    pub fn kill(&mut self) {
        self.child.kill().ok();
        self.status = self.child.wait().ok();
    }

    /// Waits for the process to exit and returns its output.
    #[track_caller]
    pub fn wait(&mut self) -> ProcessOutput {
        let mut deadline = Deadline::start();
        while !self.has_exited() {
            let elapsed = deadline.started.elapsed();
            if deadline.has_passed(Instant::now(), self.stderr.len()) {
                self.kill();
                self.stdout.finish();
                self.stderr.finish();
                fail(&format!(
                    "the process did not exit within {elapsed:.0?}\n{}",
                    self.describe()
                ));
            }
            // Most processes exit quickly. For the others, frequent polling would waste CPU time.
            thread::sleep((elapsed / 16).clamp(POLL_INTERVAL / 4, POLL_INTERVAL * 4));
        }
        ProcessOutput {
            code: self.status.and_then(|status| status.code()),
            stdout: self.stdout.text(),
            stderr: self.stderr.text(),
        }
    }

    /// Describes the command line, its status and its output, for failure messages.
    fn describe(&self) -> String {
        let state = match self.status {
            Some(status) => format!("exited: {status}"),
            None => "is still running".to_owned(),
        };
        format!(
            "`{}` {state}\n--- stdout\n{}\n--- stderr\n{}\n---",
            self.command_line,
            self.stdout.text(),
            self.stderr.text()
        )
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends a signal, such as `KILL`, to any process, including one that is not a [`ChildProcess`].
pub fn send_signal(pid: u32, name: &str) {
    // Use the shell built-in, because a `kill` binary may not be installed.
    Command::new("sh")
        .args(["-c", &format!("kill -{name} {pid}")])
        .stderr(Stdio::null())
        .status()
        .ok();
}

#[track_caller]
pub(crate) fn fail(message: &str) -> ! {
    panic!("{message}")
}

/// An output stream of a process. A thread reads it continuously, so the process never blocks on a full pipe.
#[derive(Clone, Debug, Default)]
struct CapturedStream {
    bytes: Arc<Mutex<Vec<u8>>>,
    reader: Arc<Mutex<Option<JoinHandle<()>>>>,
}

impl CapturedStream {
    fn capture(source: Option<impl Read + Send + 'static>) -> Self {
        let stream = Self::default();
        if let Some(mut source) = source {
            let bytes = Arc::clone(&stream.bytes);
            let reader = thread::spawn(move || {
                let mut buffer = [0; 8192];
                while let Ok(len @ 1..) = source.read(&mut buffer) {
                    let mut bytes = bytes.lock().unwrap_or_else(PoisonError::into_inner);
                    bytes.extend(buffer.iter().take(len));
                }
            });
            *stream.reader.lock().unwrap_or_else(PoisonError::into_inner) = Some(reader);
        }
        stream
    }

    fn len(&self) -> usize {
        let bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        bytes.len()
    }

    /// Omits the progress line of a slow compilation, which depends on the state of the cache and on the machine's load.
    fn text(&self) -> String {
        let bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&bytes)
            .split_inclusive('\n')
            .filter(|line| !line.starts_with("compiling plugin "))
            .collect()
    }

    /// Reads the remaining output after the process exits. The wait is bounded, because a descendant may keep the pipe
    /// open.
    fn finish(&self) {
        let deadline = Instant::now() + Duration::from_secs(10);
        let reader = self.reader.lock().unwrap_or_else(PoisonError::into_inner);
        while reader.as_ref().is_some_and(|reader| !reader.is_finished())
            && Instant::now() < deadline
        {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

/// The exit code and output of a finished process.
#[derive(Debug)]
pub struct ProcessOutput {
    /// The exit code, or `None` if the process was killed by a signal.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

fn collapse_whitespace(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

impl ProcessOutput {
    /// Asserts the exit code. The failure message includes stdout and stderr.
    #[track_caller]
    pub fn assert_exit_code(self, code: i32) -> Self {
        assert_eq!(
            self.code,
            Some(code),
            "unexpected exit code\n--- stdout\n{}\n--- stderr\n{}\n---",
            self.stdout,
            self.stderr
        );
        self
    }

    /// Returns stdout and stderr with each run of whitespace replaced by one space, so that a phrase is found wherever
    /// the summary wraps it.
    pub fn text(&self) -> String {
        collapse_whitespace(&format!("{}\n{}", self.stdout, self.stderr))
    }

    /// Asserts that stderr contains every string in `parts`, wherever a summary wraps it.
    #[track_caller]
    pub fn assert_stderr_contains(&self, parts: &[&str]) {
        for part in parts {
            assert!(
                self.stderr.contains(part) || collapse_whitespace(&self.stderr).contains(part),
                "stderr does not contain `{part}`:\n{}",
                self.stderr
            );
        }
    }

    /// Returns the run ID from the first line that a benchmark prints to stderr.
    #[track_caller]
    pub fn run_id(&self) -> String {
        let line = self.stderr.lines().find(|line| line.starts_with("run r"));
        let id = line.and_then(|line| line.split([' ', ':']).nth(1));
        match id {
            Some(id) => id.to_owned(),
            None => fail(&format!("no run ID in stderr:\n{}", self.stderr)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    fn shell(script: &str) -> ChildProcess {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        ChildProcess::start(command)
    }

    #[test]
    fn captures_stdout_stderr_and_exit_code() {
        let output = shell("echo out; echo err >&2; exit 3")
            .wait()
            .assert_exit_code(3);
        assert_eq!((&*output.stdout, &*output.stderr), ("out\n", "err\n"));
    }

    /// The wait must fail immediately instead of running into the timeout.
    #[test]
    fn wait_for_stderr_fails_immediately_when_process_exits() {
        let started = Instant::now();
        let result =
            catch_unwind(|| shell("echo no such file >&2; exit 1").wait_for_stderr("ready"));
        let payload = result.unwrap_err();
        let message = payload.downcast_ref::<String>().unwrap();
        assert!(message.contains("no such file"), "{message}");
        assert!(started.elapsed() < WAIT_TIMEOUT);
    }

    #[test]
    fn wait_for_stderr_sees_output_written_just_before_exit() {
        shell("echo ready >&2").wait_for_stderr("ready");
    }

    #[test]
    fn output_extends_a_wait_up_to_the_limit() {
        let mut deadline = Deadline::start();
        let started = deadline.started;
        assert!(!deadline.has_passed(started + WAIT_TIMEOUT, 1));
        assert!(deadline.has_passed(started + 2 * WAIT_TIMEOUT, 1));
        assert!(deadline.has_passed(started + MAX_WAIT, 2));
    }

    #[test]
    fn delivers_signal_to_process() {
        // Use TERM rather than INT: tests started in the background of a script inherit an ignored SIGINT, which a
        // shell cannot trap.
        let mut process = shell("trap 'exit 7' TERM; echo ready >&2; while :; do sleep 0.01; done");
        process.wait_for_stderr("ready");
        send_signal(process.id(), "TERM");
        let _ = process.wait().assert_exit_code(7);
    }
}
