//! The exit code, the summary, and the JUnit, HTML and JSON reports agree on the result of a run.

use kperf_tests::{Kperf, kperf, repo_root, send_signal};
use serde_json::{Value, json};

/// Runs a load and returns its report. All outputs must match `code` and `outcome`, also after a merge.
fn run(code: i32, outcome: &str, arguments: &[&str]) -> Value {
    let kperf = kperf!();
    let run = [&["run", "--sim"], arguments].concat();
    let report = assert_consistent(&kperf, code, outcome, &run);
    // Twice, because a merged report can be merged again.
    for _ in 0..2 {
        std::fs::rename(kperf.path("r.json"), kperf.path("input.json")).unwrap();
        assert_consistent(&kperf, code, outcome, &["merge", "input.json"]);
    }
    report
}

/// Runs a command and returns its report. All outputs must match `code` and `outcome`.
#[track_caller]
fn assert_consistent(kperf: &Kperf, code: i32, outcome: &str, arguments: &[&str]) -> Value {
    let outputs = ["json=r.json", "junit=r.xml", "html=r.html"];
    let outputs = outputs.iter().flat_map(|output| ["--output", output]);
    let arguments = arguments.iter().copied();
    let run_output = kperf
        .run(&arguments.chain(outputs).collect::<Vec<_>>())
        .assert_exit_code(code);
    let report = kperf.json("r.json");
    let result = &report["answer"];
    assert_eq!(result["outcome"], outcome, "{result}");
    let read = |name| std::fs::read_to_string(kperf.path(name)).unwrap();
    let junit = read("r.xml");
    let junit_passed = !junit.contains("<failure");
    assert_eq!(junit_passed, code == 0, "{junit}");
    let message = result["message"].as_str().unwrap();
    let word = match outcome {
        "measured" => "COMPLETED",
        "passed" => "PASS",
        "missed" => "FAIL",
        "no-answer" => "INCONCLUSIVE",
        _ => "ERROR",
    };
    let last_line = run_output.stdout.lines().last().unwrap();
    assert!(
        last_line.starts_with(&format!("RESULT: {word}")),
        "{run_output:?}"
    );
    // The summary has threshold rows instead of a message about thresholds.
    let is_explained = run_output.text().contains(message)
        || last_line.contains("threshold")
        || last_line.contains("too many");
    assert!(is_explained, "{}", run_output.stdout);
    // Skip the first letter, which the HTML report capitalises.
    let html_message = message.get(1..).unwrap_or_default();
    let html_message = html_message.replace('&', "&amp;").replace('<', "&lt;");
    assert!(read("r.html").contains(&html_message), "{message}");
    report
}

const LOAD: [&str; 6] = ["--plugin", "stale_get", "--total", "50", "--client", "5"];

#[test]
fn thresholds_determine_pass_or_fail() {
    run(0, "measured", &LOAD);
    let with_threshold = |threshold| [&LOAD[..], &["--threshold", threshold]].concat();
    run(0, "passed", &with_threshold("response p99 < 1h"));
    let report = run(3, "missed", &with_threshold("response p99 < 1ns"));
    assert_eq!(report["thresholds"][0]["passed"], false);
}

#[test]
fn load_without_successful_requests_never_passes() {
    let faults = ["--sim-faults", "5xx=1", "--max-retries", "0"];
    let arguments = [&LOAD[..], &faults].concat();
    let report = run(3, "missed", &arguments);
    assert_eq!(report["overall"]["succeeded"], 0);
    // The result is inconclusive even if a threshold allows the failures.
    let threshold = ["--threshold", "errors ratio <= 100%"];
    run(3, "no-answer", &[&arguments[..], &threshold].concat());
    let threshold = ["--threshold", "errors count == 0"];
    run(3, "missed", &[&arguments[..], &threshold].concat());
}

