//! Detects when this machine has no CPU time to spare. That may limit the results if the observed processes run on it too.
//!
//! The data comes from `/proc`, so other systems never count as saturated.

use std::{
    fs,
    ops::{Range, RangeInclusive},
    sync::{Arc, Weak},
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::server_metrics::ThrottlingMonitor;
use kperf_report::{Finding, Report};
use kperf_results::{local_processes::CPU_SATURATED_KEY, names::code};
use parking_lot::Mutex;
use tokio::runtime::Handle;

const INTERVAL: Duration = Duration::from_millis(500);
/// The cores are saturated in an interval in which they are idle for less than this share.
const MIN_IDLE_RATIO: f64 = 0.05;
/// A shorter saturation affects only the tail of the latencies, like any other burst.
const MIN_SATURATED_RATIO: f64 = 0.1;

/// Samples until it is dropped.
pub struct MachineCpu {
    saturated: Arc<Mutex<Vec<Range<SystemTime>>>>,
}

impl MachineCpu {
    pub fn start(runtime: &Handle) -> Self {
        let saturated = Arc::default();
        runtime.spawn(sample(Arc::downgrade(&saturated)));
        Self { saturated }
    }

    /// Records in the report if the CPU was saturated for a significant part of the period.
    pub fn add_to(&self, report: &mut Report, start: SystemTime, end: SystemTime) {
        if let Some(finding) = self.finding(start, end) {
            report
                .environment
                .insert(CPU_SATURATED_KEY.to_owned(), true.to_string());
            report.findings.push(finding);
        }
    }

    /// Returns the share of a past period in which the CPU was saturated.
    pub(super) fn saturation(&self, start: Instant, end: Instant) -> f64 {
        let [from, until] = [start, end].map(|instant| SystemTime::now() - instant.elapsed());
        let saturated = self.saturated_time(from, until);
        saturated.div_duration_f64((end - start).max(INTERVAL))
    }

    fn saturated_time(&self, start: SystemTime, end: SystemTime) -> Duration {
        let overlap =
            |span: &Range<SystemTime>| span.end.min(end).duration_since(span.start.max(start)).ok();
        self.saturated.lock().iter().filter_map(overlap).sum()
    }

    fn finding(&self, start: SystemTime, end: SystemTime) -> Option<Finding> {
        let saturated = self.saturated_time(start, end);
        let ratio = saturated.div_duration_f64(end.duration_since(start).ok()?);
        // The first interval may have been saturated by the set-up.
        (saturated > INTERVAL && ratio >= MIN_SATURATED_RATIO).then(|| {
            let message = format!(
                "this machine's CPU was saturated for {:.0}% of the measured period, which may have limited the results; \
                 stop other processes, lower the load, or use more cores",
                ratio * 100.0
            );
            Finding::warning(code::OBSERVE_MACHINE_CPU, message)
        })
    }
}

async fn sample(saturated: Weak<Mutex<Vec<Range<SystemTime>>>>) -> Option<()> {
    let cores = allowed_cores(&fs::read_to_string("/proc/self/status").ok()?)?;
    let read = || {
        Some(Ticks::parse(
            &fs::read_to_string("/proc/stat").ok()?,
            &cores,
        ))
    };
    let (mut start, mut before) = (SystemTime::now(), read()?);
    loop {
        let quota = ThrottlingMonitor::start();
        tokio::time::sleep(INTERVAL).await;
        let (end, after) = (SystemTime::now(), read()?);
        let is_busy = after.idle - before.idle < (after.total - before.total) * MIN_IDLE_RATIO;
        let spans = saturated.upgrade()?;
        if is_busy || quota.exhausted_quota().is_some() {
            let mut spans = spans.lock();
            let adjacent = spans.pop_if(|last| last.end == start);
            spans.push(adjacent.map_or(start, |last| last.start)..end);
        }
        (start, before) = (end, after);
    }
}

/// Parses the CPU affinity, such as `0-3,8`.
fn allowed_cores(status: &str) -> Option<Vec<RangeInclusive<u32>>> {
    let list = status
        .lines()
        .find_map(|line| line.strip_prefix("Cpus_allowed_list:"))?;
    let parse = |range: &str| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        Some(first.parse().ok()?..=last.parse().ok()?)
    };
    list.trim().split(',').map(parse).collect()
}

#[derive(Debug, Default, PartialEq)]
struct Ticks {
    idle: f64,
    total: f64,
}

impl Ticks {
    /// Sums the lines `cpuN user nice system idle iowait irq softirq steal …` of the given cores.
    fn parse(stat: &str, cores: &[RangeInclusive<u32>]) -> Self {
        let mut sum = Self::default();
        for (core, counters) in stat
            .lines()
            .filter_map(|line| line.strip_prefix("cpu")?.split_once(' '))
        {
            if core
                .parse()
                .is_ok_and(|core| cores.iter().any(|range| range.contains(&core)))
            {
                let ticks = counters
                    .split(' ')
                    .filter_map(|field| field.parse::<f64>().ok());
                sum.idle += ticks.clone().skip(3).take(2).sum::<f64>();
                sum.total += ticks.take(8).sum::<f64>();
            }
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_allowed_cores() {
        let cores = allowed_cores("Name:\tx\nCpus_allowed_list:\t0,2-3\n").unwrap();
        let stat = "cpu  9 9 9 9 9 9 9 9 9 9\ncpu0 1 1 1 5 2 1 1 1 7 7\ncpu1 9 9 9 9 9 9 9 9 9 9\ncpu2 4 0 0 3 0 0 0 0 0 0\n";
        assert_eq!(
            Ticks::parse(stat, &cores),
            Ticks {
                idle: 10.0,
                total: 20.0
            }
        );
    }

    #[test]
    fn warns_only_about_saturation_within_the_period() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let machine = MachineCpu {
            saturated: Arc::new(Mutex::new(vec![at(0)..at(10), at(30)..at(35)])),
        };
        assert!(machine.finding(at(10), at(30)).is_none());
        assert!(machine.finding(at(10), at(31)).is_none());
        let message = machine.finding(at(20), at(40)).unwrap().message;
        assert!(message.contains("for 25% of"), "{message}");
    }
}
