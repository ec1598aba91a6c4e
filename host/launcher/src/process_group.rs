//! A process group with a watchdog that kills the group when this process exits. All components of a control plane
//! share one group.
//!
//! The watchdog is the group leader. It reads from a pipe whose write end only this process holds. However this process
//! exits (return, panic, SIGKILL, or with a control plane in a `static`), the kernel closes the pipe, and the watchdog
//! kills the group and deletes its directory. A parent-death signal would need `unsafe`, and would fire as soon as the
//! thread that started a component exits.

use std::{
    io,
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, Command, Stdio},
};

use anyhow::Context as _;
use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};

/// Terminates the other processes first, so that nothing writes to the directory while it is deleted. SIGCONT wakes any
/// stopped process. `command -p` works whatever `PATH` is.
const WATCHDOG_SCRIPT: &str = r#"
trap '' HUP INT TERM
while read -r _; do :; done
kill -TERM 0
kill -CONT 0
command -p sleep 1
command -p rm -rf -- "$DIRECTORY"
kill -KILL 0
"#;

/// A process group; all its processes are killed when it is dropped.
#[derive(Debug)]
pub struct ProcessGroup {
    watchdog: Child,
    id: i32,
}

impl ProcessGroup {
    /// Starts the watchdog. It deletes `directory` if this process exits without dropping the group.
    pub fn start(directory: &Path) -> anyhow::Result<Self> {
        let watchdog = Command::new("/bin/sh")
            .args(["-c", WATCHDOG_SCRIPT, "process-group-watchdog"])
            // Not an argument: `pkill -f kperf-host` would match its name, and kill the watchdog too.
            .env("DIRECTORY", directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .current_dir("/")
            .process_group(0)
            .spawn()
            .context("cannot start the process group's watchdog with /bin/sh")?;
        let id = i32::try_from(watchdog.id())?;
        Ok(Self { watchdog, id })
    }

    /// Starts a process in the group.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        command.process_group(self.id).spawn()
    }

    /// The ID of the group, which is the PID of its watchdog.
    pub fn id(&self) -> u32 {
        self.watchdog.id()
    }

    /// Sends a signal to every process of the group. The watchdog ignores SIGHUP, SIGINT and SIGTERM.
    pub fn signal(&self, signal: Signal) {
        // The watchdog is reaped only on drop, so its PID cannot have been reused by another group.
        killpg(Pid::from_raw(self.id), signal).ok();
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
        self.watchdog.wait().ok();
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::{
        fs,
        io::{BufRead as _, BufReader},
        thread,
        time::Duration,
    };

    use super::*;

    const DIRECTORY_VARIABLE: &str = "KPERF_TEST_GROUP_DIRECTORY";

    fn hold_group(directory: &Path) {
        let group = ProcessGroup::start(directory).unwrap();
        let mut sleeper = group.spawn(Command::new("sleep").arg("60")).unwrap();
        eprintln!("sleeper {}", sleeper.id());
        sleeper.wait().unwrap();
    }

    /// The test runs itself as the process that is killed.
    #[test]
    fn group_is_killed_when_parent_is_killed() {
        if let Some(directory) = std::env::var_os(DIRECTORY_VARIABLE) {
            return hold_group(Path::new(&directory));
        }
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("directory");
        fs::create_dir(&directory).unwrap();
        let mut holder = Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "process_group::tests::group_is_killed_when_parent_is_killed",
                "--nocapture",
            ])
            .env(DIRECTORY_VARIABLE, &directory)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let sleeper: u32 = BufReader::new(holder.stderr.take().unwrap())
            .lines()
            .find_map(|line| line.unwrap().strip_prefix("sleeper ")?.parse().ok())
            .unwrap();
        assert!(is_alive(sleeper));
        holder.kill().unwrap();
        holder.wait().unwrap();
        for _ in 0..200 {
            if !is_alive(sleeper) && !directory.exists() {
                return;
            }
            thread::sleep(Duration::from_millis(50));
        }
        panic!(
            "process {sleeper} or directory {} still exists",
            directory.display()
        );
    }

    /// Whether the process exists and is not a zombie. Zombies do not count, because their new parent decides when to
    /// reap them.
    fn is_alive(id: u32) -> bool {
        fs::read_to_string(format!("/proc/{id}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
    }
}
