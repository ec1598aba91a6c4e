//! Loads that need more HTTP/2 streams than the server allows on their connections.

use kperf_report::Report;
use kperf_tests::{
    Kperf, ProcessOutput, kperf,
    report_assertions::{assert_matches_schema, finding, metric},
};
use run_result::ThresholdStatus::{self, Failed, NotEvaluated, Passed};
use serde_json::Value;

/// Twelve watches mixed with GET requests.
const PROFILE: &str = "
version: 1
specs:
- duration: 3
  rate: 40
  client: 20
  requests:
  - {shares: 1, quorumGet: {version: v1, resource: nodes, name: node-1}}
  - {shares: 10, plugin: watch, config: {version: v1, resource: configmaps, namespace: ns-0, watchers: 12}}
";
const WARNING: &str = "long-running watches will occupy all HTTP/2 streams";

/// Runs a command against a server that allows ten streams per connection.
fn run(kperf: &Kperf, arguments: &[&str]) -> ProcessOutput {
    let sim = kperf.start_sim(&["--max-concurrent-streams=10"]);
    let common = ["--kubeconfig", sim.kubeconfig(), "--output=json=r.json"];
    kperf.run(&[arguments, &common].concat())
}

fn stream_waits(report: &Value) -> u64 {
    report["phases"][0]["counters"]["stream_waits"]
        .as_u64()
        .unwrap()
}

fn max_stream_wait(report: &Value) -> f64 {
    metric(&report["phases"][0], "stream_wait_max", &[]).unwrap()
}

#[test]
fn waiting_for_http2_streams_is_attributed_to_the_load_generator() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let output = run(
        &kperf,
        &["run", "p.yaml", "--threshold=response p99 < 500ms"],
    )
    .assert_exit_code(3);
    output.assert_stderr_contains(&[WARNING, "--conns 2"]);
    assert!(
        output.text().contains("waited for a stream: p50"),
        "{}",
        output.stdout
    );
    assert!(
        !output.text().contains("--client auto"),
        "{}",
        output.stdout
    );
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    assert_eq!(report["answer"]["outcome"], "no-answer");
    assert!(
        finding(&report, "self-check/stream-wait")
            .unwrap()
            .contains("--conns")
    );
    // Ten clients hold watches, and the other ten wait until the end.
    assert!(stream_waits(&report) >= 10);
    let wait = max_stream_wait(&report);
    let service = report["overall"]["service_time"]["max_ns"]
        .as_f64()
        .unwrap()
        / 1e9;
    assert!(wait > 1.0 && service < wait, "{wait} {service}");

    let mut other = report.clone();
    other["run_id"] = "other".into();
    kperf.write("other.json", &other.to_string());
    let _ = kperf
        .run(&["merge", "r.json", "other.json", "--output=json=m.json"])
        .assert_exit_code(3);
    let merged = kperf.json("m.json");
    assert_eq!(stream_waits(&merged), 2 * stream_waits(&report));
    assert!((max_stream_wait(&merged) - wait).abs() < 1e-6);
    assert!(finding(&merged, "self-check/stream-wait").is_some());
}

#[test]
fn requests_do_not_wait_for_streams_with_enough_connections() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let output = run(&kperf, &["run", "p.yaml", "--conns=2"]).assert_exit_code(0);
    assert!(!output.stderr.contains(WARNING), "{}", output.stderr);
    let report = kperf.json("r.json");
    assert_eq!((stream_waits(&report), max_stream_wait(&report)), (0, 0.0));
    assert_eq!(finding(&report, "self-check/stream-wait"), None);
}

#[test]
fn auto_conns_give_every_client_a_stream() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--max-concurrent-streams=2", "--faults=latency=200ms"]);
    for load in [
        "--client=60 --total=120",
        "--rate=400 --total=200",
        "--client=120 --total=240 --local --runners=2",
    ] {
        let command = format!("run --plugin=stale_get --conns=auto {load} -o r.json --kubeconfig");
        let arguments = command.split(' ').chain([sim.kubeconfig()]);
        let _ = kperf.run(&Vec::from_iter(arguments)).assert_exit_code(0);
        assert_eq!(stream_waits(&kperf.json("r.json")), 0, "{load}");
    }
}

