//! The implicit limit on failed requests, iterations and writes. `workload/load/watches.rs` has the missed watch events.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    thread,
};

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{Kperf, kperf};
use serde_json::Value;

const MIX: &str = "
version: 1
setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map}, data: {owner: a}}}]
specs:
  - name: mix
    total: 40
    requests:
      - request: {name: get, verb: get, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map}}}
      - request: {name: patch, verb: patch, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map}, data: {r: $unique}}}
";
const WORKFLOW: &str = "
version: 1
setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map}, data: {owner: a}}}]
specs:
  - total: 20
    requests:
      - name: read
        steps:
          - name: get
            verb: get
            manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map}}
            capture: {owner: /data/owner}
            check: {owner: {equals: a}}
";
const SIM: &str = "--sim=nodes=1,pods=0,configmaps=0";
const DENIED: &str = "--sim-faults=respond=403:patch:configmaps";
const PATCH_LIMIT: &str = r#"errors{name="patch"} ratio <= 1%"#;

/// Returns the expressions of the implicit thresholds, and checks that the exit code is 3 if there are any.
#[track_caller]
fn implicit(kperf: &Kperf, command: &[&str]) -> Vec<String> {
    let output = kperf.run(&[command, &["--output=json=r.json"]].concat());
    let report = kperf.json("r.json");
    let thresholds = report["thresholds"].as_array().unwrap().iter();
    let expressions: Vec<String> = thresholds
        .filter(|threshold| threshold["implicit"] == true)
        .map(|threshold| threshold["expression"].as_str().unwrap().to_owned())
        .collect();
    output.assert_exit_code(if expressions.is_empty() { 0 } else { 3 });
    expressions
}

#[test]
fn errors_are_only_a_column_of_variants_without_criteria() {
    for (flags, exit_code) in [
        (&["--vary=client=1,2"][..], 0),
        (
            &[
                "--vary=client=1,2",
                r#"--threshold=response{name="get"} p50 < 1h"#,
            ],
            3,
        ),
        (&["--repeat=1"], 3),
    ] {
        let kperf = kperf!();
        kperf.write("p.yaml", MIX);
        let command = ["run", "p.yaml", SIM, DENIED, "--server-metrics=off"];
        kperf
            .run(&[&command[..], flags].concat())
            .assert_exit_code(exit_code);
    }
}

#[test]
fn large_load_does_not_hide_the_failures_of_a_small_load() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        "
version: 1
variables: {node: node-0}
specs:
  - {name: large, total: 400, requests: [{request: {name: get, path: /version}}]}
  - {name: small, total: 3, requests: [{request: {name: get, path: /api/v1/nodes/$node}}]}
",
    );
    assert!(implicit(&kperf, &["run", "p.yaml", SIM]).is_empty());
    assert_eq!(
        implicit(&kperf, &["run", "p.yaml", SIM, "--set=node=absent"]),
        [r#"errors{name="get"} ratio <= 1% in "small""#]
    );
}

