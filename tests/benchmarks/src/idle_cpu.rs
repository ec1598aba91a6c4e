//! CPU usage of a load that is almost always idle: `kubelets` with three nodes sends one request every few seconds.

use std::{fs, path::Path, time::Instant};

use anyhow::Context as _;
use kperf_tests::Kperf;

use crate::process_measurement::run_monitored;

/// The start and the end of the run are not measured.
const MARGIN_SECONDS: u64 = 3;
const BUDGET_PERCENT: f64 = 0.5;

/// The scheduler's counters, summed over the threads of a process.
#[derive(Clone, Copy)]
pub(crate) struct Sample {
    at: Instant,
    cpu_ns: u64,
    wake_ups: u64,
}

impl Sample {
    pub(crate) fn percent_of_core_since(&self, earlier: &Self) -> f64 {
        self.cpu_ns.saturating_sub(earlier.cpu_ns) as f64
            / 1e7
            / (self.at - earlier.at).as_secs_f64()
    }

    pub(crate) fn read(pid: u32) -> Option<Self> {
        let (mut cpu_ns, mut wake_ups) = (0, 0);
        for thread in fs::read_dir(format!("/proc/{pid}/task")).ok()? {
            let text = fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
            let mut fields = text.split_whitespace().map(str::parse::<u64>);
            cpu_ns += fields.next()?.ok()?;
            wake_ups += fields.nth(1)?.ok()?;
        }
        Some(Self {
            at: Instant::now(),
            cpu_ns,
            wake_ups,
        })
    }
}

pub(crate) fn idle(builds: &[(&str, &Path)], seconds: u64) -> anyhow::Result<()> {
    println!(
        "kubelets with three nodes, over {seconds} s; the budget is {BUDGET_PERCENT}% of a core"
    );
    for (name, binary) in builds {
        let binary = fs::canonicalize(binary)?;
        let kperf = Kperf::new(binary);
        let sim = kperf.start_sim(&[]);
        let command = |duration: u64| {
            let mut command = kperf.command(&["run", "--plugin=kubelets", "--set=nodes=3"]);
            command
                .args(["--conns=3", "--client=15", "--kubeconfig", sim.kubeconfig()])
                .arg(format!("--duration={duration}"));
            command
        };
        // Warm up: the first run compiles the plugin.
        run_monitored(&mut command(1), |_| {})?;
        let (started, mut first, mut last) = (Instant::now(), None, None);
        run_monitored(&mut command(seconds + 2 * MARGIN_SECONDS), |pid| {
            let elapsed = started.elapsed().as_secs();
            if elapsed >= MARGIN_SECONDS && first.is_none() {
                first = Sample::read(pid);
            } else if elapsed >= MARGIN_SECONDS + seconds && last.is_none() {
                last = Sample::read(pid);
            }
        })?;
        let (first, last) = first.zip(last).context("the run ended too early")?;
        let elapsed = (last.at - first.at).as_secs_f64();
        println!(
            "  {name:<22} {:>6.2}% of a core, {:.0} wake-ups per second",
            last.percent_of_core_since(&first),
            last.wake_ups.saturating_sub(first.wake_ups) as f64 / elapsed,
        );
    }
    Ok(())
}
