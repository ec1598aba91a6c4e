//! Compares the pod startup latency on real kubelets with the API server's audit log.

use std::collections::BTreeMap;

use kperf_formats::rfc3339;
use kperf_tests::{
    kperf,
    report_assertions::{distribution, finding},
};
use serde_json::Value;

use crate::cluster::{Cluster, under_both_policies};

const PODS: usize = 6;
/// The time within which at least one watch event of each milestone reaches the host, even on a busy machine.
const WATCH_DELAY_NS: u64 = 2_000_000_000;
/// The error of converting the host's monotonic timestamps to Unix time.
const CLOCK_ERROR_NS: u64 = 50_000_000;

/// When the API server received a request, and when it had responded, in Unix nanoseconds.
#[derive(Clone, Copy, Debug)]
struct Request {
    received_ns: u64,
    completed_ns: u64,
}

/// Returns the successful writes to the pods of a namespace, by pod name and subresource.
fn pod_writes(audit_log: &str, namespace: &str) -> BTreeMap<(String, String), Vec<Request>> {
    let mut writes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let lines = audit_log.lines().filter(|line| line.contains(namespace));
    // The last line may be incomplete.
    for event in lines.filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        let object = &event["objectRef"];
        if object["resource"] == "pods"
            && object["namespace"] == namespace
            && matches!(event["verb"].as_str(), Some("create" | "patch"))
            && matches!(event["responseStatus"]["code"].as_u64(), Some(200 | 201))
        {
            let text = |key: &str| object[key].as_str().unwrap_or_default().to_owned();
            let time = |key: &str| rfc3339::parse_unix_ns(event[key].as_str().unwrap()).unwrap();
            writes
                .entry((text("name"), text("subresource")))
                .or_default()
                .push(Request {
                    received_ns: time("requestReceivedTimestamp"),
                    completed_ns: time("stageTimestamp"),
                });
        }
    }
    writes
}

under_both_policies!(latency_matches_the_audit_log, exclusive);

fn latency_matches_the_audit_log(cluster: &Cluster) {
    let kperf = kperf!();
    let args = format!(
        "run --plugin pod_startup_latency --set workload.pods={PODS} --set reportPods=true --set threshold=5m \
         --output json=report.json --kubeconfig"
    );
    let args: Vec<&str> = args.split(' ').chain([cluster.kubeconfig()]).collect();
    kperf.run(&args).assert_exit_code(0);
    let report = kperf.json("report.json");
    assert_eq!(finding(&report, "benchmark/pods-not-starting"), None);
    let audit_log = cluster.audit_log();
    let tables = report["objects"].as_array().unwrap();
    let table = tables
        .iter()
        .find(|table| table["milestones"][0]["name"] == "create")
        .unwrap();
    let namespace = table["namespaces"][0].as_str().unwrap();
    let writes = pod_writes(&std::fs::read_to_string(audit_log).unwrap(), namespace);
    let start_ns = report["start_unix_us"].as_u64().unwrap() * 1000;

    let mut latencies_ns = Vec::new();
    let mut delays_ns: [Vec<u64>; 3] = Default::default();
    for (row, name) in table["names"].as_array().unwrap().iter().enumerate() {
        // Each milestone must follow the write that caused it: by the run, the scheduler and the kubelet.
        let [create, _, run] =
            [(0, ""), (1, "binding"), (2, "status")].map(|(index, subresource)| {
                let milestone = &table["milestones"][index];
                let observed_ns = start_ns + milestone["received_ns"][row].as_u64().unwrap();
                let requests =
                    &writes[&(name.as_str().unwrap().to_owned(), subresource.to_owned())];
                let cause = requests
                    .iter()
                    .rfind(|request| request.received_ns <= observed_ns + CLOCK_ERROR_NS);
                let cause = *cause.unwrap_or_else(|| {
                    panic!(
                        "{name}: {} at {observed_ns}, but {requests:?}",
                        milestone["name"]
                    )
                });
                delays_ns[index].push(observed_ns.abs_diff(cause.completed_ns));
                cause
            });
        latencies_ns.push(run.completed_ns - create.completed_ns);
    }
    let is_prompt = |delays: &Vec<u64>| delays.iter().any(|&delay| delay <= WATCH_DELAY_NS);
    assert!(delays_ns.iter().all(is_prompt), "{delays_ns:?}");
    let max_delay = |index: usize| delays_ns[index].iter().max().unwrap();
    let tolerance_ns = max_delay(0) + max_delay(2) + CLOCK_ERROR_NS;
    let reported = &distribution(&report, "pod_startup")["times"];
    assert_eq!(reported["count"], PODS);
    for (key, audited_ns) in [
        ("min_ns", latencies_ns.iter().min()),
        ("max_ns", latencies_ns.iter().max()),
    ] {
        let difference_ns = reported[key]
            .as_u64()
            .unwrap()
            .abs_diff(*audited_ns.unwrap());
        assert!(
            difference_ns <= tolerance_ns,
            "{key}: {} and {latencies_ns:?}",
            reported[key]
        );
    }
}
