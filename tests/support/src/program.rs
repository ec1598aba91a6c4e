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
/// machine.
pub const LONGEST: Duration = Duration::from_secs(300);

const PAUSE: Duration = Duration::from_millis(20);

/// Polls `check` until it succeeds. On timeout, the test fails with `description` and the last error.
#[track_caller]
pub fn eventually<T>(what: &str, look: impl FnMut() -> Result<T, String>) -> T {
    wait(what, None, look)
}

#[track_caller]
fn wait<T>(
    what: &str,
    mut program: Option<&mut Program>,
    mut look: impl FnMut() -> Result<T, String>,
) -> T {
    let end = Instant::now() + LONGEST;
    loop {
        // Read the exit status first, so that `check` sees the last action of the process.
        let has_ended = program.as_mut().is_some_and(|program| program.has_ended());
        let why = match look() {
            Ok(found) => return found,
            Err(why) => why,
        };
        if has_ended || Instant::now() >= end {
            let account = program.map_or_else(String::new, |program| program.account());
            fail(&format!(
                "condition was never met: {what}: {why}\n{account}"
            ));
        }
        thread::sleep(PAUSE);
    }
}

/// A running program. It is killed on drop, so a failed test leaves nothing running.
#[derive(Debug)]
pub struct Program {
    words: String,
    child: Child,
    status: Option<ExitStatus>,
    stdout: Pipe,
    stderr: Pipe,
}

impl Program {
    /// Starts a program and captures its stdout and stderr.
    #[track_caller]
    pub fn start(mut command: Command) -> Self {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        Self::spawn(command)
    }