#[test]
fn threshold_replaces_the_limit_only_for_the_failures_that_it_counts() {
    let kperf = kperf!();
    kperf.write("p.yaml", MIX);
    for (threshold, is_replaced) in [
        (r#"response{name="get"} p99 < 1h"#, false),
        (r#"errors{name="get"} ratio < 99%"#, false),
        ("status_409 < 100", false),
        ("errors count >= 0", false),
        ("status_403 > 0", false),
        ("status_403 < 100", true),
        ("errors ratio < 99%", true),
        (r#"errors count < 100 in "mix""#, true),
    ] {
        let command = ["run", "p.yaml", SIM, DENIED, "--threshold", threshold];
        let expected = Vec::from_iter((!is_replaced).then_some(PATCH_LIMIT));
        assert_eq!(implicit(&kperf, &command), expected, "{threshold}");
    }
}

#[test]
fn single_failure_and_expected_statuses_are_tolerated() {
    let kperf = kperf!();
    kperf.write("p.yaml", MIX);
    let run = |flag: &str| implicit(&kperf, &["run", "p.yaml", SIM, flag]);
    assert!(run(&format!("{DENIED}:1")).is_empty());
    assert_eq!(kperf.json("r.json")["thresholds"], Value::Array(Vec::new()));
    assert_eq!(run(&format!("{DENIED}:2")), [PATCH_LIMIT]);
    kperf.write(
        "p.yaml",
        &MIX.replace("verb: patch", "verb: patch, expect: 403"),
    );
    assert!(run(DENIED).is_empty());
}

#[test]
fn single_failures_of_several_names_add_up() {
    let kperf = kperf!();
    let get = |node: &str| format!("name: {node}, path: /api/v1/nodes/{node}");
    let request = |node: &str| format!("{{request: {{{}}}}}", get(node));
    let workflow = |node: &str| {
        let check = "capture: {kind: /kind}, check: {kind: {equals: Pod}}";
        format!("{{name: {node}, steps: [{{{}, {check}}}]}}", get(node))
    };
    let run = |entries: [String; 2]| {
        let [first, second] = entries;
        let spec = format!("{{total: 2, conns: 1, client: 1, requests: [{first}, {second}]}}");
        kperf.write("p.yaml", &format!("{{version: 1, specs: [{spec}]}}"));
        // With this seed, each entry is sent once.
        implicit(
            &kperf,
            &["run", "p.yaml", "--sim=nodes=2,pods=0", "--seed=1"],
        )
    };
    assert!(run(["node-0", "absent"].map(request)).is_empty());
    assert_eq!(run(["a", "b"].map(request)), ["errors ratio <= 1%"]);
    assert_eq!(
        run(["node-0", "node-1"].map(workflow)),
        ["workflow_error_ratio <= 1%"]
    );
}

#[test]
fn every_output_names_the_failures_and_the_remedy() {
    let kperf = kperf!();
    kperf.write("p.yaml", MIX);
    let files = ["r.json", "r.xml", "r.md", "r.html"];
    let mut command = vec!["run", "p.yaml", SIM, DENIED];
    command.extend(files.iter().flat_map(|file| ["--output", file]));
    let summary = kperf.run(&command).assert_exit_code(3).stdout;
    let outputs = files.map(|file| fs::read_to_string(kperf.path(file)).unwrap());
    for text in outputs.iter().chain([&summary]) {
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        for part in ["requests failed with HTTP 403", "list an intended status"] {
            assert!(words.contains(part), "no `{part}` in:\n{text}");
        }
    }
    assert_eq!(implicit(&kperf, &["merge", "r.json"]), [PATCH_LIMIT]);
    let allowed = ["merge", "r.json", "--threshold=errors ratio < 99%"];
    assert!(implicit(&kperf, &allowed).is_empty());
}

#[test]
fn result_line_names_the_cause_and_counts_only_explicit_thresholds() {
    let kperf = kperf!();
    kperf.write("p.yaml", MIX);
    let passing = r#"--threshold=response{name="get"} p99 < 1h"#;
    let failing = r#"--threshold=response{name="get"} p99 < 1ns"#;
    for (flags, expected) in [
        (&[passing][..], "PASS (1 of 1 threshold passed)"),
        (&[DENIED], "FAIL (too many requests failed, exit code 3)"),
        (
            &[DENIED, passing],
            "FAIL (too many requests failed, exit code 3)",
        ),
        (
            &[DENIED, passing, failing],
            "FAIL (1 of 2 thresholds failed; too many requests failed, exit code 3)",
        ),
    ] {
        let output = kperf.run(&[&["run", "p.yaml", SIM], flags].concat());
        let expected = format!("RESULT: {expected}\n");
        assert!(output.stdout.ends_with(&expected), "{output:?}");
    }
}

#[test]
fn error_threshold_counts_failed_steps_but_not_failed_checks() {
    let kperf = kperf!();
    kperf.write("p.yaml", WORKFLOW);
    let errors = "--threshold=errors ratio < 99%";
    let run = |flags: &[&str]| implicit(&kperf, &[&["run", "p.yaml", SIM], flags].concat());
    let workflow_limit = r#"workflow_error_ratio{name="read"} <= 1%"#;
    let faults = "--sim-faults=respond=500:get:configmaps:5";
    let step_limit = r#"errors{name="read/get"} ratio <= 1%"#;
    assert_eq!(run(&[faults]), [step_limit, workflow_limit]);
    assert!(run(&[faults, errors]).is_empty());
    assert!(run(&[faults, "--threshold=workflow_error_ratio < 99%"]).is_empty());
    kperf.write("p.yaml", &WORKFLOW.replace("equals: a", "equals: b"));
    assert_eq!(run(&[errors]), [workflow_limit]);
}

#[test]
fn kperf_commands_and_experiments_without_a_tolerance_are_exempt() {
    let kperf = kperf!();
    kperf.write("p.yaml", MIX);
    let runner = ["runner", "run", "--config=p.yaml", SIM, DENIED];
    kperf.run(&runner).assert_exit_code(0);
    let experiment = [
        "run",
        "p.yaml",
        SIM,
        DENIED,
        "--vary=client=1,2",
        "--repeat=2",
    ];
    kperf.run(&experiment).assert_exit_code(0);
    let gate = ["--tolerance=1000%", "--fail-on-inconclusive=false"];
    let output = kperf.run(&[&experiment[..], &gate].concat());
    let text = output.assert_exit_code(3).text();
    assert!(text.contains("`patch`"), "{text}");
}

/// Forwards one request, and warns about an unknown field if the request writes a ConfigMap.
fn forward(mut client: TcpStream, address: &str) -> io::Result<u64> {
    let mut request = BufReader::new(client.try_clone()?);
    let mut line = String::new();
    request.read_line(&mut line)?;
    let mut server = TcpStream::connect(address)?;
    write!(server, "{line}Connection: close\r\n")?;
    let mut response = BufReader::new(server.try_clone()?);
    thread::spawn(move || io::copy(&mut request, &mut server));
    let mut head = String::new();
    response.read_line(&mut head)?;
    if line.starts_with('P') && line.contains("/configmaps") {
        head.push_str("Warning: 299 - \"unknown field \\\"date\\\"\"\r\n");
    }
    client.write_all(head.as_bytes())?;
    io::copy(&mut response, &mut client)
}

#[test]
fn writes_whose_fields_the_server_drops_fail_loads_and_flows() {
    let kperf = kperf!();
    let sim = Sim::start(SimConfig {
        tls: false,
        open: true,
        seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
        ..SimConfig::default()
    })
    .unwrap();
    let address = sim.address().to_string();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("--server=http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let address = address.clone();
            thread::spawn(move || forward(client, &address));
        }
    });
    kperf.write("p.yaml", MIX);
    kperf.write(
        "flow.yaml",
        "{operator: test, count: 3, ready: {field: /metadata/uid},
          manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}",
    );
    for file in ["p.yaml", "flow.yaml"] {
        let command = ["run", file, &server, "--server-metrics=off"];
        let failed = implicit(&kperf, &command);
        assert_eq!(failed.len(), 1, "{file}: {failed:?}");
        assert!(failed[0].starts_with("unknown_field_writes"), "{failed:?}");
        let text = kperf.run(&["report", "r.json"]).text();
        assert!(
            text.contains("FAIL (the server dropped unknown fields"),
            "{text}"
        );
        let allowed = [&command[..], &["--threshold=unknown_field_writes < 100"]].concat();
        assert!(implicit(&kperf, &allowed).is_empty());
        // An experiment without a tolerance exempts only failed requests and iterations.
        for (command, code) in [(&command[..], 3), (&allowed[..], 0)] {
            let flags = ["--repeat=2", "--threshold=errors ratio < 50%"];
            kperf
                .run(&[command, &flags].concat())
                .assert_exit_code(code);
        }
    }
}
