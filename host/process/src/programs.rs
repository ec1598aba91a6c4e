//! Finds, starts and terminates local programs.

use std::{ffi::OsStr, fs::File, io, path::Path, process::Stdio, time::Duration};

use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use tokio::process::{Child, Command};

/// Time between SIGTERM and SIGKILL.
pub const GRACE_PERIOD: Duration = Duration::from_secs(2);
/// Interval between checks whether a process group has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Searches for a program as `execvp` does.
pub fn is_installed(name: &str) -> bool {
    if name.contains('/') {
        return Path::new(name).is_file();
    }
    // Without PATH, the C library uses a default search path, which can only be checked by running the program.
    std::env::var_os("PATH").is_none_or(|path| {
        std::env::split_paths(&path).any(|directory| directory.join(name).is_file())
    })
}

/// Creates a command without input, whose output goes to `log`. The program leads a new process group, so that Ctrl-C in
/// the terminal does not reach it.
pub fn detached_command(program: impl AsRef<OsStr>, log: &File) -> io::Result<Command> {
    let mut command = Command::new(program);
    command.stdin(Stdio::null()).process_group(0);
    command.stdout(log.try_clone()?).stderr(log.try_clone()?);
    Ok(command)
}

/// Returns the process group of a detached program, or `None` once the program has been reaped.
pub fn group_of(child: &Child) -> Option<Pid> {
    child.id().map(|id| Pid::from_raw(id.cast_signed()))
}

/// Terminates the group of a detached program. Also reaps the program, which as a zombie would keep its group alive.
pub async fn terminate_child(child: &mut Child) {
    let group = group_of(child);
    tokio::join!(terminate(group.as_slice()), child.wait())
        .1
        .ok();
}

/// Sends SIGTERM, then SIGKILL to the groups that still exist after the grace period.
pub async fn terminate(groups: &[Pid]) {
    let signal = |signal| {
        // An error means that the group no longer exists.
        let alive = groups
            .iter()
            .filter(|group| killpg(**group, signal).is_ok());
        alive.count() > 0
    };
    if !signal(Some(Signal::SIGTERM)) {
        return;
    }
    let until_gone = async {
        while signal(None) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if tokio::time::timeout(GRACE_PERIOD, until_gone)
        .await
        .is_err()
    {
        signal(Some(Signal::SIGKILL));
    }
}