    /// Starts a program with the command's own stdio settings. Only piped streams are captured.
    #[track_caller]
    pub fn spawn(mut command: Command) -> Self {
        let mut words = command.get_program().to_string_lossy().into_owned();
        for word in command.get_args() {
            write!(words, " {}", word.to_string_lossy()).ok();
        }
        match command.spawn() {
            Ok(mut child) => Self {
                words,
                stdout: Pipe::read(child.stdout.take()),
                stderr: Pipe::read(child.stderr.take()),
                child,
                status: None,
            },
            Err(why) => fail(&format!("cannot start `{words}`: {why}")),
        }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the stderr output so far.
    pub fn said(&self) -> String {
        self.stderr.text()
    }

    pub fn has_ended(&mut self) -> bool {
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
    pub fn until<T>(&mut self, what: &str, look: impl FnMut() -> Result<T, String>) -> T {
        wait(what, Some(self), look)
    }

    /// Waits for a complete line on stderr that matches `predicate`, and returns it.
    #[track_caller]
    pub fn until_line(&mut self, what: &str, fits: impl Fn(&str) -> bool) -> String {
        let stderr = self.stderr.clone();
        self.until(what, || {
            let text = stderr.text();
            let whole = text.rfind('\n').map_or("", |end| &text[..end]);
            let line = whole.lines().find(|line| fits(line));
            line.map(str::to_owned).ok_or_else(String::new)
        })
    }

    /// Waits until a line on stderr contains `text`.
    #[track_caller]
    pub fn until_says(&mut self, part: &str) {
        self.until_line(part, |line| line.contains(part));
    }

    /// Sends SIGINT, unless the process has exited.
    pub fn interrupt(&mut self) {
        if !self.has_ended() {
            signal(self.id(), "INT");
        }
    }

    /// Kills the process and waits for it to exit.
    pub fn kill(&mut self) {
        self.child.kill().ok();
        self.status = self.child.wait().ok();
    }

    /// Waits for the process to exit and returns its output.
    #[track_caller]
    pub fn end(&mut self) -> Ran {
        let end = Instant::now() + LONGEST;
        while !self.has_ended() {
            if Instant::now() >= end {
                self.kill();
                self.stdout.finish();
                self.stderr.finish();
                fail(&format!(
                    "the process did not exit within {LONGEST:?}\n{}",
                    self.account()
                ));
            }
            // Poll more often here: tests run many processes, and most exit quickly.
            thread::sleep(PAUSE / 4);
        }
        Ran {
            code: self.status.and_then(|status| status.code()),
            stdout: self.stdout.text(),
            stderr: self.stderr.text(),
        }
    }

    /// Describes the command line, its status and its output, for failure messages.
    fn account(&self) -> String {
        let end = match self.status {
            Some(status) => format!("exited: {status}"),
            None => "is still running".to_owned(),
        };
        format!(
            "`{}` {end}\n--- stdout\n{}\n--- stderr\n{}\n---",
            self.words,
            self.stdout.text(),
            self.stderr.text()
        )
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends a signal, such as `KILL`, to any process, including one that is not a [`ChildProcess`].
pub fn signal(process: u32, signal: &str) {
    // Use the shell built-in, because a `kill` binary may not be installed.
    Command::new("sh")
        .args(["-c", &format!("kill -{signal} {process}")])
        .stderr(Stdio::null())
        .status()
        .ok();
}

#[track_caller]
#[expect(
    clippy::panic,
    reason = "test support: any error here is a test failure"
)]
pub(crate) fn fail(why: &str) -> ! {
    panic!("{why}")
}

/// An output stream of a process. A thread reads it continuously, so the process never blocks on a full pipe.
#[derive(Clone, Debug, Default)]
struct Pipe {
    bytes: Arc<Mutex<Vec<u8>>>,
    reader: Arc<Mutex<Option<JoinHandle<()>>>>,
}

impl Pipe {
    fn read(from: Option<impl Read + Send + 'static>) -> Self {
        let pipe = Self::default();
        if let Some(mut from) = from {
            let bytes = Arc::clone(&pipe.bytes);
            let reader = thread::spawn(move || {
                let mut some = [0; 8192];
                while let Ok(read @ 1..) = from.read(&mut some) {
                    let mut bytes = bytes.lock().unwrap_or_else(PoisonError::into_inner);
                    bytes.extend(some.iter().take(read));
                }
            });
            *pipe.reader.lock().unwrap_or_else(PoisonError::into_inner) = Some(reader);
        }
        pipe
    }

    fn text(&self) -> String {
        let bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Reads the remaining output after the process exits. The wait is bounded, because a descendant may keep the pipe
    /// open.
    fn finish(&self) {
        let end = Instant::now() + Duration::from_secs(10);
        let reader = self.reader.lock().unwrap_or_else(PoisonError::into_inner);
        while reader.as_ref().is_some_and(|reader| !reader.is_finished()) && Instant::now() < end {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

/// The exit code and output of a finished process.
#[derive(Debug)]
pub struct Ran {
    /// The exit code, or `None` if the process was killed by a signal.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Ran {
    /// Asserts the exit code. The failure message includes stdout and stderr.
    #[track_caller]
    pub fn expect(self, code: i32) -> Self {
        assert_eq!(
            self.code,
            Some(code),
            "unexpected exit code\n--- stdout\n{}\n--- stderr\n{}\n---",
            self.stdout,
            self.stderr
        );
        self
    }

    /// Asserts that stderr contains every string in `parts`.
    #[track_caller]
    pub fn says(&self, parts: &[&str]) {
        for part in parts {
            assert!(
                self.stderr.contains(part),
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

    fn shell(script: &str) -> Program {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Program::start(command)
    }

    #[test]
    fn all_that_is_printed_is_kept() {
        let ran = shell("echo out; echo err >&2; exit 3").end().expect(3);
        assert_eq!((&*ran.stdout, &*ran.stderr), ("out\n", "err\n"));
    }

    /// The wait must fail immediately instead of running into the timeout.
    #[test]
    fn waiting_fails_with_the_program() {
        let begun = Instant::now();
        let failed = catch_unwind(|| shell("echo no such file >&2; exit 1").until_says("ready"));
        let why = failed.unwrap_err();
        let why = why.downcast_ref::<String>().unwrap();
        assert!(why.contains("no such file"), "{why}");
        assert!(begun.elapsed() < LONGEST);
    }

    #[test]
    fn the_last_words_of_a_program_are_heard() {
        shell("echo ready >&2").until_says("ready");
    }

    #[test]
    fn a_signal_arrives() {
        // Use TERM rather than INT: tests started in the background of a script inherit an ignored SIGINT, which a
        // shell cannot trap.
        let mut program = shell("trap 'exit 7' TERM; echo ready >&2; while :; do sleep 0.01; done");
        program.until_says("ready");
        signal(program.id(), "TERM");
        let _ = program.end().expect(7);
    }
}
