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
const ENDS: [(&str, &str); 2] = [("created", "Ready"), ("create", "run")];

/// Namespace and name.
type Name = (String, String);

/// When a pod was first observed, and first observed as running and as ready.
#[derive(Clone, Copy)]
struct Seen {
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
    conditions.any(|one| one["type"] == "Ready" && one["status"] == "True")
}

pub(crate) fn watch(kperf: &Path, file: &Path, more: &[String]) -> anyhow::Result<()> {
    let kubeconfig = std::env::var("KUBECONFIG").context(
        "KUBECONFIG is not set; run this under `control-plane with --kwok-nodes 10 -- COMMAND`",
    )?;
    let kperf = Kperf::new(kperf.to_str().context("the path is not valid UTF-8")?);
    let file = std::fs::canonicalize(file).with_context(|| file.display().to_string())?;
    let words = ["run", file.to_str().context("the path is not valid UTF-8")?];
    // Each workload uses one of these two settings; the other is just an unused template variable.
    let report = ["--set", "reportObjects=true", "--set", "reportPods=true"];
    let target = ["--kubeconfig", &kubeconfig, "--output", "json=report.json"];
    let more: Vec<&str> = more.iter().map(String::as_str).collect();

    let kubectl = Command::new("kubectl")
        .args(["get", "--raw", "/api/v1/pods?watch=true"])
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start kubectl")?;
    let mut kubectl = Kubectl(kubectl);
    let events = kubectl.0.stdout.take().map(BufReader::new);
    let reading = thread::spawn(move || events.map(seen).unwrap_or_default());
    let ran = kperf.run(&[&words[..], &report, &target, &more].concat());
    // Wait for the last events to arrive.
    thread::sleep(Duration::from_secs(1));
    drop(kubectl);
    ensure!(matches!(ran.code, Some(0 | 3)), "{}", ran.stderr);
    let seen = reading
        .join()
        .ok()
        .context("the thread that reads watch events panicked")?;
    print(&kperf.json("report.json"), &seen)
}

fn seen(events: impl BufRead) -> BTreeMap<Name, Seen> {
    let mut pods: BTreeMap<Name, Seen> = BTreeMap::new();
    for line in events.lines().map_while(Result::ok) {
        let now = Instant::now();
        let Ok(event) = serde_json::from_str::<Value>(&line) else {
            continue;
        };
        let pod = &event["object"];
        let text = |key: &str| pod["metadata"][key].as_str().unwrap_or_default().to_owned();
        let seen = pods
            .entry((text("namespace"), text("name")))
            .or_insert(Seen {
                first: now,
                running: None,
                ready: None,
            });
        if is_running(pod) {
            seen.running.get_or_insert(now);
        }
        if is_ready(pod) {
            seen.ready.get_or_insert(now);
        }
    }
    pods
}

fn print(report: &Value, seen: &BTreeMap<Name, Seen>) -> anyhow::Result<()> {
    let (mut ours_ms, mut differences_ms) = (Vec::new(), Vec::new());
    let mut unseen = 0;
    for table in report["objects"].as_array().into_iter().flatten() {
        let milestone = |name: &str| {
            let mut all = table["milestones"].as_array()?.iter();
            all.find(|one| one["name"] == name)?["received_ns"].as_array()
        };
        let ends = ENDS.iter().find(|(first, _)| milestone(first).is_some());
        let Some((first, last)) = ends.filter(|_| table["kind"] == "Pod") else {
            continue;
        };
        let (Some(firsts), Some(lasts)) = (milestone(first), milestone(last)) else {
            continue;
        };
        for (row, (first_ns, last_ns)) in firsts.iter().zip(lasts).enumerate() {
            let text = |column: &str| table[column][row].as_str().unwrap_or_default().to_owned();
            let (Some(first_ns), Some(last_ns)) = (first_ns.as_u64(), last_ns.as_u64()) else {
                continue;
            };
            if first_ns == 0 || last_ns == 0 {
                continue;
            }
            let theirs = seen.get(&(text("namespaces"), text("names")));
            let end = theirs.and_then(|seen| match *last {
                "Ready" => seen.ready,
                _ => seen.running,
            });
            let (Some(theirs), Some(end)) = (theirs, end) else {
                unseen += 1;
                continue;
            };
            let own_ms = (last_ns - first_ns) as f64 / 1e6;
            ours_ms.push(own_ms);
            differences_ms.push((own_ms - (end - theirs.first).as_secs_f64() * 1e3).abs());
        }
    }
    ensure!(
        !ours_ms.is_empty(),
        "the report has no pods with timestamps"
    );
    ours_ms.sort_by(f64::total_cmp);
    differences_ms.sort_by(f64::total_cmp);
    let at = |values: &[f64], share: f64| values[(values.len() as f64 * share) as usize];
    println!(
        "{} pods in both, {unseen} only in the report; creation to ready: median {:.0} ms, p99 {:.0} ms; \
         difference from kubectl: median {:.1} ms, p99 {:.1} ms, max {:.1} ms",
        ours_ms.len(),
        at(&ours_ms, 0.5),
        at(&ours_ms, 0.99),
        at(&differences_ms, 0.5),
        at(&differences_ms, 0.99),
        differences_ms[differences_ms.len() - 1]
    );
    Ok(())
}