#[test]
fn merge_exits_with_code_of_worst_run() {
    let kperf = kperf!();
    let good = [&["run", "--sim"], &LOAD[..]].concat();
    let report = assert_consistent(&kperf, 0, "measured", &good);
    kperf.write("good.json", &report.to_string());
    let faults = ["--sim-faults", "5xx=1", "--max-retries", "0"];
    let failed = assert_consistent(&kperf, 3, "missed", &[&good[..], &faults].concat());
    let with_outcome = |outcome: &str| {
        let mut report = report.clone();
        report["run_id"] = "other".into();
        report["answer"] = json!({"outcome": outcome, "message": "as stored"});
        report
    };
    for (report, code, outcome) in [
        (failed, 3, "missed"),
        (with_outcome("incomplete"), 1, "incomplete"),
        (with_outcome("unreachable"), 4, "unreachable"),
        (with_outcome("left-behind"), 7, "left-behind"),
    ] {
        kperf.write("bad.json", &report.to_string());
        assert_consistent(&kperf, code, outcome, &["merge", "good.json", "bad.json"]);
    }
}

#[test]
fn merge_preserves_failed_network_tolerance() {
    let kperf = kperf!();
    let results = repo_root().join("tests/data/released/2026-12-24/net/results.json");
    let tolerance = "loopback6 latency_mean_seconds within 50% of loopback";
    let evaluate = ["net", "report", results.to_str().unwrap()];
    let options = ["--tolerance", tolerance, "--output", "json=net.json"];
    kperf
        .run(&[&evaluate[..], &options].concat())
        .assert_exit_code(3);
    let merge = ["merge", "net.json", "--output", "json=merged.json"];
    kperf.run(&merge).assert_exit_code(3);
    let (merged, net) = (kperf.json("merged.json"), kperf.json("net.json"));
    assert_eq!(merged["thresholds"], net["thresholds"]);
}

#[test]
fn error_ratio_threshold_is_evaluated_despite_send_lag() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--faults", "5xx=0.2,seed=7"]);
    let args = "run --plugin stale_list --set resource=nodes --rate 100 --client 100 --duration 4s --max-retries 0 \
                 --server-metrics=off --output json=r.json --threshold";
    let mut args: Vec<&str> = args.split_whitespace().collect();
    args.extend(["errors ratio < 1%", "--kubeconfig", sim.kubeconfig()]);
    let mut load = kperf.start_load(&args);
    // Pause the process, so that the requests scheduled during the pause are sent late.
    send_signal(load.id(), "STOP");
    std::thread::sleep(std::time::Duration::from_secs(1));
    send_signal(load.id(), "CONT");
    load.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(report["answer"]["outcome"], "missed", "{report:#}");
}

#[test]
fn scenario_fails_if_most_requests_fail() {
    let kperf = kperf!();
    let objects = "nodes=1,namespaces=1,pods=5,configmaps=1";
    let sim = kperf.start_sim(&["--objects", objects, "--faults", "jitter=100ms"]);
    // Four in five requests miss the deadline, which does not apply to the scenario's setup.
    let args = "warmup --nodes 2 --pods 2 --runners 1 --total 50 --rate 100 --core-warmup-ready-threshold 1000 --deadline 20ms";
    let mut args: Vec<&str> = args.split_whitespace().collect();
    args.extend(["--kubeconfig", sim.kubeconfig()]);
    let output = kperf.run(&args).assert_exit_code(3);
    assert!(output.text().contains("warmup: only "), "{output:?}");
}

#[test]
fn pause_saturates_a_load_with_few_requests() {
    let kperf = kperf!();
    let args = "run --sim --plugin stale_list --set resource=nodes --rate 2 --client auto --duration 10s --output json=r.json";
    let mut load = kperf.start_load(&Vec::from_iter(args.split_whitespace()));
    send_signal(load.id(), "STOP");
    std::thread::sleep(std::time::Duration::from_secs(4));
    send_signal(load.id(), "CONT");
    let output = load.wait();
    assert_eq!(kperf.json("r.json")["verdict"], "invalid", "{output:?}");
}
