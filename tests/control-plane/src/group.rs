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
/// stopped process.
const GUARDIAN: &str = r#"
trap '' HUP INT TERM
while read -r _; do :; done
kill -TERM 0
kill -CONT 0
sleep 1
rm -rf -- "$1"
kill -KILL 0
"#;

/// A process group; all its processes are killed when it is dropped.
#[derive(Debug)]
pub struct ProcessGroup {
    guardian: Child,
    id: i32,
}

impl ProcessGroup {
    /// Starts the watchdog. It deletes `directory` if this process exits without dropping the group.
    pub fn start(folder: &Path) -> anyhow::Result<Self> {
        let guardian = Command::new("/bin/sh")
            .args(["-c", GUARDIAN, "guardian-of-group"])
            .arg(folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .current_dir("/")
            .process_group(0)
            .spawn()
            .context("starting the guardian of a process group with /bin/sh")?;
        let id = i32::try_from(guardian.id())?;
        Ok(Self { guardian, id })
    }

    /// Starts a process in the group.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        command.process_group(self.id).spawn()
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // The watchdog is reaped only after the signal, so its PID cannot have been reused by another group.
        killpg(Pid::from_raw(self.id), Signal::SIGKILL).ok();
        self.guardian.wait().ok();
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::{
        fs,
        io::{BufRead as _, BufReader},
        thread,
        time::Duration,
    };

    use super::*;

    const FOLDER: &str = "KPERF_TEST_GROUP_FOLDER";

    /// The child process that [`group_is_killed_when_parent_is_killed`] kills. Does nothing when run on its own.
    #[test]
    fn hold_a_group() {
        let Some(folder) = std::env::var_os(FOLDER) else {
            return;
        };
        let group = ProcessGroup::start(Path::new(&folder)).unwrap();
        let mut sleeper = group.spawn(Command::new("sleep").arg("60")).unwrap();
        eprintln!("sleeper {}", sleeper.id());
        sleeper.wait().unwrap();
    }

    #[test]
    fn nothing_outlives_a_killed_process() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("folder");
        fs::create_dir(&folder).unwrap();
        let mut holder = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "group::tests::hold_a_group", "--nocapture"])
            .env(FOLDER, &folder)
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
            if !is_alive(sleeper) && !folder.exists() {
                return;
            }
            thread::sleep(Duration::from_millis(50));
        }
        panic!("{sleeper} or {} is still there", folder.display());
    }

    /// Whether the process exists and is not a zombie. Zombies do not count, because their new parent decides when to
    /// reap them.
    fn is_alive(id: u32) -> bool {
        fs::read_to_string(format!("/proc/{id}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
    }
}
