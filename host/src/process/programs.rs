//! Finds and terminates local programs.

use std::{path::Path, time::Duration};

use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};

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
