//! The `search` command, against servers with a known capacity.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use kperf_tests::{kperf, report_assertions::metric};
use serde_json::Value;

/// Repeated GETs of one node. The simulator sustains a higher rate than any of these tests needs.
const GETS: [&str; 5] = ["search", "--plugin", "stale_get", "--set", "name=node-1"];

#[test]
fn finds_capacity_of_rate_limited_server() {
    let kperf = kperf!();
    let sim = ["--sim", "--sim-faults", "capacity=800:0.1"];
    let steps = ["--from", "200", "--step", "2s", "--precision", "20"];
    let threshold = ["--threshold", "response p90 < 2s"];
    let output = ["--output", "json=r.json"];
    let run = kperf.run(&[&GETS[..], &sim, &steps, &threshold, &output].concat());
    // When other tests run concurrently, the load generator may be the bottleneck.
    let expected = if run.code == Some(3) {
        "the load generator is saturated: distribute the load"
    } else {
        "Bottleneck: "
    };
    assert!(
        run.text().contains(expected),
        "{}{}",
        run.stdout,
        run.stderr
    );
    let report = kperf.json("r.json");
    let highest_rate = metric(&report, "highest_rate", &[]).unwrap();
    // The result is within 5% on an idle machine, but other tests run concurrently here.
    assert!((200.0..=1000.0).contains(&highest_rate), "{highest_rate}");
    assert!(metric(&report, "lowest_rate_missed", &[]).unwrap() > highest_rate);
    let phases = report["phases"].as_array().unwrap();
    let names: Vec<_> = phases.iter().map(|phase| &phase["name"]).collect();
    assert!(names.contains(&&"200/s".into()), "{names:?}");
    assert_no_dropped_requests_finding(&report);
}

/// Requests that were dropped in steps above the server's capacity must not be attributed to the load generator.
fn assert_no_dropped_requests_finding(report: &Value) {
    let findings = report["findings"].as_array().unwrap();
    let mut messages = findings
        .iter()
        .map(|finding| finding["message"].as_str().unwrap());
    assert!(
        !messages.any(|message| message.contains("never sent")),
        "{findings:#?}"
    );
}

#[test]
fn distributed_search_does_not_warn_about_requests_dropped_above_capacity() {
    let kperf = kperf!();
    let sim = ["--sim", "--sim-faults", "capacity=120"];
    // At 400 req/s, more requests are dropped than a run normally tolerates.
    let steps = ["--from", "400", "--step", "3s", "--precision", "100"];
    let threshold = ["--threshold", "response p50 < 100ms"];
    let runners = ["--runners", "2", "--local", "--output", "json=r.json"];
    let run = kperf.run(&[&GETS[..], &sim, &steps, &threshold, &runners].concat());
    assert!(matches!(run.code, Some(0 | 3)), "{run:?}");
    let report = kperf.json("r.json");
    assert_no_dropped_requests_finding(&report);
}

#[test]
fn inconclusive_or_invalid_search_reports_the_reason() {
    let kperf = kperf!();
    let short = ["--sim", "--step", "1s", "--from", "50"];
    let median = "response p50 < 2s";
    let run = kperf
        .run(&[&GETS[..], &short, &["--to", "50", "--threshold", median]].concat())
        .assert_exit_code(3);
    let expected = "inconclusive: all thresholds passed up to 50 req/s, which is the upper bound of the search";
    assert!(run.text().contains(expected), "{}", run.stdout);
    let timeout = ["--timeout", "5s"];
    let run = kperf
        .run(
            &[
                &GETS[..],
                &short,
                &timeout,
                &["--threshold", "response p50 < 1ns"],
            ]
            .concat(),
        )
        .assert_exit_code(3);
    let expected = "inconclusive: even the lowest step, ";
    assert!(run.text().contains(expected), "{}", run.stdout);

    // No step would measure this metric, so the search does not start.
    let run = kperf
        .run(&[&GETS[..], &short, &["--threshold", "pod_startup p50 < 1s"]].concat())
        .assert_exit_code(2);
    run.assert_stderr_contains(&["threshold `pod_startup p50 < 1s` can never pass"]);

    let invalid_threshold = ["--sim", "--threshold", "response p50 much"];
    let _ = kperf
        .run(&[&GETS[..], &invalid_threshold].concat())
        .assert_exit_code(2);
    let two_specs = "version: 1\nspecs:\n- requests: &r [{shares: 1, staleList: {version: v1, resource: pods}}]\n\
               - {total: 1, conns: 1, client: 1, contentType: json, requests: *r}\n";
    kperf.write("two.yaml", two_specs);
    let run = kperf
        .run(&["search", "two.yaml", "--sim"])
        .assert_exit_code(2);
    let output = run.text();
    assert!(output.contains("exactly one"), "{output}");
}

