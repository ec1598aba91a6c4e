//! Inputs ten times larger than typical ones, each of which is read in about a second. `docs/reference/input-limits.md` lists the
//! limits.

use std::fmt::Write as _;

use kperf_tests::{kperf, repo_root};
use serde_json::{Value, json};

/// Repeats `part` `count` times, replacing `{}` with the index.
fn repeat_numbered(count: usize, part: &str) -> String {
    (0..count)
        .map(|number| part.replace("{}", &number.to_string()))
        .collect()
}

#[test]
fn validates_large_profiles_and_workloads() {
    let kperf = kperf!();
    let entries = repeat_numbered(
        1000,
        "\n      - {shares: 1, quorumGet: {version: v1, resource: configmaps, namespace: a, name: c-{}}}",
    );
    let profile = format!(
        "version: 1\nspecs:\n  - total: 10\n    conns: 1\n    client: 1\n    requests:{entries}\n"
    );
    kperf.write("profile.yaml", &profile);
    let group = profile.replace('\n', "\n  ");
    kperf.write(
        "group.yaml",
        &format!("count: 2\nloadProfile:\n  {group}\n"),
    );
    for (name, object_name) in [
        ("job.yaml", "c-{{.JobName}}-{{.Replica}}"),
        ("step.yaml", "{{.Name}}"),
        ("replica.yaml", "c-{{.replica}}"),
    ] {
        let object =
            format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: '{object_name}'}}\n");
        kperf.write(name, &object);
    }
    let jobs = repeat_numbered(
        200,
        "- name: job-{}\n  objects: [{objectTemplate: job.yaml, replicas: 5}]\n",
    );
    kperf.write("kube-burner.yml", &format!("jobs:\n{jobs}"));
    let steps = repeat_numbered(
        600,
        "- name: step {}
  phases:
  - namespaceRange: {min: 1, max: 1}
    replicasPerNamespace: 5
    tuningSet: steady
    objectBundle: [{basename: config-{}, objectTemplatePath: step.yaml}]\n",
    );
    let test = format!(
        "name: test\nnamespace: {{number: 1}}\ntuningSets: [{{name: steady, qpsLoad: {{qps: 100}}}}]\nsteps:\n{steps}"
    );
    kperf.write("clusterloader2.yaml", &test);
    let workloads = repeat_numbered(
        100,
        "- name: workload-{}
  objects: [{templateFile: replica.yaml, replicas: 5, inputVars: {namespace: space-{}}}]\n",
    );
    kperf.write("perfscale.yaml", &format!("workloads:\n{workloads}"));
    let queries = repeat_numbered(500, "- {name: query-{}, expr: 'up{job=\"{}\"}'}\n");
    kperf.write("queries.yaml", &format!("queries:\n{queries}"));
    kperf
        .run(&[
            "validate",
            "profile.yaml",
            "group.yaml",
            "kube-burner.yml",
            "clusterloader2.yaml",
            "perfscale.yaml",
            "queries.yaml",
        ])
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "profile.yaml: valid, 1 spec, 1000 request entries",
            "group.yaml: valid",
            "kube-burner.yml: valid",
            "clusterloader2.yaml: valid",
            "perfscale.yaml: valid",
            "queries.yaml: valid",
        ]);
}

#[test]
fn replay_starts_before_large_log_is_fully_read() {
    let kperf = kperf!();
    let mut log = String::new();
    for number in 0..1_000_000 {
        let _ = writeln!(log, "{}.{:03} GET /readyz", number / 1000, number % 1000);
    }
    kperf.write("trace.txt", &log);
    let run = [
        "run",
        "trace.txt",
        "--sim",
        "--duration=1s",
        "--output=json=r.json",
    ];
    kperf
        .run(&run)
        .assert_exit_code(0)
        .assert_stderr_contains(&["the rest is read during the replay"]);
    let counters = &kperf.json("r.json")["phases"][0]["counters"];
    let [sent, dropped] = ["sent", "dropped"].map(|name| counters[name].as_u64().unwrap());
    // The log has 1000 requests per second, and the first is sent 0.1 s after the start. A pause at the end drops some.
    assert!(
        sent > 0 && (800..1000).contains(&(sent + dropped)),
        "{counters}"
    );
}

#[test]
fn processes_hundreds_of_reports_and_large_network_results() {
    let kperf = kperf!();
    kperf
        .run(&[
            "run",
            "--plugin=stale_get",
            "--set=name=node-1",
            "--sim",
            // From 100 requests on, the send lag of a busy machine would make the comparison inconclusive.
            "--total=90",
            "--output=json=one.json",
        ])
        .assert_exit_code(0);
    let mut report = kperf.json("one.json");
    for run in 0..300 {
        report["run_id"] = format!("run-{run}").into();
        let side = if run % 2 == 0 { "before" } else { "after" };
        kperf.write(&format!("{side}/{run}.json"), &report.to_string());
    }
    let merged = kperf.run(&["merge", "before", "after"]).assert_exit_code(0);
    assert!(merged.text().contains("300 runners"), "{}", merged.stdout);
    let compared = kperf
        .run(&["compare", "before", "--", "after"])
        .assert_exit_code(0);
    assert!(compared.text().contains("150 runs before, 150 after"));

    let output = repo_root().join("tests/tool-samples/network/iperf3/tcp_json_bytes_50M.stdout");
    let text = std::fs::read_to_string(output).unwrap();
    let mut output: Value = serde_json::from_str(&text).unwrap();
    let intervals = output["intervals"].as_array_mut().unwrap();
    *intervals = vec![intervals[0].clone(); 6000];
    kperf.write("iperf3.json", &output.to_string());
    let parsed = kperf.run(&["net", "parse", "--benchmark=iperf3-tcp", "iperf3.json"]);
    assert!(
        parsed
            .assert_exit_code(0)
            .stdout
            .contains("bandwidth_bits_per_second")
    );

    let task = |number: usize| {
        let endpoint = |name: &str| json!({"worker": name, "ip": "127.0.0.1", "vm": {"hostname": name, "availability_zone": ""}, "idle": true});
        json!({
            "output": "", "exit_code": 0, "path": "pod", "sample": 1,
            "readings": [{"name": "bandwidth_bits_per_second", "value": 1e9, "unit": "bits-per-second", "labels": {}}],
            "task": {
                "command": "iperf3", "args": [], "task_options": {"timeout_seconds": 10}, "status": 4,
                "client": endpoint(&format!("worker-{}", number / 100)), "server": endpoint(&format!("worker-{}", number % 100)),
            },
        })
    };
    let results: Vec<Value> = (0..2000).map(task).collect();
    let file = json!({"results": results, "end": "complete", "benchmark": "iperf3_tcp", "main_metric": "bandwidth_bits_per_second"});
    kperf.write("results.json", &file.to_string());
    let summary = kperf.run(&["net", "report", "results.json", "-v"]);
    assert!(
        summary
            .assert_exit_code(0)
            .stdout
            .contains("worker-19 → worker-99")
    );
}

#[test]
fn loads_kubeconfig_with_1000_contexts() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let mut config = std::fs::read_to_string(&sim.kubeconfig).unwrap();
    let contexts = repeat_numbered(
        1000,
        "- {name: context-{}, context: {cluster: kperf-sim, user: kperf-sim}}\n",
    );
    config = config.replace("contexts:\n", &format!("contexts:\n{contexts}"));
    kperf.write("large.kubeconfig", &config);
    kperf
        .run(&[
            "run",
            "--plugin=quorum_list",
            "--total=1",
            "--kubeconfig=large.kubeconfig",
            "--context=context-999",
        ])
        .assert_exit_code(0);
}
