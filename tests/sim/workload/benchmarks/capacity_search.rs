//! The `search` command, against servers with a known capacity.

use kperf_tests::{kperf, report_assertions::metric};
use serde_json::{Value, json};

/// Repeated GETs of one node. The simulator sustains a higher rate than any of these tests needs.
const GETS: [&str; 5] = ["search", "--plugin", "stale_get", "--set", "name=node-1"];

#[test]
fn finds_capacity_of_rate_limited_server() {
    let kperf = kperf!();
    // At higher rates, a busy machine makes the search repeat its steps for minutes.
    let sim = ["--sim", "--sim-faults", "capacity=200:0.1"];
    let steps = ["--from", "90", "--step", "2s", "--precision", "50"];
    let threshold = ["--threshold", "response p90 < 2s"];
    let output = ["--output", "json=r.json"];
    let run = kperf.run(&[&GETS[..], &sim, &steps, &threshold, &output].concat());
    // When other tests run concurrently, the load generator may be the bottleneck.
    let expected = if run.code == Some(3) {
        "the load generator was the bottleneck"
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
    // Other tests run concurrently, so the result may be too low.
    assert!((90.0..=250.0).contains(&highest_rate), "{highest_rate}");
    assert!(metric(&report, "lowest_rate_missed", &[]).unwrap() > highest_rate);
    let phases = report["phases"].as_array().unwrap();
    let names: Vec<_> = phases.iter().map(|phase| &phase["name"]).collect();
    assert!(names.contains(&&"90/s".into()), "{names:?}");
    assert_no_dropped_requests_finding(&report);
}

/// Returns the labels of the first step of a search with one size, and the search's output. The load lists nodes.
fn first_step(rate: u32, arrivals: &str, flags: &str, threshold: &str) -> (Value, String) {
    let kperf = kperf!();
    let requests = json!([{"request": {"path": "/api/v1/nodes?limit=1"}}]);
    let spec = json!({"rate": rate, "total": 1, "arrivals": arrivals, "requests": requests});
    kperf.write(
        "p.yaml",
        &json!({"version": 1, "specs": [spec]}).to_string(),
    );
    kperf.write("cm.yaml", "{apiVersion: v1, kind: ConfigMap}");
    let command = format!(
        "search p.yaml --grow=cm.yaml --from=1 --to=1 --sim --seed=1 -o r.json {flags} --threshold"
    );
    let output = kperf.run(&Vec::from_iter(command.split(' ').chain([threshold])));
    let report = kperf.json("r.json");
    let mut metrics = report["metrics"].as_array().unwrap().iter();
    let step = metrics.find(|metric| metric["labels"]["step"] == "1 objects");
    let text = Vec::from_iter(output.text().split_whitespace()).join(" ");
    (step.expect(&text)["labels"].clone(), text)
}

#[test]
fn poisson_arrivals_do_not_hide_an_overload() {
    // With this seed, the first step has fewer arrivals than the server can serve.
    for (rate, result) in [(110, "fail"), (10, "pass")] {
        let flags = "--sim-faults=capacity=100 --step=3s --timeout=192s";
        let (step, text) = first_step(rate, "poisson", flags, "response p50 < 1500ms");
        assert_eq!(step["result"], result, "{text}");
    }
}

#[test]
fn thresholds_apply_to_the_uniform_repetition() {
    // The repetition is measured from 8 s to 14 s, or later on a busy machine.
    let mut reasons = Vec::new();
    let has_failed = [12, 16, 20].iter().any(|start| {
        let flags = format!("--sim-faults=stall=2s@{start}s --step=6s --timeout=336s");
        let (step, _) = first_step(20, "poisson", &flags, "response p50 < 500ms over 1s abort");
        let reason = step["reason"].to_string();
        reasons.push(reason.clone());
        reason.contains("threshold") && reason.contains("with uniform arrivals")
    });
    assert!(has_failed, "{reasons:?}");
}

#[test]
fn transient_403_does_not_end_a_search() {
    let flags = "--sim-faults=respond=403:list:nodes:40 --step=2s --timeout=16s";
    let (step, text) = first_step(20, "uniform", flags, "errors ratio < 1%");
    assert_eq!(step["result"], "fail", "{text}");
    assert!(text.contains("passed up to 1 objects"), "{text}");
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
    let short = [
        "--sim",
        "--step",
        "1s",
        "--from",
        "50",
        "--output=json=r.json",
    ];
    let assert_inconclusive = |output: &kperf_tests::ProcessOutput, name: &str| {
        assert!(output.stdout.contains("RESULT: INCONCLUSIVE"), "{output:?}");
        assert_eq!(kperf.json(name)["answer"]["outcome"], "no-answer");
    };
    let median = "response p50 < 2s";
    let run = kperf
        .run(&[&GETS[..], &short, &["--to", "50", "--threshold", median]].concat())
        .assert_exit_code(3);
    let expected = "inconclusive: all thresholds passed up to 50 req/s, which is the upper bound of the search";
    assert!(run.text().contains(expected), "{}", run.stdout);
    let result = "RESULT: INCONCLUSIVE (the search did not find the capacity, exit code 3)\n";
    assert!(run.stdout.ends_with(result), "{}", run.stdout);
    assert_inconclusive(&run, "r.json");
    let merged = kperf.run(&["merge", "r.json", "--output=json=merged.json"]);
    assert_inconclusive(&merged.assert_exit_code(3), "merged.json");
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
    assert_inconclusive(&run, "r.json");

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
fn step_fails_if_every_request_of_the_selected_type_fails() {
    let kperf = kperf!();
    let request =
        |name: &str| json!({"request": {"name": name, "path": format!("/api/v1/nodes/{name}")}});
    let spec = json!({"total": 1, "requests": [request("node-0"), request("absent")]});
    kperf.write(
        "mix.yaml",
        &json!({"version": 1, "specs": [spec]}).to_string(),
    );
    let command = "search mix.yaml --sim --from=20 --to=20 --step=1s --timeout=1s -o r.json";
    let threshold = r#"--threshold=response{name="absent"} p50 < 1m"#;
    let output = kperf.run(&Vec::from_iter(command.split(' ').chain([threshold])));
    output.assert_exit_code(3);
    let failed = metric(&kperf.json("r.json"), "search_step", &[("result", "fail")]);
    assert_eq!(failed, Some(20.0));

    let mut report = kperf.json("r.json");
    let mut metrics = report["metrics"].as_array_mut().unwrap().iter_mut();
    let step = metrics.find(|metric| metric["name"] == "search_step");
    step.unwrap()["labels"]["inconclusive"] = "true".into();
    kperf.write("inconclusive.json", &report.to_string());
    for (file, row) in [("r.json", "fail 20/s"), ("inconclusive.json", "? 20/s")] {
        let text = kperf.run(&["report", file]).text();
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(text.contains(row), "{text}");
    }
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
    // A pod has no sample if its events arrive together.
    let [timed, untimed] = [&startup[0]["times"]["count"], &startup[0]["missing"]]
        .map(|count| count.as_u64().unwrap_or_default());
    // On a busy machine, the backlog may rise, which extends the step up to eight times.
    let pods = timed + untimed;
    assert!(timed > 0 && (20..=160).contains(&pods), "{startup:#?}");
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
    let confirmation = [("step", "120 objects again"), ("result", "fail")];
    assert_eq!(metric(&report, "search_step", &confirmation), Some(120.0));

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
