//! What `--max-outage`, `--cleanup-timeout` and `--timeout` limit, apart from a load.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use kperf_control_plane::Client;
use kperf_tests::{ChildProcess, Kperf, SimServer, fault_injection::tcp_server::TcpServer, kperf};

/// Starts a run, and interrupts it once the list at `path` has `count` objects.
fn interrupt_after_creation(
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
    run.interrupt();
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

#[test]
fn benchmark_warns_about_what_max_outage_does_not_end() {
    let kperf = kperf!();
    for (command, expected) in [
        ("run --plugin=pod_startup_latency", 0),
        ("run --plugin=pod_startup_latency --max-outage=0", 0),
        ("run --plugin=pod_startup_latency --max-outage=2s", 1),
        (
            "run --plugin=pod_startup_latency --max-outage=2s --repeat=2",
            1,
        ),
        ("search --plugin=stale_list --max-outage=2s", 1),
    ] {
        let arguments = Vec::from_iter(command.split(' ').chain(["--sim", "--dry-run"]));
        let stderr = kperf.run(&arguments).assert_exit_code(0).stderr;
        let warnings = stderr.matches("--max-outage does not end").count();
        assert_eq!(warnings, expected, "{command}: {stderr}");
    }
}

#[test]
fn cleanup_timeout_ends_the_retries_for_a_node_pool() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[
        "--objects=nodes=0,pods=0",
        "--faults=respond=429:deletecollection:nodes",
    ]);
    let command = "bench node10_job1_pod100 --cleanup-timeout=1s";
    let output = interrupt_after_creation(&kperf, &sim, command, "/api/v1/nodes", 1)
        .wait()
        .assert_exit_code(130);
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
    let path = "/api/v1/configmaps?labelSelector=app%3Dtest";
    // The threshold needs a sample, and the signal could overtake the watch event of the newest object.
    let mut run = interrupt_after_creation(&kperf, &sim, "run operator.yaml -o r.json", path, 3);
    let _ = run.wait().assert_exit_code(130);
    let report = kperf.json("r.json");
    assert_eq!(report["thresholds"][0]["passed"], false);
    let findings = report["findings"].to_string();
    assert!(
        findings.contains("not yet created when the run ended early"),
        "{findings}"
    );
}
