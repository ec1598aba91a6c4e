//! The incident benchmark, built and installed as the third-party plugin `drill`, does everything that the built-in one
//! does. Webhooks need a real API server: see `tests/cluster/incidents.rs`.

use std::{collections::BTreeSet, fs};

use kperf_tests::{
    ChildProcess, Kperf, SimServer, kperf, plugin_build, repo_root,
    report_assertions::{metric, metrics},
};
use serde_json::Value;

const GRANTS: [&str; 3] = [
    "--grant=*:*.*",
    "--grant=*:*.rbac.authorization.k8s.io",
    "--grant=impersonate:users",
];

/// With 400 clients and a server capacity of 200 req/s, each request waits 2 s.
const INCIDENT: &str = "
incident: everybody lists
variables: {clients: 1}
periods: {before: 8s, during: 8s, after: 8s}
thresholds: ['incident_begin >= 1s']
setup:
  - count: 3
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index, namespace: $namespace}}
loads:
  - name: reads
    rate: 20
    client: 40
    thresholds: ['response p50 < 5ms']
    requests:
      - {shares: 1, quorumGet: {version: v1, resource: configmaps, namespace: $namespace, name: map-2}}
disruptions:
  - name: storm
    as: tenant-a
    client: $clients
    conns: 2
    requests:
      - {shares: 1, staleList: {version: v1, resource: nodes}}
  - name: events
    rate: 1
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: more-$index, namespace: default}}
";

fn install_fork(kperf: &Kperf) {
    let component = plugin_build::incident_fork();
    let output = kperf
        .run(&["plugin", "install", component.to_str().unwrap()])
        .assert_exit_code(0);
    for part in ["drill 1.0.0", "file types drill", "impersonate:users"] {
        assert!(output.stdout.contains(part), "{output:?}");
    }
}

fn to_drill(incident: &str) -> String {
    incident.replacen("\nincident:", "\ndrill:", 1)
}

/// Uses a separate simulator, because `--sim` needs no grants.
fn start(kperf: &Kperf, file: &str, grants: &[&str]) -> (SimServer, ChildProcess) {
    kperf.write("test.yaml", file);
    let server = kperf.start_sim(&["--faults", "capacity=200"]);
    let run = [
        "run",
        "test.yaml",
        "--kubeconfig",
        server.kubeconfig(),
        "--set=clients=400",
        "--output=json=r.json",
        "--output=junit=r.xml",
    ];
    let program = kperf.start(&[&run, grants].concat());
    (server, program)
}

fn values<'a>(list: &'a Value, key: &str) -> BTreeSet<&'a str> {
    let items = list.as_array().unwrap().iter();
    items.map(|item| item[key].as_str().unwrap()).collect()
}

/// One test, so that the fork is compiled only once.
#[test]
fn installed_fork_does_everything_that_the_builtin_does() {
    let (builtin, fork) = (kperf!(), kperf!());
    install_fork(&fork);
    validate_and_preview_examples(&fork);
    let (_server, mut without_grants) = start(&fork, &to_drill(INCIDENT), &[]);
    let denied = without_grants.wait().assert_exit_code(5);
    assert!(denied.text().contains("[denied]"), "{denied:?}");

    let runs = [
        (&builtin, start(&builtin, INCIDENT, &[])),
        (&fork, start(&fork, &to_drill(INCIDENT), &GRANTS)),
    ];
    let [expected, report] = runs.map(|(kperf, (server, mut program))| {
        let output = program.wait().assert_exit_code(3);
        let impact = "reads: degraded during the incident";
        assert!(output.text().contains(impact), "{output:?}");
        let report = kperf.json("r.json");
        assert!(metric(&report, "incident_slowdown", &[]) > Some(2.0));
        assert!(!metrics(&report, "added_latency").is_empty(), "{output:?}");
        let junit = fs::read_to_string(kperf.path("r.xml")).unwrap();
        assert!(
            junit.contains("[threshold] reads: response p50 &lt; 5ms"),
            "{junit}"
        );
        kperf.assert_no_leftovers(server.kubeconfig(), report["run_id"].as_str());
        report
    });
    for (list, key) in [("phases", "name"), ("thresholds", "expression")] {
        assert_eq!(values(&report[list], key), values(&expected[list], key));
    }
}

fn validate_and_preview_examples(kperf: &Kperf) {
    let mut files = Vec::new();
    for entry in fs::read_dir(repo_root().join("examples/incidents")).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        kperf.write(&name, &to_drill(&fs::read_to_string(entry.path()).unwrap()));
        files.push(name);
    }
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    let output = kperf.run(&[&["validate"], &files[..]].concat());
    output.assert_exit_code(0);
    let output = kperf
        .run(&[&["run", "--dry-run"], &files[..], &GRANTS].concat())
        .assert_exit_code(0);
    for part in [
        "create 2000 × Pod",
        "runs ./restart-api-server",
        "a webhook for configmaps with a delay of 50 ms",
    ] {
        assert!(output.text().contains(part), "{part}: {output:?}");
    }
    kperf
        .run(&["run", "--dry-run", "slow-webhook.yaml", "--set=dealy=1s"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["unknown variable `dealy`"]);
}
