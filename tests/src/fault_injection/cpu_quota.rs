//! A CPU quota for one process, like the CPU limit of a container.

use std::{
    fmt, fs, io,
    os::unix::process::CommandExt as _,
    path::PathBuf,
    process::{Child, Command, Stdio},
};

use anyhow::Context as _;

/// The kernel's default period, which Kubernetes uses too.
const PERIOD_US: f64 = 100_000.0;

/// Waits until its stdin closes, then moves the members of the cgroup `$1` to the parent and removes the cgroup. The
/// cgroup is therefore removed however this process exits.
const CLEANUP_SCRIPT: &str = r#"
trap '' HUP INT TERM
read -r _
for _ in 1 2 3 4 5; do
    for pid in $(cat "$1/cgroup.procs"); do echo "$pid" >"$1/../cgroup.procs"; done
    rmdir "$1" && exit
    sleep 1
done
"#;

/// The context of an error that means that this machine does not allow a CPU quota.
#[derive(Debug)]
pub struct CgroupUnavailable;

impl fmt::Display for CgroupUnavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a CPU quota needs a writable cgroup with the cpu controller")
    }
}

#[derive(Clone, Copy, Debug)]
enum CgroupVersion {
    V1,
    V2,
}

/// A cgroup below the caller's own, with one member process. Initially it has no quota.
#[derive(Debug)]
pub struct CpuQuota {
    directory: PathBuf,
    version: CgroupVersion,
    cleanup: Child,
}

impl CpuQuota {
    /// Moves a child process of the caller into a new cgroup. Errors have the context [`CgroupUnavailable`].
    pub fn attach(pid: u32) -> anyhow::Result<Self> {
        Self::create(pid).context(CgroupUnavailable)
    }

    fn create(pid: u32) -> anyhow::Result<Self> {
        let (parent, version) = own_cgroup()?;
        let directory = parent.join(format!("kperf-cpu-quota-{pid}"));
        fs::create_dir(&directory).with_context(|| directory.display().to_string())?;
        let cleanup = Command::new("/bin/sh")
            .args(["-c", CLEANUP_SCRIPT, "cgroup-cleanup"])
            .arg(&directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .inspect_err(|_| drop(fs::remove_dir(&directory)))?;
        let quota = Self {
            directory,
            version,
            cleanup,
        };
        quota.set(None)?;
        quota.write("cgroup.procs", &pid.to_string())?;
        Ok(quota)
    }

    /// Limits the process to a number of cores, or removes the limit.
    pub fn set(&self, cores: Option<f64>) -> anyhow::Result<()> {
        let (file, unlimited) = match self.version {
            CgroupVersion::V1 => ("cpu.cfs_quota_us", "-1"),
            CgroupVersion::V2 => ("cpu.max", "max"),
        };
        let quota_us = cores.map(|cores| format!("{:.0}", cores * PERIOD_US));
        self.write(file, quota_us.as_deref().unwrap_or(unlimited))
    }

    fn write(&self, file: &str, value: &str) -> anyhow::Result<()> {
        let path = self.directory.join(file);
        fs::write(&path, value).with_context(|| path.display().to_string())
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        // `wait` closes the script's stdin first.
        self.cleanup.wait().ok();
    }
}

/// Returns the caller's cgroup in the hierarchy that has the cpu controller.
fn own_cgroup() -> io::Result<(PathBuf, CgroupVersion)> {
    let memberships = fs::read_to_string("/proc/self/cgroup")?;
    let path_in = |controller: &str| {
        memberships.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            controllers
                .split(',')
                .any(|name| name == controller)
                .then_some(path)
        })
    };
    // The entry of cgroup v2 lists no controllers.
    match (path_in("cpu"), path_in("")) {
        (Some(path), _) => Ok((
            format!("/sys/fs/cgroup/cpu{path}").into(),
            CgroupVersion::V1,
        )),
        (None, Some(path)) => Ok((format!("/sys/fs/cgroup{path}").into(), CgroupVersion::V2)),
        (None, None) => Err(io::Error::other("/proc/self/cgroup has no cpu controller")),
    }
}
