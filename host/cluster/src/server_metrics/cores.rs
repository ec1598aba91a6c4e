//! Reads the kernel's CPU statistics for a server on this machine, including how long its threads waited for a CPU.
//!
//! A server that shares its cores never uses all of them, however busy it is. Its process is identified by the start
//! time in its metrics, and etcd's process by the address in the server's flags. All data comes from `/proc` and
//! `/sys`; there is no result if these are missing or unreadable.

use std::{
    fs,
    net::{IpAddr, UdpSocket},
    path::Path,
};

use nix::sys::socket::{SockaddrIn, SockaddrIn6, SockaddrStorage, getsockname};

/// The kernel's `USER_HZ`, which is the same on every architecture.
const TICKS_PER_SECOND: f64 = 100.0;
/// A process start time is accurate to one tick, but the boot time is rounded to a second.
const START_SLACK_SECONDS: f64 = 1.5;

/// CPU statistics of a process, summed over its threads. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CoreTimes {
    /// Time that threads ran on a CPU.
    pub with_core: f64,
    /// Time that threads were runnable but waited for a CPU.
    pub without_core: f64,
    /// Throttling statistics of the server's cgroup and of each ancestor; empty if they cannot be read.
    limits: Vec<Periods>,
}

/// CFS quota periods of one cgroup.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Periods {
    all: f64,
    /// Periods in which the quota was exhausted.
    throttled: f64,
}

impl CoreTimes {
    /// Returns the increase since `earlier`. Clamps at zero, because threads that have exited are missing from the
    /// later reading.
    pub(super) fn since(&self, earlier: &Self) -> Self {
        let limits = self.limits.iter().zip(&earlier.limits);
        let limits = limits.map(|(now, before)| Periods {
            all: (now.all - before.all).max(0.0),
            throttled: (now.throttled - before.throttled).max(0.0),
        });
        Self {
            with_core: (self.with_core - earlier.with_core).max(0.0),
            without_core: (self.without_core - earlier.without_core).max(0.0),
            limits: limits.collect(),
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.with_core += other.with_core;
        self.without_core += other.without_core;
        if self.limits.is_empty() {
            self.limits.clone_from(&other.limits);
            return;
        }
        for (ours, theirs) in self.limits.iter_mut().zip(&other.limits) {
            ours.all += theirs.all;
            ours.throttled += theirs.throttled;
        }
    }

    /// Returns the fraction of throttled periods in the most throttled cgroup, or `None` if the cgroups cannot be read.
    /// The kernel's throttled time is less informative, because it is summed over all cores.
    pub fn throttled(&self) -> Option<f64> {
        let limits = self.limits.iter();
        let shares = limits.map(|periods| periods.throttled / periods.all.max(1.0));
        shares.reduce(f64::max)
    }

    fn of(process: u32) -> Option<Self> {
        let mut times = Self::default();
        for task in fs::read_dir(format!("/proc/{process}/task"))
            .ok()?
            .flatten()
        {
            // A thread may exit while the others are being read.
            if let Ok(text) = fs::read_to_string(task.path().join("schedstat")) {
                let (with_core, without_core) = of_schedstat(&text)?;
                times.with_core += with_core;
                times.without_core += without_core;
            }
        }
        times.limits = limits(process);
        (times.with_core > 0.0).then_some(times)
    }
}

/// Parses `schedstat`, which holds nanoseconds on a CPU, nanoseconds in the run queue, and the number of time slices.
fn of_schedstat(text: &str) -> Option<(f64, f64)> {
    let mut numbers = text.split_ascii_whitespace().map(str::parse::<f64>);
    let (with_core, without_core) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some((with_core / 1e9, without_core / 1e9))
}

fn limits(process: u32) -> Vec<Periods> {
    let groups = fs::read_to_string(format!("/proc/{process}/cgroup")).unwrap_or_default();
    let group = groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let root = match controllers {
            "" => "/sys/fs/cgroup",
            _ if controllers.split(',').any(|one| one == "cpu") => "/sys/fs/cgroup/cpu",
            _ => return None,
        };
        let group = Path::new(root).join(path.trim_start_matches('/'));
        group.join("cpu.stat").exists().then_some(group)
    });
    // A cgroup without its own limit is still subject to the limits of its ancestors.
    let above = group.iter().flat_map(|group| group.ancestors());
    let files = above.map(|group| group.join("cpu.stat"));
    files
        .filter_map(|file| of_cpu_stat(&fs::read_to_string(file).ok()?))
        .collect()
}

