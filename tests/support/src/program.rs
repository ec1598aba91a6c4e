//! Programs that tests start, and the one way in which tests wait for something.

use std::{
    fmt::Write as _,
    io::Read,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// Longest wait of a test. It only ends tests that hang: nothing that works takes so long, however busy the machine is.
pub const LONGEST: Duration = Duration::from_secs(300);

const PAUSE: Duration = Duration::from_millis(20);

/// Calls `look` until it succeeds. Its error says why it does not yet.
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
        // Checked before the look, so that the look sees the last action of the program.
        let has_ended = program.as_mut().is_some_and(|program| program.has_ended());
        let why = match look() {
            Ok(found) => return found,
            Err(why) => why,
        };
        if has_ended || Instant::now() >= end {
            let account = program.map_or_else(String::new, |program| program.account());
            fail(&format!("never: {what}: {why}\n{account}"));
        }
        thread::sleep(PAUSE);
    }
}

/// A started program. It is killed when dropped, so that a failed test leaves nothing running.
#[derive(Debug)]
pub struct Program {
    words: String,
    child: Child,
    status: Option<ExitStatus>,
    stdout: Pipe,
    stderr: Pipe,
}

impl Program {
    /// Starts a program, and keeps all that it prints.
    #[track_caller]
    pub fn start(mut command: Command) -> Self {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        Self::spawn(command)
    }

    /// Starts a program whose output goes where the command says; what goes to pipes is kept.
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
            Err(why) => fail(&format!("{words}: {why}")),
        }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// What it has written to standard error so far.
    pub fn said(&self) -> String {
        self.stderr.text()
    }

    /// True once it is over.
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

    /// As [`eventually`], for what comes only while this program runs.
    #[track_caller]
    pub fn until<T>(&mut self, what: &str, look: impl FnMut() -> Result<T, String>) -> T {
        wait(what, Some(self), look)
    }

    /// Waits until standard error has a whole line that fits, and returns it.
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

    /// Waits until standard error has this text.
    #[track_caller]
    pub fn until_says(&mut self, part: &str) {
        self.until_line(part, |line| line.contains(part));
    }

    /// Sends Ctrl-C's signal; nothing if it has ended.
    pub fn interrupt(&mut self) {
        if !self.has_ended() {
            signal(self.id(), "INT");
        }
    }

    /// Kills it, and returns when it is gone.
    pub fn kill(&mut self) {
        self.child.kill().ok();
        self.status = self.child.wait().ok();
    }

    /// Waits for its end.
    #[track_caller]
    pub fn end(&mut self) -> Ran {
        let end = Instant::now() + LONGEST;
        while !self.has_ended() {
            if Instant::now() >= end {
                self.kill();
                self.stdout.finish();
                self.stderr.finish();
                fail(&format!("no end within {LONGEST:?}\n{}", self.account()));
            }
            // Most are short, and there are many.
            thread::sleep(PAUSE / 4);
        }
        Ran {
            code: self.status.and_then(|status| status.code()),
            stdout: self.stdout.text(),
            stderr: self.stderr.text(),
        }
    }

    /// What it is, how it ended, and all that it printed.
    fn account(&self) -> String {
        let end = match self.status {
            Some(status) => format!("ended: {status}"),
            None => "runs".to_owned(),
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

/// Sends a signal, such as `KILL`, to a process that is no [`Program`].
pub fn signal(process: u32, signal: &str) {
    // The shell's own `kill`: there may be no other.
    Command::new("sh")
        .args(["-c", &format!("kill -{signal} {process}")])
        .stderr(Stdio::null())
        .status()
        .ok();
}

#[track_caller]
#[expect(clippy::panic, reason = "a failure here is a failed test")]
pub(crate) fn fail(why: &str) -> ! {
    panic!("{why}")
}

/// One of a program's outputs, read as it comes, so that the program never waits for the test.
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

    /// Reads the rest after the end of the program. What it started may live on with the pipe, so there is a limit.
    fn finish(&self) {
        let end = Instant::now() + Duration::from_secs(10);
        let reader = self.reader.lock().unwrap_or_else(PoisonError::into_inner);
        while reader.as_ref().is_some_and(|reader| !reader.is_finished()) && Instant::now() < end {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

/// What a program printed and how it ended.
#[derive(Debug)]
pub struct Ran {
    /// Exit code; none after a signal.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Ran {
    /// Fails with everything that was printed unless the exit code is `code`.
    #[track_caller]
    pub fn expect(self, code: i32) -> Self {
        assert_eq!(
            self.code,
            Some(code),
            "exit code\n--- stdout\n{}\n--- stderr\n{}\n---",
            self.stdout,
            self.stderr
        );
        self
    }

    /// Fails unless standard error holds every one of `parts`.
    #[track_caller]
    pub fn says(&self, parts: &[&str]) {
        for part in parts {
            assert!(
                self.stderr.contains(part),
                "stderr lacks `{part}`:\n{}",
                self.stderr
            );
        }
    }

    /// The id of a run of `kperf-host`, as the first line of a benchmark says it.
    #[track_caller]
    pub fn run_id(&self) -> String {
        let line = self.stderr.lines().find(|line| line.starts_with("run r"));
        let id = line.and_then(|line| line.split([' ', ':']).nth(1));
        match id {
            Some(id) => id.to_owned(),
            None => fail(&format!("no run in\n{}", self.stderr)),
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

    /// Nobody waits for a program that has ended.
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
        // Not INT: a shell cannot trap what the tests were started to ignore, as they are in the background of a script.
        let mut program = shell("trap 'exit 7' TERM; echo ready >&2; while :; do sleep 0.01; done");
        program.until_says("ready");
        signal(program.id(), "TERM");
        let _ = program.end().expect(7);
    }
}
