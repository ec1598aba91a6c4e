//! Accuracy and repeatability of `search` against a known capacity, optionally with bursts of competing load.

use std::{
    path::Path,
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread::{self, JoinHandle},
    time::Duration,
};

use anyhow::Context as _;
use kperf_tests::{Kperf, report::metric, signal};

/// Duration of a server stall. It exceeds the latency threshold of the searches.
const BURST: Duration = Duration::from_millis(1500);

/// Parameters of the simulated server.
pub(crate) struct Server {
    /// Requests per second.
    pub(crate) capacity: f64,
    /// Maximum variation of a request's service time, as a fraction.
    pub(crate) noise: f64,
    /// Fraction of the time during which the server is stalled by bursts of other work.
    pub(crate) busy: f64,
}

/// Runs `runs` searches, each against a new simulator with the given parameters.
pub(crate) fn search(kperf: &Path, server: &Server, runs: u32) -> anyhow::Result<()> {
    let Server {
        capacity,
        noise,
        busy,
    } = *server;
    let kperf = Kperf::new(kperf.to_str().context("the path is not valid UTF-8")?);
    let mut rates: Vec<f64> = Vec::new();
    for run in 1..=runs {
        let seed = run.to_string();
        let sim = kperf.sim(&[
            "--faults",
            &format!("capacity={capacity}:{noise},seed={run}"),
        ]);
        let _other_work = (busy > 0.0).then(|| OtherWork::start(sim.id(), busy, run));
        let load = ["search", "--plugin", "stale_get", "--set", "name=node-1"];
        let target = ["--kubeconfig", sim.kubeconfig(), "--seed", &seed];
        let from = (capacity / 4.0).to_string();
        let how = ["--from", &from, "--threshold", "response p99 < 1s"];
        let how = [&how[..], &["--timeout", "270s"]].concat();
        let output = ["--output", "json=report.json"];
        let ran = kperf.run(&[&load[..], &target, &how, &output].concat());
        let report = kperf.json("report.json");
        let found = metric(&report, "highest_rate", &[]).with_context(|| ran.stdout.clone())?;
        let steps = report["phases"].as_array().map_or(0, Vec::len);
        println!(
            "{found} req/s, {:+.1}%, after {steps} steps; exit code {:?}",
            (found / capacity - 1.0) * 100.0,
            ran.code,
        );
        rates.push(found);
    }
    let is_near = |found: &&f64| (**found / capacity - 1.0).abs() <= 0.05;
    let near = rates.iter().filter(is_near).count();
    let highest = rates.iter().copied().fold(f64::NAN, f64::max);
    let lowest = rates.iter().copied().fold(f64::NAN, f64::min);
    println!(
        "{near} of {runs} results within 5% of {capacity} req/s, with {:.0}% noise and stalls for {:.0}% of the time; \
         the highest result is {:.1}% above the lowest",
        noise * 100.0,
        busy * 100.0,
        (highest / lowest - 1.0) * 100.0
    );
    Ok(())
}

/// Simulates bursts of competing load by suspending the server process at random intervals, until dropped.
struct OtherWork {
    end: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl OtherWork {
    fn start(server: u32, share: f64, seed: u32) -> Self {
        let (end, ended) = mpsc::channel::<()>();
        let pause = BURST.mul_f64(1.0 / share.min(0.9) - 1.0);
        let thread = thread::spawn(move || {
            let goes_on = |time| matches!(ended.recv_timeout(time), Err(RecvTimeoutError::Timeout));
            let mut random = seed;
            loop {
                random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                let part = f64::from(random >> 8) / f64::from(1 << 24);
                if !goes_on(pause.mul_f64(2.0 * part)) {
                    return;
                }
                signal(server, "STOP");
                let is_over = !goes_on(BURST);
                signal(server, "CONT");
                if is_over {
                    return;
                }
            }
        });
        Self {
            end: Some(end),
            thread: Some(thread),
        }
    }
}

impl Drop for OtherWork {
    fn drop(&mut self) {
        drop(self.end.take());
        self.thread.take().map(JoinHandle::join);
    }
}
