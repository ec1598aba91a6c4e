//! The impact of an incident, as reported in the result of a run.

use std::{fs, path::Path};

use kperf_tests::{Ran, kperf, report::metric};
use serde_json::json;

/// A background load that only reads one object.
fn quiet(limits: &[&str]) -> serde_json::Value {
    json!([{"name": "reads", "rate": 20, "client": 40, "limits": limits, "requests": [
        {"shares": 1, "staleGet": {"version": "v1", "resource": "nodes", "name": "node-1"}},
    ]}])
}

fn shows(ran: &Ran, parts: &[&str]) {
    for part in parts {
        assert!(ran.stdout.contains(part), "{part}: {}", ran.stdout);
    }
}

#[test]
fn the_answer_says_who_suffered_and_how_much() {
    let kperf = kperf!();
    let storm = json!({"name": "storm", "client": "$clients", "conns": 2, "requests": [
        {"shares": 1, "staleList": {"version": "v1", "resource": "nodes"}},
    ]});
    let incident = json!({"incident": "everybody lists", "variables": {"clients": 1}, "quiet": quiet(&["response p50 < 5ms"]),
        "times": {"before": "8s", "during": "8s", "after": "8s"}, "happens": [storm]});
    kperf.write("incident.yaml", &incident.to_string());
    // With 400 clients and a server capacity of 200 req/s, each request waits 2 s.
    let run = [
        "run",
        "incident.yaml",
        "--sim",
        "--sim-faults",
        "capacity=200",
    ];
    let output = ["--set", "clients=400", "--output", "json=r.json"];
    let ran = kperf.run(&[&run[..], &output].concat()).expect(3);
    shows(
        &ran,
        &[
            "reads: median latency degraded",
            "(× ",
            "threshold `response p50 < 5ms` failed",
        ],
    );
    let report = kperf.json("r.json");
    assert!(
        metric(&report, "incident_slowdown", &[]).unwrap() > 2.0,
        "{}",
        ran.stdout
    );
    let phases = report["phases"].as_array().unwrap().iter();
    let names: Vec<_> = phases.filter_map(|phase| phase["name"].as_str()).collect();
    for part in ["reads before", "reads during", "reads after", "storm"] {
        assert!(names.contains(&part), "{names:?}");
    }
}

#[test]
fn each_incident_of_the_examples_can_be_planned() {
    let kperf = kperf!();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/incidents");
    let files = fs::read_dir(folder)
        .unwrap()
        .map(|file| file.unwrap().path());
    let files: Vec<String> = files.map(|file| file.display().to_string()).collect();
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    assert!(files.len() > 4);
    kperf.run(&[&["validate"], &files[..]].concat()).expect(0);
    let ran = kperf
        .run(&[&["run", "--dry-run"], &files[..]].concat())
        .expect(0);
    shows(
        &ran,
        &[
            "2000 × Pod, created before the incident",
            "4000 × Event, deleted at the end of the incident",
            "runs ./restart-api-server",
            "a webhook for configmaps with a delay of 50 ms",
        ],
    );
}

#[test]
fn a_load_is_sent_in_the_name_of_a_user() {
    let kperf = kperf!();
    let server = kperf.sim(&["--audit-log", "audit.log"]);
    kperf.write(
        "profile.yaml",
        "version: 1\nspecs:\n- {name: mine, as: tenant-a, total: 5, requests: \
        [{shares: 1, staleList: {version: v1, resource: nodes}}]}\n",
    );
    let run = ["run", "profile.yaml", "--kubeconfig", server.kubeconfig()];
    kperf
        .run(&[&run[..], &["--output", "json=r.json"]].concat())
        .expect(0);
    assert_eq!(kperf.json("r.json")["phases"][0]["name"], "mine");
    let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
    let lists = log
        .lines()
        .filter(|line| line.contains("\"impersonatedUser\"") && line.contains("tenant-a"));
    assert_eq!(lists.count(), 5, "{log}");
}