#[test]
fn timed_out_search_reports_highest_passing_rate() {
    let kperf = kperf!();
    // The rate is too low to build up a backlog, even on a busy machine.
    let short = ["--sim", "--step", "1s", "--from", "5", "--timeout", "4s"];
    let threshold = [
        "--threshold",
        "response p50 < 2s",
        "--output",
        "json=r.json",
    ];
    let run = kperf
        .run(&[&GETS[..], &short, &threshold].concat())
        .assert_exit_code(3);
    let expected = "inconclusive: all thresholds passed up to";
    assert!(run.text().contains(expected), "{}", run.stdout);
    assert!(
        run.text().contains("the time limit was reached"),
        "{}",
        run.stdout
    );
    assert!(metric(&kperf.json("r.json"), "highest_rate", &[]).unwrap() >= 5.0);
}

/// The latency of the few successful requests is not meaningful, and no step starts if it would end after the timeout.
#[test]
fn search_step_fails_on_high_error_ratio() {
    let kperf = kperf!();
    let server = [
        "--sim",
        "--sim-faults",
        "5xx=0.7",
        "--output",
        "json=r.json",
    ];
    let steps = ["--from", "50", "--step", "2s", "--timeout", "3s"];
    let threshold = ["--threshold", "response p50 < 2s"];
    let run = kperf
        .run(&[&GETS[..], &server, &steps, &threshold].concat())
        .assert_exit_code(3);
    for expected in [
        "% of requests returned errors",
        "the time limit was reached",
    ] {
        assert!(run.text().contains(expected), "{}", run.stdout);
    }
    let report = kperf.json("r.json");
    assert_eq!(report["phases"].as_array().unwrap().len(), 1, "{report:#}");
}

#[test]
fn applies_load_flags_and_rejects_unsupported_ones() {
    let kperf = kperf!();
    let short = ["--sim", "--step", "1s", "--from", "20", "--to", "20"];
    let threshold = [
        "--threshold",
        "response p50 < 2s",
        "--output",
        "json=r.json",
    ];
    let load = [
        "--client",
        "3",
        "--conns",
        "2",
        "--content-type",
        "protobuf",
    ];
    let _ = kperf
        .run(&[&GETS[..], &short, &threshold, &load].concat())
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(
        metric(&report, "search_step", &[("step", "20/s")]),
        Some(20.0)
    );
    let expression = [("expression", "response p50 < 2s")];
    assert_eq!(metric(&report, "latency_threshold", &expression), Some(2.0));
    let phases = &report["phases"];
    for (name, value) in [
        ("clients", "3"),
        ("conns", "2"),
        ("content_type", "protobuf"),
    ] {
        assert_eq!(phases[0]["settings"][name], value, "{phases:#}");
    }
    for (flag, suggestion) in [
        (["--rate", "5"], "--from"),
        (["--total", "5"], "--step"),
        (["--duration", "5s"], "--timeout"),
    ] {
        let run = kperf
            .run(&[&GETS[..], &short, &flag].concat())
            .assert_exit_code(2);
        assert!(run.stderr.contains(suggestion), "{}", run.stderr);
    }
}

/// Starts a server that responds slowly above 15 requests per second, and returns its URL. Its `/metrics` has the given
/// counters, each growing at its rate per second.
fn start_server(counters: &'static [(&'static str, f64)]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let started = Instant::now();
    let arrivals = Arc::new(Mutex::new(Vec::<Instant>::new()));
    thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let arrivals = Arc::clone(&arrivals);
            thread::spawn(move || serve(stream, counters, started, &arrivals));
        }
    });
    url
}

fn serve(
    mut stream: TcpStream,
    counters: &[(&str, f64)],
    started: Instant,
    arrivals: &Mutex<Vec<Instant>>,
) {
    let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
    while let Some(Ok(request)) = lines.next() {
        while lines
            .next()
            .is_some_and(|line| line.is_ok_and(|line| !line.is_empty()))
        {}
        let (status, body) = if request.contains(" /metrics") {
            let seconds = started.elapsed().as_secs_f64();
            let mut text = "go_sched_gomaxprocs_threads 2\n".to_owned();
            for (name, per_second) in counters {
                text.push_str(&format!("{name} {}\n", per_second * seconds));
            }
            let status = if counters.is_empty() {
                "403 Forbidden"
            } else {
                "200 OK"
            };
            (status, text)
        } else if request.contains("/nodes/") {
            let mut arrivals = arrivals.lock().unwrap();
            arrivals.retain(|arrival| arrival.elapsed() < Duration::from_secs(1));
            arrivals.push(Instant::now());
            let is_slow = arrivals.len() > 15;
            drop(arrivals);
            thread::sleep(Duration::from_millis(if is_slow { 400 } else { 2 }));
            ("200 OK", "{}".to_owned())
        } else if request.contains(" /api/v1 ") {
            let kinds = r#"{"kind": "APIResourceList", "groupVersion": "v1", "resources": [
                {"name": "namespaces", "kind": "Namespace", "namespaced": false, "verbs": ["list"]}]}"#;
            ("200 OK", kinds.to_owned())
        } else {
            (
                "200 OK",
                r#"{"metadata": {"resourceVersion": "1"}, "items": []}"#.to_owned(),
            )
        };
        let length = body.len();
        let response = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}");
        if stream.write_all(response.as_bytes()).is_err() {
            return;
        }
    }
}

