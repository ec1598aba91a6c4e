//! The impact of an incident, as reported in the result of a run.

use std::{fs, path::Path};

use kperf_tests::{ProcessOutput, kperf, report_assertions::metric};
use serde_json::json;

/// A background load that only reads one object. It has clients to spare, because unsent requests can void a threshold.
fn measured_load(thresholds: &[&str]) -> serde_json::Value {
    json!([{"name": "reads", "rate": 20, "client": 100, "thresholds": thresholds, "requests": [
        {"shares": 1, "staleGet": {"version": "v1", "resource": "nodes", "name": "node-1"}},
    ]}])
}

fn assert_stdout_contains(output: &ProcessOutput, parts: &[&str]) {
    for part in parts {
        assert!(output.text().contains(part), "{part}: {}", output.stdout);
    }
}

#[test]
fn incident_report_names_degraded_load_and_slowdown_factor() {
    let kperf = kperf!();
    let storm = json!({"name": "storm", "client": "$clients", "conns": 2, "requests": [
        {"shares": 1, "staleList": {"version": "v1", "resource": "nodes"}},
    ]});
    let incident = json!({"incident": "everybody lists", "variables": {"clients": 1}, "loads": measured_load(&["response p50 < 5ms", "errors ratio <= 100%"]),
        "periods": {"before": "8s", "during": "8s", "after": "8s"}, "disruptions": [storm]});
    kperf.write("incident.yaml", &incident.to_string());
    // With 400 clients and a server capacity of 200 req/s, each request waits 2 s.
    let args = [
        "run",
        "incident.yaml",
        "--sim",
        "--sim-faults",
        "capacity=200",
    ];
    let extra_args = ["--set", "clients=400", "--output", "json=r.json"];
    let output = kperf
        .run(&[&args[..], &extra_args].concat())
        .assert_exit_code(3);
    assert_stdout_contains(
        &output,
        &[
            "reads: degraded during the incident: p50 ",
            "Cause: the API server",
            "(× ",
            "threshold `response p50 < 5ms` failed",
            "PASS reads: errors ratio <= 100%",
        ],
    );
    let report = kperf.json("r.json");
    assert!(
        metric(&report, "incident_slowdown", &[]).unwrap() > 2.0,
        "{}",
        output.stdout
    );
    let names: Vec<_> = report["phases"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|phase| phase["name"].as_str())
        .collect();
    for name in ["reads before", "reads during", "reads after", "storm"] {
        assert!(names.contains(&name), "{names:?}");
    }
}

/// Runs an incident with one disruptive load against a server that has these faults.
fn run_storm(
    storm: &serde_json::Value,
    faults: &str,
    flags: &[&str],
) -> (ProcessOutput, serde_json::Value) {
    let kperf = kperf!();
    let incident = json!({
        "incident": "storm", "loads": measured_load(&["response p99 < 1m"]), "disruptions": [storm],
        "periods": {"before": "8s", "during": "8s", "after": "8s"},
    });
    kperf.write("incident.yaml", &incident.to_string());
    let command = [
        "run",
        "incident.yaml",
        "--sim",
        "--sim-faults",
        faults,
        "-o",
        "r.json",
    ];
    let output = kperf.run(&[&command, flags].concat());
    (output, kperf.json("r.json"))
}

/// Has the default of one client.
fn list_storm(rate: u32) -> serde_json::Value {
    let list = json!({"shares": 1, "staleList": {"version": "v1", "resource": "nodes"}});
    json!({"name": "storm", "rate": rate, "requests": [list]})
}

#[test]
fn disruption_with_too_few_clients_for_its_rate_is_inconclusive() {
    let mut storm = list_storm(100);
    storm["client"] = json!(2);
    let (output, report) = run_storm(&storm, "latency=100ms", &[]);
    let conclusion = report["answer"]["message"].as_str().unwrap();
    assert!(
        conclusion.contains("requests were never sent"),
        "{output:?}"
    );
    assert_eq!(report["answer"]["outcome"], "no-answer");
}

