//! Reads the kernel's CPU statistics for a server on this machine, including how long its threads waited for a CPU.
//!
//! A server that shares its cores never uses all of them, however busy it is. Its process is identified by the start
//! time in its metrics, and etcd's process by the address in the server's flags. All data comes from `/proc` and
//! `/sys`; there is no result if these are missing or unreadable.

pub(super) mod listening_sockets;
pub(super) mod own_quota;

use std::{
    fs,
    net::{IpAddr, SocketAddr, UdpSocket},
    path::{Path, PathBuf},
};

use nix::sys::socket::{SockaddrIn, SockaddrIn6, SockaddrStorage, getsockname};

/// The kernel's `USER_HZ`, which is the same on every architecture.
const TICKS_PER_SECOND: f64 = 100.0;
/// A process start time is accurate to one tick, but the boot time is rounded to a second.
const START_SLACK_SECONDS: f64 = 1.5;
/// Indices into the fields of `/proc/PID/stat` that follow the name.
const UTIME_FIELD: usize = 11;
const STIME_FIELD: usize = 12;
const STARTTIME_FIELD: usize = 19;

/// CPU statistics of a process, summed over its threads. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CpuTimes {
    /// Time that threads ran on a CPU.
    pub running: f64,
    /// Time that threads were runnable but waited for a CPU.
    pub waiting: f64,
    /// Whether the process itself listens on the address of the server's URL, so that requests pass through no proxy.
    /// `false` if its sockets cannot be read, and for etcd.
    pub is_direct: bool,
    /// Throttling statistics of the server's cgroup and of each ancestor; empty if they cannot be read.
    cgroups: Vec<CfsPeriods>,
}

/// CFS quota periods of one cgroup.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct CfsPeriods {
    total: f64,
    /// Periods in which the quota was exhausted.
    throttled: f64,
}

impl CpuTimes {
    /// Returns the increase since `earlier`. Clamps at zero, because threads that have exited are missing from the
    /// later reading.
    pub(super) fn since(&self, earlier: &Self) -> Self {
        let cgroups = self
            .cgroups
            .iter()
            .zip(&earlier.cgroups)
            .map(|(now, before)| CfsPeriods {
                total: (now.total - before.total).max(0.0),
                throttled: (now.throttled - before.throttled).max(0.0),
            });
        Self {
            running: (self.running - earlier.running).max(0.0),
            waiting: (self.waiting - earlier.waiting).max(0.0),
            is_direct: self.is_direct && earlier.is_direct,
            cgroups: cgroups.collect(),
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        // An empty sum has no `is_direct` of its own yet.
        if *self == Self::default() {
            self.is_direct = other.is_direct;
        }
        self.is_direct &= other.is_direct;
        self.running += other.running;
        self.waiting += other.waiting;
        if self.cgroups.is_empty() {
            self.cgroups.clone_from(&other.cgroups);
            return;
        }
        for (periods, other_periods) in self.cgroups.iter_mut().zip(&other.cgroups) {
            periods.total += other_periods.total;
            periods.throttled += other_periods.throttled;
        }
    }

    /// Returns the fraction of throttled periods in the most throttled cgroup, or `None` if the cgroups cannot be read.
    /// The kernel's throttled time is less informative, because it is summed over all cores.
    pub fn throttled_ratio(&self) -> Option<f64> {
        let ratios = self
            .cgroups
            .iter()
            .map(|periods| periods.throttled / periods.total.max(1.0));
        ratios.reduce(f64::max)
    }

    fn for_process(pid: u32) -> Option<Self> {
        let mut times = Self::default();
        for task in fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten() {
            // A thread may exit while the others are being read.
            if let Ok(text) = fs::read_to_string(task.path().join("schedstat")) {
                let (running, waiting) = parse_schedstat(&text)?;
                times.running += running;
                times.waiting += waiting;
            }
        }
        times.cgroups = read_cgroup_periods(pid);
        (times.running > 0.0).then_some(times)
    }
}

/// Parses `schedstat`, which holds nanoseconds on a CPU, nanoseconds in the run queue, and the number of time slices.
fn parse_schedstat(text: &str) -> Option<(f64, f64)> {
    let mut numbers = text.split_ascii_whitespace().map(str::parse::<f64>);
    let (running, waiting) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some((running / 1e9, waiting / 1e9))
}

fn read_cgroup_periods(pid: u32) -> Vec<CfsPeriods> {
    cpu_cgroups(pid)
        .iter()
        .filter_map(|group| read_periods(group))
        .collect()
}

fn read_periods(cgroup: &Path) -> Option<CfsPeriods> {
    parse_cpu_stat(&fs::read_to_string(cgroup.join("cpu.stat")).ok()?)
}

/// Returns the directory of a process's cgroup, and its ancestors.
fn cpu_cgroups(pid: u32) -> Vec<PathBuf> {
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    let process_root = format!("/proc/{pid}/root");
    let group = find_cpu_cgroup(&groups, Path::new(&process_root));
    // A cgroup without its own limit is still subject to the limits of its ancestors.
    let ancestors = group.iter().flat_map(|group| group.ancestors());
    ancestors.map(Path::to_owned).collect()
}

/// `groups` is the text of `/proc/PID/cgroup`, and `process_root` the root directory of that process.
fn find_cpu_cgroup(groups: &str, process_root: &Path) -> Option<PathBuf> {
    groups.lines().find_map(|line| {
        // A line is `ID:CONTROLLERS:PATH`. With cgroup v2, CONTROLLERS is empty.
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let mount_point = match controllers {
            "" => "sys/fs/cgroup",
            _ if controllers.split(',').any(|controller| controller == "cpu") => {
                "sys/fs/cgroup/cpu"
            }
            _ => return None,
        };
        let by_path = Path::new("/")
            .join(mount_point)
            .join(path.trim_start_matches('/'));
        // A container without a cgroup namespace sees the host's path, but has its own group at the mount point.
        [by_path, process_root.join(mount_point)]
            .into_iter()
            .find(|group| group.join("cpu.stat").exists())
    })
}

fn parse_cpu_stat(text: &str) -> Option<CfsPeriods> {
    let number = |wanted: &str| {
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        let mut values = pairs.filter(|(key, _)| *key == wanted);
        values.next()?.1.trim().parse().ok()
    };
    Some(CfsPeriods {
        total: number("nr_periods")?,
        throttled: number("nr_throttled")?,
    })
}

/// The parsed contents of `/proc/PID/stat`.
#[derive(Debug, PartialEq)]
struct Process {
    id: u32,
    name: String,
    cpu_seconds: f64,
    /// Seconds since boot.
    start_seconds: f64,
}

impl Process {
    fn parse(text: &str) -> Option<Self> {
        // The name may contain spaces and parentheses.
        let (id, rest) = text.split_once(" (")?;
        let (name, rest) = rest.rsplit_once(") ")?;
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        let seconds =
            |index: usize| Some(fields.get(index)?.parse::<f64>().ok()? / TICKS_PER_SECOND);
        Some(Self {
            id: id.parse().ok()?,
            name: name.to_owned(),
            cpu_seconds: seconds(UTIME_FIELD)? + seconds(STIME_FIELD)?,
            start_seconds: seconds(STARTTIME_FIELD)?,
        })
    }

