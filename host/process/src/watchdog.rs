//! Terminates a run's programs and deletes their kubeconfig if this process ends without running its destructors.
//!
//! `PR_SET_PDEATHSIG` would reach only direct children, and only on Linux. Instead, a shell waits for EOF on a pipe,
//! which the kernel closes when this process dies.

use std::{
    io::{self, Write as _},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, Command, Stdio},
};

use nix::unistd::Pid;
use tempfile::NamedTempFile;

use super::programs::GRACE_PERIOD;

/// Reads process group IDs until EOF. `$1` is the number of seconds between SIGTERM and SIGKILL.
const SCRIPT: &str = r#"
trap '' HUP INT TERM
groups=
while read -r group; do groups="$groups -$group"; done
[ -z "$FILE" ] || command -p rm -f -- "$FILE"
[ -n "$groups" ] || exit
kill -s TERM -- $groups
sleep "$1"
kill -s KILL -- $groups
"#;

pub struct Watchdog(Child);

impl Watchdog {
    pub fn start() -> io::Result<Self> {
        Self::with_file(Path::new(""))
    }

    fn with_file(file: &Path) -> io::Result<Self> {
        Command::new("/bin/sh")
            .args(["-c", SCRIPT, "watchdog"])
            // Not an argument: `pkill -f kperf-host` would match its name, and kill the watchdog too.
            .env("FILE", file)
            .arg(GRACE_PERIOD.as_secs().to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // A separate process group lets the watchdog survive a signal to the run's group.
            .process_group(0)
            .spawn()
            .map(Self)
    }

    pub fn watch(&self, group: Pid) -> io::Result<()> {
        let mut pipe = self.0.stdin.as_ref().ok_or(io::ErrorKind::BrokenPipe)?;
        pipe.write_all(format!("{group}\n").as_bytes())
    }
}

impl Drop for Watchdog {
    /// Kills the watchdog: the programs have ended or may keep running, and their IDs may have been reused.
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// A file that only the user can read. It is deleted however this process ends.
pub struct TemporaryKubeconfig {
    file: NamedTempFile,
    /// Is dropped after the file. `None` on a system without a shell.
    _watchdog: Option<Watchdog>,
}

impl TemporaryKubeconfig {
    pub fn new(text: &str) -> io::Result<Self> {
        let mut file = NamedTempFile::with_prefix("kperf-host-kubeconfig-")?;
        // The credentials must never exist without the watchdog.
        let watchdog = Watchdog::with_file(file.path()).ok();
        file.write_all(text.as_bytes())?;
        Ok(Self {
            file,
            _watchdog: watchdog,
        })
    }

    pub fn path(&self) -> &Path {
        self.file.path()
    }
}
