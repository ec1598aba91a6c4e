//! What `--max-outage`, `--cleanup-timeout` and `--timeout` limit, apart from a load.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use kperf_control_plane::Client;
use kperf_tests::{
    ChildProcess, Kperf, SimServer, fault_injection::tcp_server::TcpServer, kperf,
    report_assertions::finding,
};

use crate::relations::access_reviews::ReviewProxy;

const TEST_OBJECTS: &str = "/api/v1/configmaps?labelSelector=app%3Dtest";

/// Starts a run, and waits until the list at `path` has `count` objects.
fn start_until_created(
    kperf: &Kperf,
    sim: &SimServer,
    command: &str,
    path: &str,
    count: usize,
) -> ChildProcess {
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let arguments = command.split(' ').chain(["--kubeconfig", sim.kubeconfig()]);
    let mut run = kperf.start(&Vec::from_iter(arguments));
    run.wait_until("the run has created its objects", || {
        let list = client.get(path).unwrap().json();
        list["items"]
            .get(count - 1)
            .map(drop)
            .ok_or_else(|| list.to_string())
    });
    run
}

#[test]
fn max_outage_ends_the_retries_of_a_setup() {
    /// The attempts of one request without the flag.
    const DEFAULT_ATTEMPTS: u32 = 17;
    let kperf = kperf!();
    let connections = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&connections);
    let server = TcpServer::start(move |_, _| {
        counter.fetch_add(1, Ordering::Relaxed);
        Ok(())
    })
    .unwrap();
    kperf.write(
        "load.yaml",
        "version: 1
setup: [{manifest: {apiVersion: v1, kind: Secret, metadata: {name: s}}}]
specs: [{total: 1, requests: [{request: {path: /version}}]}]
",
    );
    let url = format!("--server=http://127.0.0.1:{}", server.port());
    let _ = kperf
        .run(&["run", "load.yaml", &url, "--max-outage=100ms"])
        .assert_exit_code(4);
    let count = connections.load(Ordering::Relaxed);
    assert!((2..DEFAULT_ATTEMPTS).contains(&count), "{count}");
}

/// The first benchmark only waits for objects, and the requests of the second fail during the outage.
#[test]
fn max_outage_stops_a_benchmark_like_a_load() {
    for (count, rate) in [(2, 100), (1000, 5)] {
        let kperf = kperf!();
        let sim = kperf.start_sim(&[]);
        kperf.write("operator.yaml", &never_ready(count, rate));
        let command =
            "run operator.yaml --max-outage=1s --cleanup-timeout=1s --server-metrics=off -o r.json";
        let mut run = start_until_created(&kperf, &sim, command, TEST_OBJECTS, 2);
        drop(sim);
        let _ = run.wait().assert_exit_code(4);
        let report = kperf.json("r.json");
        assert_eq!(report["answer"]["outcome"], "unreachable");
        assert_eq!(report["ended"], "interrupted");
        assert!(finding(&report, "target/away").is_some());
    }
}

/// A benchmark may measure an outage, so only an explicit limit applies, even if it equals the default.
#[test]
fn benchmark_probes_the_server_only_with_an_explicit_max_outage() {
    let [default, explicit] = ["--seed=1", "--max-outage=5m"].map(|flag| {
        let kperf = kperf!();
        let sim = kperf.start_sim(&[]);
        let proxy = ReviewProxy::start(&sim.kubeconfig, None);
        kperf.write("operator.yaml", &(never_ready(2, 100) + "timeout: 4s\n"));
        let run = kperf.run(&["run", "operator.yaml", flag, "--server", &proxy.url()]);
        let _ = run.assert_exit_code(3);
        proxy.count_requests("GET /livez")
    });
    // Every run also requests this path before it starts.
    assert!(explicit > default, "{explicit}, {default}");
}

fn never_ready(count: u32, rate: u32) -> String {
    format!(
        "operator: test
manifest: {{apiVersion: v1, kind: ConfigMap, metadata: {{name: c-$index, labels: {{app: test}}}}}}
ready: {{field: /data/a, equals: b}}
count: {count}
rate: {rate}
"
    )
}

#[test]
fn cleanup_timeout_ends_the_retries_for_a_node_pool() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[
        "--objects=nodes=0,pods=0",
        "--faults=respond=429:deletecollection:nodes",
    ]);
    let command = "bench node10_job1_pod100 --cleanup-timeout=1s";
    let mut run = start_until_created(&kperf, &sim, command, "/api/v1/nodes", 1);
    run.interrupt();
    let output = run.wait().assert_exit_code(130);
    let text = Vec::from_iter(output.text().split_whitespace()).join(" ");
    assert!(
        text.contains("timed out after 1 s waiting for the deletion"),
        "{text}"
    );
}

#[test]
fn threshold_does_not_blame_objects_that_were_never_created() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    kperf.write(
        "operator.yaml",
        "operator: test
manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: c-$index, labels: {app: test}}, data: {a: b}}
ready: {field: /data/a, equals: b}
count: 1000
rate: 2
thresholds: ['create_to_ready p99 < 5s']
",
    );
    // The threshold needs a sample, and the signal could overtake the watch event of the newest object.
    let mut run = start_until_created(&kperf, &sim, "run operator.yaml -o r.json", TEST_OBJECTS, 3);
    run.interrupt();
    let _ = run.wait().assert_exit_code(130);
    let report = kperf.json("r.json");
    assert_eq!(report["thresholds"][0]["passed"], false);
    let findings = report["findings"].to_string();
    assert!(
        findings.contains("not yet created when the run ended early"),
        "{findings}"
    );
}