    /// Returns whether the process started at `start_time`. Both arguments are Unix timestamps in seconds.
    fn started_at(&self, start_time: f64, boot_time: f64) -> bool {
        let offset = start_time - boot_time - self.start_seconds;
        // The boot time can be off only by whole seconds, so the fractions of a second must agree to about one tick.
        offset.abs() < START_SLACK_SECONDS
            && (offset - offset.round()).abs() < 1.5 / TICKS_PER_SECOND
    }
}

fn all_processes() -> Vec<Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let others = ids.filter(|id| *id != std::process::id());
    others
        .filter_map(|id| Process::parse(&fs::read_to_string(format!("/proc/{id}/stat")).ok()?))
        .collect()
}

fn command_line(pid: u32) -> Vec<String> {
    let bytes = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let args = bytes.split(|byte| *byte == 0);
    args.map(|arg| String::from_utf8_lossy(arg).into_owned())
        .collect()
}

/// Returns the ports of the URLs in a flag's value.
fn flag_ports(command: &[String], flag: &str) -> Vec<String> {
    // A flag's value follows `=` or is the next argument.
    let args: Vec<&str> = command.iter().flat_map(|arg| arg.splitn(2, '=')).collect();
    let values = args.windows(2).filter_map(|pair| match pair {
        [name, value] if name.trim_start_matches('-') == flag => Some(value),
        _ => None,
    });
    let urls = values.flat_map(|value| value.split(','));
    urls.filter_map(|url| Some(url.trim_end_matches('/').rsplit_once(':')?.1.to_owned()))
        .collect()
}

/// Returns whether this process has a socket on the port.
fn is_own_port(port: u16) -> bool {
    let files = fs::read_dir("/proc/self/fd")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|file| file.file_name().to_str()?.parse().ok());
    let mut addresses = files.filter_map(|file| getsockname::<SockaddrStorage>(file).ok());
    addresses.any(|address| {
        let v4_port = address.as_sockaddr_in().map(SockaddrIn::port);
        v4_port.or(address.as_sockaddr_in6().map(SockaddrIn6::port)) == Some(port)
    })
}

/// Returns the CPU times of a local server and of its etcd. Identifies the server's process by its start time and CPU
/// time, because `url_address` may belong to a proxy.
pub(super) fn for_local_server(
    url_address: Option<SocketAddr>,
    start_time: f64,
    cpu_seconds: f64,
) -> (Option<CpuTimes>, Option<CpuTimes>) {
    // The CPU times of an in-process simulator cannot be separated from those of the load.
    if url_address.is_some_and(|address| is_own_port(address.port())) {
        return (None, None);
    }
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let boot_time = stat.lines().find_map(|line| line.strip_prefix("btime "));
    let Some(boot_time) = boot_time.and_then(|text| text.trim().parse::<f64>().ok()) else {
        return (None, None);
    };
    let processes = all_processes();
    let cpu_difference = |process: &&Process| (process.cpu_seconds - cpu_seconds).abs();
    let candidates = processes
        .iter()
        .filter(|process| process.started_at(start_time, boot_time));
    let Some(server) = candidates.min_by(|a, b| cpu_difference(a).total_cmp(&cpu_difference(b)))
    else {
        return (None, None);
    };
    let etcd_ports = flag_ports(&command_line(server.id), "etcd-servers");
    let mut etcds = processes.iter().filter(|process| {
        process.name == "etcd"
            && flag_ports(&command_line(process.id), "listen-client-urls")
                .iter()
                .any(|port| etcd_ports.contains(port))
    });
    // Containerised clusters may all use the same ports, so ignore an ambiguous match.
    let etcd = etcds.next().filter(|_| etcds.next().is_none());
    let is_direct =
        url_address.is_some_and(|address| listening_sockets::listens_on(server.id, address));
    (
        CpuTimes::for_process(server.id).map(|times| CpuTimes { is_direct, ..times }),
        etcd.and_then(|etcd| CpuTimes::for_process(etcd.id)),
    )
}

/// Returns whether the address belongs to this machine.
pub(super) fn is_local_address(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

#[cfg(test)]
mod tests;