/// End to end, from the server's `/metrics` to the bottleneck that the result names.
#[test]
fn identifies_bottleneck_from_server_metrics() {
    const CPU: (&str, f64) = ("process_cpu_seconds_total", 0.5);
    const SHORT_WAITS: (&str, f64) = (r#"go_sched_latencies_seconds_bucket{le="0.0009"}"#, 100.0);
    const ALL_WAITS: (&str, f64) = (r#"go_sched_latencies_seconds_bucket{le="+Inf"}"#, 100.0);
    const NO_QUEUES: (&str, f64) = (
        r#"apiserver_flowcontrol_request_wait_duration_seconds_bucket{execute="true",le="+Inf"}"#,
        0.0,
    );
    const NO_ETCD: (&str, f64) = (
        r#"etcd_request_duration_seconds_bucket{operation="get",type="a",le="+Inf"}"#,
        0.0,
    );
    let causes: [(&[(&str, f64)], &str); 10] = [
        (
            &[("process_cpu_seconds_total", 1.9)],
            "API server CPU (1.9 of 2 cores used)",
        ),
        (
            &[
                CPU,
                (r#"go_sched_latencies_seconds_bucket{le="0.01"}"#, 90.0),
                (r#"go_sched_latencies_seconds_bucket{le="0.1"}"#, 100.0),
                ALL_WAITS,
            ],
            "API server CPU (p99 goroutine scheduling latency 0.09 s)",
        ),
        (
            &[
                CPU,
                (
                    r#"apiserver_admission_webhook_admission_duration_seconds_bucket{name="slow.example",le="0.3"}"#,
                    0.0,
                ),
                (
                    r#"apiserver_admission_webhook_admission_duration_seconds_bucket{name="slow.example",le="0.4"}"#,
                    9.0,
                ),
                (
                    r#"apiserver_admission_webhook_admission_duration_seconds_bucket{name="slow.example",le="+Inf"}"#,
                    9.0,
                ),
            ],
            "the admission webhook `slow.example` (p99 latency 0.40 s)",
        ),
        (
            &[CPU, ("go_gc_limiter_last_enabled_gc_cycle", 3.0)],
            "the API server's memory limit",
        ),
        (
            &[
                CPU,
                (
                    r#"apiserver_flowcontrol_request_wait_duration_seconds_bucket{priority_level="workload-low",execute="true",le="0.3"}"#,
                    0.0,
                ),
                (
                    r#"apiserver_flowcontrol_request_wait_duration_seconds_bucket{priority_level="workload-low",execute="true",le="0.4"}"#,
                    9.0,
                ),
                (
                    r#"apiserver_flowcontrol_request_wait_duration_seconds_bucket{priority_level="workload-low",execute="true",le="+Inf"}"#,
                    9.0,
                ),
            ],
            "priority level `workload-low` saturated, p99 queue wait 0.40 s",
        ),
        (
            &[
                CPU,
                (
                    r#"etcd_request_duration_seconds_bucket{operation="get",type="a",le="0.3"}"#,
                    0.0,
                ),
                (
                    r#"etcd_request_duration_seconds_bucket{operation="get",type="a",le="0.4"}"#,
                    9.0,
                ),
                (
                    r#"etcd_request_duration_seconds_bucket{operation="get",type="a",le="+Inf"}"#,
                    9.0,
                ),
            ],
            "etcd (p99 latency 0.40 s)",
        ),
        (
            &[CPU, SHORT_WAITS, ALL_WAITS, NO_QUEUES, NO_ETCD],
            "no saturation of CPU, memory, APF queues, webhooks or etcd",
        ),
        (
            &[CPU, SHORT_WAITS, ALL_WAITS, NO_QUEUES],
            "no `etcd_request_duration_seconds`",
        ),
        (&[CPU], "no `go_sched_latencies_seconds`"),
        (&[], "`get` on the non-resource URL `/metrics`"),
    ];
    let searches = causes.map(|(counters, expected)| {
        thread::spawn(move || {
            let url = start_server(counters);
            let target = ["--server", &url, "--disable-http2", "--set", "version=v1"];
            let steps = ["--from", "10", "--step", "1s", "--precision", "100"];
            let threshold = ["--threshold", "response p50 < 200ms"];
            let arguments = [&GETS[..], &target, &steps, &threshold].concat();
            // Retry, because the load generator may be the bottleneck when other tests run concurrently.
            for is_last in [false, false, true] {
                let run = kperf!().run(&arguments);
                if is_last || !run.text().contains("the load generator is saturated") {
                    assert_eq!(
                        run.code,
                        Some(0),
                        "{expected}: {}{}",
                        run.stdout,
                        run.stderr
                    );
                    assert!(run.text().contains(expected), "{expected}: {}", run.stdout);
                    break;
                }
            }
        })
    });
    for search in searches {
        search.join().unwrap();
    }
}

#[test]
fn search_with_pod_manifest_measures_startup_latency_per_creation_rate() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=5,pods=0"]);
    kperf.write(
        "pod.yaml",
        "apiVersion: v1\nkind: Pod\nspec: {containers: [{name: c, image: i}]}\n",
    );
    let search = ["search", "pod.yaml", "--kubeconfig", sim.kubeconfig()];
    let _ = kperf
        .run(&[&search[..], &["--dry-run"]].concat())
        .assert_exit_code(0);
    let steps = ["--from", "20", "--to", "40", "--step", "1s"];
    let threshold = ["--threshold", "pod_startup p50 < 60s"];
    let output = ["--output", "json=r.json"];
    let run = kperf.run(&[&search[..], &steps, &threshold, &output].concat());
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&run.run_id()));
    assert!(run.text().contains("raise --to"), "{}", run.stdout);
    let report = kperf.json("r.json");
    let startup = report["distributions"].as_array().unwrap();
    assert_eq!(startup[0]["labels"]["part"], "20/s", "{startup:#?}");
    assert_eq!(startup[0]["times"]["count"], 20);
}

/// The pod capacity of the single node is the upper bound.
#[test]
fn object_count_search_stops_when_pods_do_not_become_ready() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,pods=0"]);
    kperf.write(
        "pod.yaml",
        "apiVersion: v1\nkind: Pod\nspec: {containers: [{name: c, image: i}]}\n",
    );
    let grow = ["search", "--grow", "pod.yaml", "--condition", "Ready"];
    let steps = ["--from", "60", "--to", "1000", "--precision", "100"];
    let threshold = ["--threshold", "reached p50 < 5s", "--output", "json=r.json"];
    let target = ["--kubeconfig", sim.kubeconfig()];
    let run = kperf.run(&[&grow[..], &steps, &threshold, &target].concat());
    let run = run.assert_exit_code(0);
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&run.run_id()));
    let expected = "capacity is between 60 and 120 objects: at 120 objects, ";
    assert!(run.text().contains(expected), "{}", run.stdout);
    let report = kperf.json("r.json");
    assert_eq!(metric(&report, "highest_count", &[]), Some(60.0));

    // Most of these 30 objects were created before the last step, so they have no latency sample in it.
    let steps = ["--from", "20", "--to", "30"];
    let run = kperf.run(&[&grow[..], &steps, &threshold, &target].concat());
    let expected = "all thresholds passed up to 30 objects";
    assert!(
        run.text().contains(expected),
        "{}{}",
        run.stdout,
        run.stderr
    );
}

#[test]
fn grow_flag_adds_watchers_or_nodes_under_constant_load() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=2,pods=10"]);
    let target = ["--kubeconfig", sim.kubeconfig(), "--step", "1s"];
    let threshold = ["--threshold", "response p50 < 1s", "--rate", "20"];
    let steps = ["--from", "5", "--to", "5", "--output", "json=r.json"];
    for subject in ["watchers", "nodes"] {
        let grow = ["--grow", subject];
        let run = kperf.run(&[&GETS[..], &grow, &steps, &threshold, &target].concat());
        let expected = format!("all thresholds passed up to 5 {subject}");
        assert!(
            run.text().contains(&expected),
            "{}{}",
            run.stdout,
            run.stderr
        );
        kperf.assert_no_leftovers(sim.kubeconfig(), Some(&run.run_id()));
        let phases = kperf.json("r.json")["phases"].clone();
        let mut rates = phases
            .as_array()
            .unwrap()
            .iter()
            .map(|phase| &phase["settings"]["rate"]);
        assert!(rates.any(|rate| rate == "20"));
    }
}
