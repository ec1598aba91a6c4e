//! Detects whether a cgroup's CPU quota throttles this process.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{CfsPeriods, cpu_cgroups, read_periods};

/// Rarer throttling does not affect a p99.
const MIN_THROTTLED_RATIO: f64 = 0.01;

/// The cgroups of this process, each with its periods at the start of a measurement.
#[derive(Debug)]
pub struct ThrottlingMonitor(Vec<(PathBuf, CfsPeriods)>);

impl ThrottlingMonitor {
    pub fn start() -> Self {
        Self::for_cgroups(cpu_cgroups(std::process::id()))
    }

    fn for_cgroups(cgroups: Vec<PathBuf>) -> Self {
        let with_periods = |cgroup: PathBuf| read_periods(&cgroup).map(|periods| (cgroup, periods));
        Self(cgroups.into_iter().filter_map(with_periods).collect())
    }

    /// Returns the lowest quota, in cores, that was exhausted since the start.
    pub fn exhausted_quota(&self) -> Option<f64> {
        let quotas = self.0.iter().filter_map(|(cgroup, before)| {
            let now = read_periods(cgroup)?;
            let ratio = (now.throttled - before.throttled) / (now.total - before.total).max(1.0);
            read_quota(cgroup).filter(|_| ratio >= MIN_THROTTLED_RATIO)
        });
        quotas.reduce(f64::min)
    }
}

/// Returns `None` if the quota is unlimited, which is `max` in cgroup v2 and -1 in v1.
fn read_quota(cgroup: &Path) -> Option<f64> {
    let read = |file| fs::read_to_string(cgroup.join(file)).ok();
    let read_v1 = || {
        Some(format!(
            "{} {}",
            read("cpu.cfs_quota_us")?,
            read("cpu.cfs_period_us")?
        ))
    };
    let text = read("cpu.max").or_else(read_v1)?;
    let mut numbers = text.split_ascii_whitespace().map(str::parse::<u64>);
    let (quota_us, period_us) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some(quota_us as f64 / period_us as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_only_a_quota_that_throttled_since_the_start() {
        let v1 = |quota| {
            vec![
                ("cpu.cfs_quota_us", quota),
                ("cpu.cfs_period_us", "100000\n"),
            ]
        };
        for (files, throttled, expected) in [
            (vec![("cpu.max", "25000 100000\n")], 60, Some(0.25)),
            (vec![("cpu.max", "25000 100000\n")], 50, None),
            (vec![("cpu.max", "max 100000\n")], 60, None),
            (v1("150000\n"), 60, Some(1.5)),
            (v1("-1\n"), 60, None),
        ] {
            let cgroup = tempfile::tempdir().unwrap();
            let write = |file, text: &str| fs::write(cgroup.path().join(file), text).unwrap();
            files.iter().for_each(|(file, text)| write(*file, text));
            write("cpu.stat", "nr_periods 100\nnr_throttled 50\n");
            let monitor = ThrottlingMonitor::for_cgroups(vec![cgroup.path().to_owned()]);
            write(
                "cpu.stat",
                &format!("nr_periods 200\nnr_throttled {throttled}\n"),
            );
            assert_eq!(monitor.exhausted_quota(), expected, "{files:?}");
        }
    }
}
