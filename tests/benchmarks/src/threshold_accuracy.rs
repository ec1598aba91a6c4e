//! Error rates of the results of runs with thresholds and gates, on an idle and on a busy machine.
//!
//! The simulator has a planted latency: half of the limit in a healthy run, and twice the limit in a faulty run.

use std::{
    hint::spin_loop,
    num::NonZero,
    path::Path,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    thread,
};

use clap::Args;
use kperf_tests::Kperf;
use serde_json::{Value, json};

const LIMIT_MS: u32 = 500;
/// The tolerance of the gate is 100 %, so its baseline is half of the limit.
const GATE_BASELINE_MS: u32 = LIMIT_MS / 2;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Runs of each kind on each side of the limit.
    #[arg(long, default_value_t = 20)]
    runs: usize,
    /// Busy loops on each core.
    #[arg(long, value_delimiter = ',', default_values_t = [0, 8])]
    busy: Vec<usize>,
    /// Runs at the same time. They mostly wait for the planted latency.
    #[arg(long, default_value_t = 10)]
    parallel: usize,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Load,
    Workflow,
    Operator,
    Incident,
    Gate,
}

impl Kind {
    const ALL: [Self; 5] = [
        Self::Load,
        Self::Workflow,
        Self::Operator,
        Self::Incident,
        Self::Gate,
    ];

    fn file(self, latency_ms: u32) -> Value {
        let get = |name: &str| json!({"name": name, "path": "/api/v1/nodes/node-0"});
        let load = |entry: Value, thresholds: &[String]| json!({"rate": 50, "client": "auto", "requests": [entry], "thresholds": thresholds});
        let timed = |mut spec: Value| {
            spec["duration"] = json!(3);
            json!({"version": 1, "specs": [spec]})
        };
        let request = json!({"request": get("get")});
        let on_requests = [
            format!("response p99 < {LIMIT_MS}ms"),
            "errors ratio < 1%".to_owned(),
        ];
        match self {
            Self::Load => timed(load(request, &on_requests)),
            Self::Workflow => timed(load(
                json!({"name": "visit", "steps": [get("first"), get("second")]}),
                &[format!("workflow p99 < {}ms", 2 * LIMIT_MS)],
            )),
            Self::Operator => json!({
                "operator": "deployments", "count": 20, "rate": 10,
                "manifest": {
                    "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web-$index"},
                    "spec": {
                        "replicas": 0, "selector": {"matchLabels": {"app": "web"}},
                        "template": {
                            "metadata": {"labels": {"app": "web"}},
                            "spec": {"containers": [{"name": "pause", "image": "pause"}]},
                        },
                    },
                },
                "ready": {"condition": "Available"},
                "thresholds": [on_requests[0], format!("create_to_ready p99 < {LIMIT_MS}ms")],
            }),
            Self::Incident => {
                let mut reads = load(request.clone(), &on_requests);
                (reads["name"], reads["rate"]) = (json!("reads"), json!(20));
                json!({
                    "incident": "more reads", "periods": {"before": 8, "during": 8, "after": 8}, "loads": [reads],
                    "disruptions": [{"name": "more", "rate": 5, "client": "auto", "requests": [request]}],
                })
            }
            Self::Gate => {
                let level = |ms: u32| json!({"sim-faults": format!("latency={ms}ms")});
                let mut file = timed(load(request, &[]));
                file["specs"][0]["duration"] = json!(2);
                file["experiment"] = json!({
                    "vary": {"release": {"baseline": level(GATE_BASELINE_MS), "candidate": level(latency_ms)}},
                    "repeat": 3, "columns": ["response p50", "response p99"], "tolerance": "100%",
                });
                file
            }
        }
    }

    /// Returns the `outcome` of one run.
    fn run(self, binary: &Path, latency_ms: u32) -> String {
        let kperf = Kperf::new(binary);
        kperf.write("test.json", &self.file(latency_ms).to_string());
        let faults = format!("--sim-faults=latency={latency_ms}ms");
        let mut arguments = vec![
            "run",
            "test.json",
            "--sim=nodes=1,pods=0,configmaps=0",
            "--server-metrics=off",
            "--output=json=report.json",
        ];
        arguments.push(match self {
            // The variants of a healthy gate are the same test.
            Self::Gate => "--lenient",
            _ => &faults,
        });
        let stderr = kperf
            .command(&arguments)
            .output()
            .map(|output| output.stderr);
        if !kperf.path("report.json").exists() {
            println!("{}", String::from_utf8_lossy(&stderr.unwrap_or_default()));
            return "error".to_owned();
        }
        let report = kperf.json("report.json");
        let outcome = report["answer"]["outcome"].as_str();
        outcome.unwrap_or_default().to_owned()
    }
}

pub(crate) fn measure(builds: &[(&str, &Path)], arguments: &Arguments) {
    println!(
        "| busy loops per core | build | kind | healthy: pass / inconclusive / fail | faulty: fail / inconclusive / pass |"
    );
    for &loops in &arguments.busy {
        with_busy_loops(loops, || {
            for (build, binary) in builds {
                for kind in Kind::ALL {
                    let [healthy, faulty] = [LIMIT_MS / 2, LIMIT_MS * 2]
                        .map(|ms| repeat(arguments, || kind.run(binary, ms)));
                    let healthy = tally(&healthy, ["passed", "no-answer", "missed"]);
                    let faulty = tally(&faulty, ["missed", "no-answer", "passed"]);
                    println!("| {loops} | {build} | {kind:?} | {healthy} | {faulty} |");
                }
            }
        });
    }
}

fn tally(outcomes: &[String], order: [&str; 3]) -> String {
    let counts = order.map(|wanted| outcomes.iter().filter(|outcome| *outcome == wanted).count());
    let text = counts.map(|count| count.to_string()).join(" / ");
    match outcomes.len() - counts.iter().sum::<usize>() {
        0 => text,
        others => format!("{text}, {others} other"),
    }
}

fn repeat(arguments: &Arguments, run: impl Fn() -> String + Sync) -> Vec<String> {
    let started = AtomicUsize::new(0);
    let worker = || {
        let next = || (started.fetch_add(1, Relaxed) < arguments.runs).then(&run);
        Vec::from_iter(std::iter::from_fn(next))
    };
    thread::scope(|scope| {
        let workers = Vec::from_iter((0..arguments.parallel).map(|_| scope.spawn(worker)));
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap_or_default())
            .collect()
    })
}

fn with_busy_loops(loops_per_core: usize, work: impl FnOnce()) {
    /// Ends the loops even if the work panics.
    struct StopOnDrop<'a>(&'a AtomicBool);
    impl Drop for StopOnDrop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Relaxed);
        }
    }
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let _stop = StopOnDrop(&is_done);
        for _ in 0..cores * loops_per_core {
            scope.spawn(|| {
                while !is_done.load(Relaxed) {
                    spin_loop();
                }
            });
        }
        work();
    });
}