#[test]
fn search_steps_have_auto_conns() {
    let kperf = kperf!();
    let search =
        "search --plugin=stale_get --sim --conns=auto --from=2000 --to=2000 --step=1s -o r.json";
    let output = kperf.run(&Vec::from_iter(search.split(' ')));
    let settings = &kperf.json("r.json")["phases"][0]["settings"];
    assert_eq!(settings["clients"], "4000", "{output:?}");
    assert_eq!(settings["conns"], "120");
}

#[test]
fn warns_only_if_concurrent_watches_exceed_the_stream_limit() {
    let kperf = kperf!();
    for (flags, is_expected) in [
        ("--plugin=watch --set=watchers=10 --rate=100", false),
        ("--plugin=watch --set=watchers=11 --rate=100", true),
        ("--plugin=watch --set=holdSeconds=1 --rate=8", false),
        ("--plugin=watch --set=holdSeconds=1 --rate=20", true),
        ("--plugin=watch --set=holdSeconds=1", true),
        ("--plugin=watch --set=holdSeconds=1 --disable-http2", false),
        ("--plugin=kubelets --set=nodes=5 --set=startSeconds=1", true),
        ("--plugin=stale_get --rate=100", false),
    ] {
        let arguments: Vec<&str> = ["run", "--conns=1", "--client=30", "--duration=2s"]
            .into_iter()
            .chain(flags.split(' '))
            .collect();
        // The eleventh watch never opens.
        let exit_code = if flags.contains("watchers=11") { 3 } else { 0 };
        let output = run(&kperf, &arguments).assert_exit_code(exit_code);
        assert_eq!(
            output.stderr.contains(WARNING),
            is_expected,
            "{flags}: {}",
            output.stderr
        );
    }
}

/// Ten streams at 200 ms each carry 50 requests per second, whatever the server could do.
#[test]
fn search_is_inconclusive_when_http2_streams_are_the_bottleneck() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--max-concurrent-streams=10", "--faults=latency=200ms"]);
    let search = "search --plugin=stale_get --conns=1 --from=40 --step=2s --precision=100 --timeout=24s --kubeconfig";
    let search = search
        .split(' ')
        .chain([sim.kubeconfig(), "--threshold=response p50 < 500ms"]);
    let output = kperf.run(&search.collect::<Vec<_>>()).assert_exit_code(3);
    // When other tests run concurrently, the load generator's CPU may saturate first.
    let causes = ["raise --conns", "the load generator is saturated"];
    assert!(
        causes.iter().any(|cause| output.text().contains(cause)),
        "{}",
        output.stdout
    );
}

/// Fifty clients share ten streams of a server that takes 200 ms at any concurrency.
#[test]
fn wait_for_streams_in_a_closed_loop_bounds_the_response_time() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--max-concurrent-streams=10", "--faults=latency=200ms"]);
    let command = "run --plugin=stale_get --client=50 --total=150 -o r.json --kubeconfig";
    let thresholds = [
        "--threshold=response p50 < 700ms",
        "--threshold=response p50 < 700ms over 1s",
        "--threshold=response p50 < 100ms",
        "--threshold=response p50 < 1m",
    ];
    let arguments = command
        .split(' ')
        .chain([sim.kubeconfig()])
        .chain(thresholds);
    let output = kperf.run(&Vec::from_iter(arguments)).assert_exit_code(3);
    let report: Report = serde_json::from_value(kperf.json("r.json")).unwrap();
    let statuses = report.thresholds.iter().map(ThresholdStatus::of);
    // A saturated load generator decides nothing in a closed loop.
    if report.verdict != "invalid" {
        assert_eq!(
            Vec::from_iter(statuses),
            [NotEvaluated, NotEvaluated, Failed, Passed],
            "{output:?}"
        );
    }
}
