//! Accuracy and repeatability of `search` against a known capacity, optionally with bursts of competing load.

use std::{
    path::Path,
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread::{self, JoinHandle},
    time::Duration,
};

use anyhow::Context as _;
use kperf_tests::{Kperf, report_assertions::metric, send_signal};

/// Duration of a server stall. It exceeds the latency threshold of the searches.
const STALL_DURATION: Duration = Duration::from_millis(1500);

/// Parameters of the simulated server.
pub(crate) struct ServerModel {
    /// Requests per second.
    pub(crate) capacity: f64,
    /// Maximum variation of a request's service time, as a fraction.
    pub(crate) noise: f64,
    /// Fraction of the time during which the server is stalled by bursts of other work.
    pub(crate) busy: f64,
}

/// Runs `runs` searches, each against a new simulator with the given parameters.
pub(crate) fn search(kperf: &Path, server: &ServerModel, runs: u32) -> anyhow::Result<()> {
    let ServerModel {
        capacity,
        noise,
        busy,
    } = *server;
    let kperf = Kperf::new(kperf);
    let mut rates: Vec<f64> = Vec::new();
    for run in 1..=runs {
        let seed = run.to_string();
        let sim = kperf.start_sim(&[
            "--faults",
            &format!("capacity={capacity}:{noise},seed={run}"),
        ]);
        let _stalls = (busy > 0.0).then(|| StallInjector::start(sim.id(), busy, run));
        let load = ["search", "--plugin", "stale_get", "--set", "name=node-1"];
        let target = ["--kubeconfig", sim.kubeconfig(), "--seed", &seed];
        let from = (capacity / 4.0).to_string();
        let search_args = ["--from", &from, "--threshold", "response p99 < 1s"];
        let search_args = [&search_args[..], &["--timeout", "270s"]].concat();
        let output = ["--output", "json=report.json"];
        let result = kperf.run(&[&load[..], &target, &search_args, &output].concat());
        let report = kperf.json("report.json");
        let rate = metric(&report, "highest_rate", &[]).with_context(|| result.stdout.clone())?;
        let steps = report["phases"].as_array().map_or(0, Vec::len);
        println!(
            "{rate} req/s, {:+.1}%, after {steps} steps; exit code {:?}",
            (rate / capacity - 1.0) * 100.0,
            result.code,
        );
        rates.push(rate);
    }
    let is_accurate = |rate: &&f64| (**rate / capacity - 1.0).abs() <= 0.05;
    let accurate = rates.iter().filter(is_accurate).count();
    let highest = rates.iter().copied().fold(f64::NAN, f64::max);
    let lowest = rates.iter().copied().fold(f64::NAN, f64::min);
    println!(
        "{accurate} of {runs} results within 5% of {capacity} req/s, with {:.0}% noise and stalls for {:.0}% of the time; \
         the highest result is {:.1}% above the lowest",
        noise * 100.0,
        busy * 100.0,
        (highest / lowest - 1.0) * 100.0
    );
    Ok(())
}

/// Simulates bursts of competing load by suspending the server process at random intervals, until dropped.
struct StallInjector {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl StallInjector {
    fn start(server_pid: u32, fraction: f64, seed: u32) -> Self {
        let (stop, stopped) = mpsc::channel::<()>();
        let pause = STALL_DURATION.mul_f64(1.0 / fraction.min(0.9) - 1.0);
        let thread = thread::spawn(move || {
            let sleep_unless_stopped = |duration| {
                matches!(
                    stopped.recv_timeout(duration),
                    Err(RecvTimeoutError::Timeout)
                )
            };
            let mut random = seed;
            loop {
                random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                let uniform = f64::from(random >> 8) / f64::from(1 << 24);
                if !sleep_unless_stopped(pause.mul_f64(2.0 * uniform)) {
                    return;
                }
                send_signal(server_pid, "STOP");
                let is_stopped = !sleep_unless_stopped(STALL_DURATION);
                send_signal(server_pid, "CONT");
                if is_stopped {
                    return;
                }
            }
        });
        Self {
            stop: Some(stop),
            thread: Some(thread),
        }
    }
}

impl Drop for StallInjector {
    fn drop(&mut self) {
        drop(self.stop.take());
        self.thread.take().map(JoinHandle::join);
    }
}
