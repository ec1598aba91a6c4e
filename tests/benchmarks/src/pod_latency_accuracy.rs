//! Compares the pod latencies in a report with those that `kubectl` observes while watching the same workload.
//!
//! For each pod, both measure the time from its first watch event to the event that shows it ready (running, for
//! ClusterLoader2 tests). They differ only in how soon each process is scheduled to read an event.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use kperf_tests::Kperf;
use serde_json::Value;

/// The first and last pod milestone, as named in reports.
const MILESTONE_PAIRS: [(&str, &str); 2] = [("created", "Ready"), ("create", "run")];

/// Namespace and name.
type PodKey = (String, String);

/// When a pod was first observed, and first observed as running and as ready.
#[derive(Clone, Copy)]
struct PodTimestamps {
    first: Instant,
    running: Option<Instant>,
    ready: Option<Instant>,
}

/// A kubectl process that is killed on drop, even if the run fails.
struct Kubectl(Child);

impl Drop for Kubectl {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

fn is_running(pod: &Value) -> bool {
    pod["status"]["phase"] == "Running"
}

fn is_ready(pod: &Value) -> bool {
    let conditions = pod["status"]["conditions"].as_array();
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

pub(crate) fn watch(kperf: &Path, file: &Path, extra_args: &[String]) -> anyhow::Result<()> {
    let kubeconfig = std::env::var("KUBECONFIG").context(
        "KUBECONFIG is not set; run this under `control-plane with --kwok-nodes 10 -- COMMAND`",
    )?;
    let kperf = Kperf::new(kperf);
    let file = std::fs::canonicalize(file).with_context(|| file.display().to_string())?;
    let args = ["run", file.to_str().context("the path is not valid UTF-8")?];
    // Each workload uses one of these two settings; the other is just an unused template variable.
    let report = ["--set", "reportObjects=true", "--set", "reportPods=true"];
    let target = ["--kubeconfig", &kubeconfig, "--output", "json=report.json"];
    let extra_args: Vec<&str> = extra_args.iter().map(String::as_str).collect();

    let kubectl = Command::new("kubectl")
        .args(["get", "--raw", "/api/v1/pods?watch=true"])
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start kubectl")?;
    let mut kubectl = Kubectl(kubectl);
    let events = kubectl.0.stdout.take().map(BufReader::new);
    let reader = thread::spawn(move || events.map(read_pod_timestamps).unwrap_or_default());
    let output = kperf.run(&[&args[..], &report, &target, &extra_args].concat());
    // Wait for the last events to arrive.
    thread::sleep(Duration::from_secs(1));
    drop(kubectl);
    ensure!(matches!(output.code, Some(0 | 3)), "{}", output.stderr);
    let observed = reader
        .join()
        .ok()
        .context("the thread that reads watch events panicked")?;
    print_comparison(&kperf.json("report.json"), &observed)
}

fn read_pod_timestamps(events: impl BufRead) -> BTreeMap<PodKey, PodTimestamps> {
    let mut pods: BTreeMap<PodKey, PodTimestamps> = BTreeMap::new();
    for line in events.lines().map_while(Result::ok) {
        let now = Instant::now();
        let Ok(event) = serde_json::from_str::<Value>(&line) else {
            continue;
        };
        let pod = &event["object"];
        let text = |key: &str| pod["metadata"][key].as_str().unwrap_or_default().to_owned();
        let timestamps = pods
            .entry((text("namespace"), text("name")))
            .or_insert(PodTimestamps {
                first: now,
                running: None,
                ready: None,
            });
        if is_running(pod) {
            timestamps.running.get_or_insert(now);
        }
        if is_ready(pod) {
            timestamps.ready.get_or_insert(now);
        }
    }
    pods
}

fn print_comparison(
    report: &Value,
    observed: &BTreeMap<PodKey, PodTimestamps>,
) -> anyhow::Result<()> {
    let (mut reported_ms, mut differences_ms) = (Vec::new(), Vec::new());
    let mut unobserved = 0;
    for table in report["objects"].as_array().into_iter().flatten() {
        let milestone = |name: &str| {
            let mut milestones = table["milestones"].as_array()?.iter();
            milestones.find(|milestone| milestone["name"] == name)?["received_ns"].as_array()
        };
        let pair = MILESTONE_PAIRS
            .iter()
            .find(|(first, _)| milestone(first).is_some());
        let Some((first, last)) = pair.filter(|_| table["kind"] == "Pod") else {
            continue;
        };
        let (Some(first_times), Some(last_times)) = (milestone(first), milestone(last)) else {
            continue;
        };
        for (row, (first_ns, last_ns)) in first_times.iter().zip(last_times).enumerate() {
            let text = |column: &str| table[column][row].as_str().unwrap_or_default().to_owned();
            let (Some(first_ns), Some(last_ns)) = (first_ns.as_u64(), last_ns.as_u64()) else {
                continue;
            };
            if first_ns == 0 || last_ns == 0 {
                continue;
            }
            let timestamps = observed.get(&(text("namespaces"), text("names")));
            let end = timestamps.and_then(|timestamps| match *last {
                "Ready" => timestamps.ready,
                _ => timestamps.running,
            });
            let (Some(timestamps), Some(end)) = (timestamps, end) else {
                unobserved += 1;
                continue;
            };
            let latency_ms = (last_ns - first_ns) as f64 / 1e6;
            reported_ms.push(latency_ms);
            differences_ms.push((latency_ms - (end - timestamps.first).as_secs_f64() * 1e3).abs());
        }
    }
    ensure!(
        !reported_ms.is_empty(),
        "the report has no pods with timestamps"
    );
    reported_ms.sort_by(f64::total_cmp);
    differences_ms.sort_by(f64::total_cmp);
    let percentile =
        |values: &[f64], quantile: f64| values[(values.len() as f64 * quantile) as usize];
    println!(
        "{} pods in both, {unobserved} only in the report; creation to ready: median {:.0} ms, p99 {:.0} ms; \
         difference from kubectl: median {:.1} ms, p99 {:.1} ms, max {:.1} ms",
        reported_ms.len(),
        percentile(&reported_ms, 0.5),
        percentile(&reported_ms, 0.99),
        percentile(&differences_ms, 0.5),
        percentile(&differences_ms, 0.99),
        differences_ms[differences_ms.len() - 1]
    );
    Ok(())
}
