//! The error for a misplaced argument shows the command that was meant, and that command works.

use kperf_tests::{Kperf, ProcessOutput, kperf};
use serde_json::Value;

const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec: {containers: [{name: c, image: pause}]}\n";
const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\n";

fn run(kperf: &Kperf, line: &str) -> ProcessOutput {
    let words = shlex::split(line.trim_start_matches("kperf-host ")).unwrap();
    kperf.run(&Vec::from_iter(words.iter().map(String::as_str)))
}

/// Returns the texts in backticks in the error of a command line.
#[track_caller]
fn suggestions(kperf: &Kperf, line: &str) -> Vec<String> {
    let output = run(kperf, line).assert_exit_code(2);
    let quoted = output.stderr.split('`').skip(1).step_by(2);
    quoted.map(str::to_owned).collect()
}

/// Sends two requests, which must succeed. Returns the report.
#[track_caller]
fn run_load(kperf: &Kperf, command: &str) -> Value {
    let line = format!("{command} --sim --total 2 -o r.json");
    let _ = run(kperf, &line).assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 2, "{command}");
    report
}

#[test]
fn api_path_suggests_the_request_generator() {
    let kperf = kperf!();
    for path in ["/api/v1/pods", "apis/apps/v1/deployments?limit=5"] {
        let commands = suggestions(&kperf, &format!("run {path} --sim"));
        let report = run_load(&kperf, &commands[0]);
        let series = report["series"][0]["name"].as_str().unwrap();
        assert!(series.contains(path), "{series}");
    }
    let commands = suggestions(&kperf, "search /api/v1/pods --sim");
    let _ = run(&kperf, &format!("{} --sim --dry-run", commands[0])).assert_exit_code(0);

    kperf.write("api/load.yaml", "version: 1\n");
    for file in ["/apiary/load.yaml", "api/laod.yaml"] {
        let output = run(&kperf, &format!("run {file} --sim")).assert_exit_code(2);
        output.assert_stderr_contains(&["cannot be read"]);
    }
}

#[test]
fn manifest_suggests_a_search_and_a_load() {
    let kperf = kperf!();
    for (file, manifest, search) in [
        ("pod.yaml", POD, "kperf-host search pod.yaml"),
        (
            "my objects/map.yaml",
            CONFIG_MAP,
            "kperf-host search --grow 'my objects/map.yaml'",
        ),
    ] {
        kperf.write(file, manifest);
        let commands = suggestions(&kperf, &format!("run '{file}' --sim"));
        assert_eq!(commands[0], search);
        let _ = run(&kperf, &format!("{search} --sim --dry-run")).assert_exit_code(0);
        run_load(&kperf, &commands[1]);
    }
    let commands = suggestions(&kperf, "search 'my objects/map.yaml' --sim");
    assert_eq!(commands, ["kperf-host search --grow 'my objects/map.yaml'"]);
}

#[test]
fn name_of_a_control_plane_component_suggests_its_flag() {
    let kperf = kperf!();
    let load = "run --plugin request";
    for name in ["apiserver", "kube-apiserver"] {
        let flags = suggestions(&kperf, &format!("{load} --sim --observe {name}"));
        assert_eq!(flags, ["--server-metrics intervals"]);
    }
    run_load(&kperf, &format!("{load} --server-metrics intervals"));
    let flags = suggestions(&kperf, &format!("{load} --sim --observe etcd"));
    assert_eq!(flags, ["--observe control-plane"]);
    let _ = run(&kperf, &format!("{load} --sim --dry-run {}", flags[0])).assert_exit_code(0);

    kperf.write("etcd", "[control-plane]\n");
    let _ = run(&kperf, &format!("{load} --sim --dry-run --observe etcd")).assert_exit_code(0);
}