#[test]
fn thresholds_do_not_pass_if_one_disruption_degrades_a_load_and_another_fails() {
    let list = json!({"shares": 1, "staleList": {"version": "v1", "resource": "nodes"}});
    let storm = json!({"name": "storm", "client": 200, "conns": 2, "requests": [list]});
    let get =
        json!({"shares": 1, "staleGet": {"version": "v1", "resource": "nodes", "name": "missing"}});
    let typo = json!({"name": "typo", "rate": 1, "client": 10, "requests": [get]});
    let mut limited_storm = storm.clone();
    limited_storm["thresholds"] = json!(["response p99 < 1m"]);
    let (loose, strict) = (&["response p99 < 1m"][..], "--threshold=response p50 < 1ns");
    let rows = [
        (loose, json!([storm]), None, "passed", "degraded"),
        (
            loose,
            json!([storm, typo]),
            None,
            "no-answer",
            "thresholds cannot pass",
        ),
        (
            &[],
            json!([limited_storm, typo]),
            None,
            "no-answer",
            "thresholds cannot pass",
        ),
        (
            loose,
            json!([storm, typo]),
            Some(strict),
            "missed",
            "response p50 < 1ns",
        ),
    ];
    let started = rows.map(|(thresholds, disruptions, flag, outcome, text)| {
        let kperf = kperf!();
        let incident = json!({
            "incident": "storm", "loads": measured_load(thresholds), "disruptions": disruptions,
            "periods": {"before": "8s", "during": "8s", "after": "8s"},
        });
        kperf.write("incident.yaml", &incident.to_string());
        let command = "run incident.yaml --sim --sim-faults capacity=200 -o r.json";
        let process = kperf.start(&Vec::from_iter(command.split(' ').chain(flag)));
        (process, kperf, outcome, text)
    });
    for (mut process, kperf, outcome, text) in started {
        let output = process.wait();
        let report = kperf.json("r.json");
        assert_eq!(
            metric(&report, "incident_degraded", &[]),
            Some(1.0),
            "{output:?}"
        );
        assert_eq!(report["answer"]["outcome"], outcome, "{output:?}");
        let conclusion = report["answer"]["message"].as_str().unwrap();
        assert!(conclusion.contains(text), "{conclusion}");
    }
}

#[test]
fn error_threshold_of_the_run_limits_the_failures_of_a_measured_load() {
    let limit = ["--threshold=errors ratio < 50%"];
    let (output, _) = run_storm(&list_storm(2), "5xx=0.2", &limit);
    assert_stdout_contains(&output, &["PASS reads: response p99 < 1m"]);
    assert!(
        !output.text().contains("requests were never sent"),
        "{output:?}"
    );
}

#[test]
fn example_incidents_pass_validation_and_dry_run() {
    let kperf = kperf!();
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/incidents");
    let files: Vec<String> = fs::read_dir(directory)
        .unwrap()
        .map(|file| file.unwrap().path())
        .map(|file| file.display().to_string())
        .collect();
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    assert!(files.len() > 4);
    kperf
        .run(&[&["validate"], &files[..]].concat())
        .assert_exit_code(0);
    let output = kperf
        .run(&[&["run", "--dry-run"], &files[..]].concat())
        .assert_exit_code(0);
    output.assert_stderr_contains(&["create 2000 × Pod"]);
    assert_stdout_contains(
        &output,
        &[
            "4000 × Event, deleted at the end of the incident",
            "runs ./restart-api-server",
            "a webhook for configmaps with a delay of 50 ms",
        ],
    );
}

#[test]
fn webhook_incidents_are_rejected_by_the_simulator_before_any_write() {
    let kperf = kperf!();
    for name in ["slow-webhook", "conversion", "noisy-neighbour", "own-level"] {
        let file = kperf_tests::repo_root().join(format!("examples/incidents/{name}.yaml"));
        let output = kperf
            .run(&[
                "run",
                file.to_str().unwrap(),
                "--sim",
                "--output",
                "json=r.json",
            ])
            .assert_exit_code(2);
        assert!(!output.stderr.contains("deleted"), "{output:?}");
        if name == "own-level" {
            // Its set-up is rejected before the plugin starts, so the run has no report of its own.
            output.assert_stderr_contains(&["PriorityLevelConfiguration"]);
            continue;
        }
        let report = kperf.json("r.json");
        let message = report["answer"]["message"].as_str().unwrap();
        assert!(
            message.contains("does not support admission webhooks"),
            "{message}"
        );
        assert_eq!(report["phases"], json!([]));
    }
}

#[test]
fn load_impersonates_configured_user() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--audit-log", "audit.log"]);
    kperf.write(
        "profile.yaml",
        "version: 1\nspecs:\n- {name: mine, as: tenant-a, total: 5, requests: \
        [{shares: 1, staleList: {version: v1, resource: nodes}}]}\n",
    );
    let args = ["run", "profile.yaml", "--kubeconfig", server.kubeconfig()];
    kperf
        .run(&[&args[..], &["--output", "json=r.json"]].concat())
        .assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["phases"][0]["name"], "mine");
    let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
    let lists = log
        .lines()
        .filter(|line| line.contains("\"impersonatedUser\"") && line.contains("tenant-a"));
    assert_eq!(lists.count(), 5, "{log}");
}

