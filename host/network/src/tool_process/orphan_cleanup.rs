//! Kills the tools of a killed worker, so that they do not hold ports or generate traffic.

use std::process::Command;

/// Makes the kernel kill the process when its worker exits for any reason. The signal is tied to the spawning thread,
/// so workers spawn tools only from threads that live until the worker exits.
#[cfg(target_os = "linux")]
#[allow(
    unsafe_code,
    reason = "only one system call runs between fork and exec"
)]
pub(super) fn kill_on_parent_exit(builder: &mut Command) {
    use nix::sys::{prctl, signal::Signal};
    use std::{io, os::unix::process::CommandExt};
    // SAFETY: prctl is a plain system call. The forked child allocates nothing and takes no lock.
    unsafe {
        builder.pre_exec(|| prctl::set_pdeathsig(Signal::SIGKILL).map_err(io::Error::from));
    }
}

/// Only Linux supports this. On other systems the tools of a killed worker keep running, as the help of `net run`
/// documents.
#[cfg(not(target_os = "linux"))]
pub(super) fn kill_on_parent_exit(_: &mut Command) {}
