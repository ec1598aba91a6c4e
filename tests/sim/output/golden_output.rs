//! Golden-file tests for output in other tools' formats, so that existing consumers can still read it.
//!
//! Values differ between runs, so the output is normalised before the comparison: numbers become 0, durations in any
//! unit become `0s`, and an array keeps one element of each shape. Set `KPERF_BLESS=1` to regenerate the golden files.

use std::fs;

use kperf_formats::go_duration;
use kperf_tests::{Kperf, kperf, repo_root};
use serde_json::{Map, Value};

use crate::monitoring::server_metrics::prometheus::start_prometheus;

fn normalise_digits(text: &str) -> String {
    let mut normalised = String::new();
    for c in text.chars() {
        match c {
            '0'..='9' if normalised.ends_with('0') => {}
            '0'..='9' => normalised.push('0'),
            c => normalised.push(c),
        }
    }
    // A number does not always have a fractional part.
    normalised.replace("0.0", "0")
}

fn normalise(value: &Value) -> Value {
    match value {
        Value::Number(_) => Value::from(0),
        Value::String(text) if text.ends_with('s') && go_duration::parse(text).is_ok() => {
            Value::from("0s")
        }
        Value::String(text) => Value::from(normalise_digits(text)),
        Value::Array(items) => {
            let mut shapes: Vec<Value> = Vec::new();
            for shape in items.iter().map(normalise) {
                if !shapes.contains(&shape) {
                    shapes.push(shape);
                }
            }
            // Some arrays are sorted by latency, so their order varies between runs.
            shapes.sort_by_cached_key(Value::to_string);
            Value::from(shapes)
        }
        Value::Object(fields) => {
            let normalised = fields
                .iter()
                .map(|(key, value)| (normalise_digits(key), normalise(value)));
            Value::Object(normalised.collect::<Map<_, _>>())
        }
        other => other.clone(),
    }
}

#[track_caller]
pub(crate) fn assert_golden(name: &str, actual: &str) {
    let path = repo_root().join("tests/data/golden").join(name);
    if std::env::var_os("KPERF_BLESS").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, actual).unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap();
    assert_eq!(actual, expected, "{name} differs from its golden file");
}

#[track_caller]
fn assert_golden_json(name: &str, actual: &Value) {
    let text = serde_json::to_string_pretty(&normalise(actual)).unwrap();
    assert_golden(name, &(text + "\n"));
}

#[test]
fn kperf_results_match_golden_files() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        "version: 1\nspecs:\n- total: 40\n  conns: 2\n  client: 4\n  requests:\n  - shares: 1\n    staleList: {version: v1, resource: pods}\n",
    );
    let args = ["runner", "run", "--config", "p.yaml", "--sim"];
    let _ = kperf
        .run(&[&args[..], &["--result", "run.json"]].concat())
        .assert_exit_code(0);
    assert_golden_json("kperf-runner-run.json", &kperf.json("run.json"));
    // Send many requests, so that a request type with a share of 1 in 12 is included.
    let args = ["bench", "node10_job1_pod100", "--sim", "--total", "400"];
    let output = kperf
        .run(&[&args[..], &["--rate", "1000"]].concat())
        .assert_exit_code(0);
    let result = serde_json::from_str(&output.stdout).unwrap();
    assert_golden_json("kperf-bench.json", &result);
}

#[test]
fn clusterloader2_example_output_matches_golden_files() {
    let kperf = kperf!();
    let config = repo_root().join("examples/workloads/clusterloader2/config.yaml");
    let args = ["run", config.to_str().unwrap(), "--sim"];
    assert_golden_files(&kperf, &args, "clusterloader2");
}

/// Covers the ClusterLoader2 measurements other than the pod measurement.
#[test]
fn clusterloader2_measurements_match_golden_files() {
    let kperf = kperf!();
    let config = repo_root().join("tests/data/measurements/config.yaml");
    let prometheus = start_prometheus();
    let args = ["run", config.to_str().unwrap(), "--sim", "nodes=3"];
    let args = [&args[..], &["--prometheus", &prometheus]].concat();
    assert_golden_files(&kperf, &args, "measurements");
}

/// Runs a ClusterLoader2 test and compares its output files with the golden files.
#[track_caller]
fn assert_golden_files(kperf: &Kperf, args: &[&str], golden_directory: &str) {
    let outputs = ["--output", "perf_data=reports/", "--output", "junit=j.xml"];
    let _ = kperf.run(&[args, &outputs].concat()).assert_exit_code(0);
    let mut files: Vec<_> = fs::read_dir(kperf.path("reports"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    files.sort();
    let names: Vec<String> = files.iter().map(|name| normalise_digits(name)).collect();
    assert_golden(
        &format!("{golden_directory}/files"),
        &(names.join("\n") + "\n"),
    );
    // Skip `MetricsForE2E`: its content depends on the metrics that the server exposes.
    for file in files
        .iter()
        .filter(|file| !file.starts_with("MetricsForE2E"))
    {
        let measurement = file.split('_').next().unwrap().to_owned();
        let actual = kperf.json(&format!("reports/{file}"));
        assert_golden_json(&format!("{golden_directory}/{measurement}.json"), &actual);
    }
    let junit = fs::read_to_string(kperf.path("j.xml")).unwrap();
    // The warnings depend on the machine.
    let lines = junit.split_inclusive('\n');
    let junit = String::from_iter(lines.filter(|line| !line.contains("<system-out>")));
    assert_golden(
        &format!("{golden_directory}/junit.xml"),
        &normalise_digits(&junit),
    );
}