#[test]
fn held_watch_is_no_gap() {
    let kperf = kperf!();
    let command = "run --plugin=watch --set=version=v1 --set=resource=pods --set=watchers=1 --duration=1s --sim=pods=0 -o r.json";
    let _ = kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(0);
    let phase = &kperf.json("r.json")["phases"][0];
    let opening = phase["overall"]["response_time"]["max_ns"]
        .as_f64()
        .unwrap()
        / 1e9;
    assert!(metric(phase, "longest_gap", &[]).unwrap() <= opening * 1.01);
}

#[test]
fn failed_first_attempt_of_a_held_watch_is_a_gap() {
    let kperf = kperf!();
    let command = "run --plugin=watch --set=version=v1 --set=resource=pods --set=watchers=1 --duration=4s --sim=pods=0 \
                   --sim-faults=respond=500:watch:pods:1 -o r.json";
    let output = kperf.run(&Vec::from_iter(command.split(' ')));
    let gap = metric(&kperf.json("r.json")["phases"][0], "longest_gap", &[]);
    // The second attempt follows a backoff of at least 800 ms.
    assert!(gap >= Some(0.8), "{gap:?}: {output:?}");
}

#[test]
fn one_rejected_watch_is_not_an_outage() {
    let kperf = kperf!();
    let watches = |resource: &str, count: u32| {
        let config = json!({"version": "v1", "resource": resource, "watchers": count});
        json!({"shares": count, "plugin": "watch", "config": config})
    };
    let requests = [watches("configmaps", 9), watches("pods", 1)];
    let spec = json!({"rate": 100, "duration": 3, "requests": requests});
    kperf.write(
        "p.yaml",
        &json!({"version": 1, "specs": [spec]}).to_string(),
    );
    let faults = "--sim-faults=respond=403:watch:pods";
    let output = kperf.run(&["run", "p.yaml", "--sim", faults, "-o", "r.json"]);
    assert_stdout_contains(&output, &["only 9 of 10 watches"]);
    let phase = &kperf.json("r.json")["phases"][0];
    let opening = phase["overall"]["response_time"]["max_ns"]
        .as_f64()
        .unwrap()
        / 1e9;
    let gap = metric(phase, "longest_gap", &[]).unwrap();
    assert!(gap <= opening * 1.01, "{gap}: {output:?}");
}

#[test]
fn outage_across_specs_is_one_gap() {
    let kperf = kperf!();
    let spec = |node: &str| json!({"rate": 10, "total": 11, "requests": [{"request": {"path": format!("/api/v1/nodes/{node}")}}]});
    for (middle, joins) in [("missing", true), ("node-0", false)] {
        let profile = json!({"version": 1, "specs": [spec("missing"), spec(middle), spec("missing")], "thresholds": ["longest_gap < 1m"]});
        kperf.write("load.yaml", &profile.to_string());
        let output = kperf.run(&["run", "load.yaml", "--sim=pods=0", "-o", "r.json"]);
        let report = kperf.json("r.json");
        let seconds = |phase: usize| metric(&report["phases"][phase], "longest_gap", &[]).unwrap();
        let gap = report["thresholds"][0]["measured"].as_f64().unwrap();
        let sum = seconds(0) + seconds(1) + seconds(2);
        assert_eq!(gap > sum - 0.5, joins, "{gap} of {sum} s: {output:?}");
    }
}

#[test]
fn outage_that_outlasts_an_incident_is_one_gap() {
    let kperf = kperf!();
    let incident = json!({
        "incident": "hang", "loads": measured_load(&["longest_gap < 1m"]), "disruptions": [{"name": "nothing", "command": ["true"]}],
        "periods": {"before": "8s", "during": "8s", "after": "8s"}, "thresholds": ["impact_longest_gap < 2s"],
    });
    kperf.write("incident.yaml", &incident.to_string());
    let command = "run incident.yaml --sim=pods=0 --sim-faults=stall=12s@11s --deadline=4s --allow=true -o r.json";
    let output = kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    let gap = metric(&report, "impact_longest_gap", &[("phase", "reads during")]).unwrap();
    assert!(gap > 9.0, "{output:?}");
    assert_eq!(report["answer"]["outcome"], "missed", "{output:?}");
}