fn of_cpu_stat(text: &str) -> Option<Periods> {
    let number = |wanted: &str| {
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        let mut values = pairs.filter(|(key, _)| *key == wanted);
        values.next()?.1.trim().parse().ok()
    };
    Some(Periods {
        all: number("nr_periods")?,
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
    fn read(text: &str) -> Option<Self> {
        // The name may contain spaces and parentheses.
        let (id, rest) = text.split_once(" (")?;
        let (name, rest) = rest.rsplit_once(") ")?;
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        let seconds =
            |index: usize| Some(fields.get(index)?.parse::<f64>().ok()? / TICKS_PER_SECOND);
        Some(Self {
            id: id.parse().ok()?,
            name: name.to_owned(),
            cpu_seconds: seconds(11)? + seconds(12)?,
            start_seconds: seconds(19)?,
        })
    }

    /// Returns whether the process started at `start_time`. Both arguments are Unix timestamps in seconds.
    fn started(&self, start_time: f64, machine_start: f64) -> bool {
        let off = start_time - machine_start - self.start_seconds;
        off.abs() < START_SLACK_SECONDS && (off - off.round()).abs() < 1.5 / TICKS_PER_SECOND
    }
}

fn all_processes() -> Vec<Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let others = ids.filter(|id| *id != std::process::id());
    others
        .filter_map(|id| Process::read(&fs::read_to_string(format!("/proc/{id}/stat")).ok()?))
        .collect()
}

fn command(process: u32) -> Vec<String> {
    let bytes = fs::read(format!("/proc/{process}/cmdline")).unwrap_or_default();
    let words = bytes.split(|byte| *byte == 0);
    words
        .map(|word| String::from_utf8_lossy(word).into_owned())
        .collect()
}

/// Returns the ports of the URLs in a flag's value.
fn ports(command: &[String], flag: &str) -> Vec<String> {
    // A flag's value follows `=` or is the next argument.
    let words = command.iter().flat_map(|word| word.splitn(2, '='));
    let words: Vec<&str> = words.collect();
    let values = words.windows(2).filter_map(|pair| match pair {
        [name, value] if name.trim_start_matches('-') == flag => Some(value),
        _ => None,
    });
    let urls = values.flat_map(|value| value.split(','));
    urls.filter_map(|url| Some(url.trim_end_matches('/').rsplit_once(':')?.1.to_owned()))
        .collect()
}

/// Returns whether this process has a socket on the port.
fn is_ours(port: u16) -> bool {
    let files = fs::read_dir("/proc/self/fd")
        .into_iter()
        .flatten()
        .flatten();
    let files = files.filter_map(|file| file.file_name().to_str()?.parse().ok());
    let mut addresses = files.filter_map(|file| getsockname::<SockaddrStorage>(file).ok());
    addresses.any(|address| {
        let of_v4 = address.as_sockaddr_in().map(SockaddrIn::port);
        of_v4.or(address.as_sockaddr_in6().map(SockaddrIn6::port)) == Some(port)
    })
}

/// Returns the CPU times of the local server on `port` and of its etcd. Identifies the server's process by its start
/// time and CPU time.
pub(super) fn of_server(
    port: u16,
    start_time: f64,
    cpu_seconds: f64,
) -> (Option<CoreTimes>, Option<CoreTimes>) {
    // The CPU times of an in-process simulator cannot be separated from those of the load.
    if is_ours(port) {
        return (None, None);
    }
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let machine_start = stat.lines().find_map(|line| line.strip_prefix("btime "));
    let Some(machine_start) = machine_start.and_then(|text| text.trim().parse::<f64>().ok()) else {
        return (None, None);
    };
    let all = all_processes();
    let off = |process: &&Process| (process.cpu_seconds - cpu_seconds).abs();
    let started_then = all
        .iter()
        .filter(|process| process.started(start_time, machine_start));
    let Some(server) = started_then.min_by(|one, other| off(one).total_cmp(&off(other))) else {
        return (None, None);
    };
    let asked = ports(&command(server.id), "etcd-servers");
    let mut etcds = all.iter().filter(|process| {
        process.name == "etcd"
            && ports(&command(process.id), "listen-client-urls")
                .iter()
                .any(|port| asked.contains(port))
    });
    // Containerised clusters may all use the same ports, so ignore an ambiguous match.
    let etcd = etcds.next().filter(|_| etcds.next().is_none());
    (
        CoreTimes::of(server.id),
        etcd.and_then(|etcd| CoreTimes::of(etcd.id)),
    )
}

/// Returns whether the address belongs to this machine.
pub(super) fn is_here(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

#[cfg(test)]
mod tests;
