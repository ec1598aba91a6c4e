//! Golden-file tests for output in other tools' formats, so that existing consumers can still read it.
//!
//! Values differ between runs, so the output is normalised before the comparison: numbers become 0, durations in any
//! unit become `0s`, and an array keeps one element of each shape. Set `KPERF_BLESS=1` to regenerate the golden files.

use std::fs;

use kperf_formats::go_duration;
use kperf_tests::{Kperf, kperf, repository};
use serde_json::{Map, Value};

use crate::server_side::prometheus::prometheus;

fn without_digits(text: &str) -> String {
    let mut plain = String::new();
    for c in text.chars() {
        match c {
            '0'..='9' if plain.ends_with('0') => {}
            '0'..='9' => plain.push('0'),
            c => plain.push(c),
        }
    }
    // A number does not always have a fractional part.
    plain.replace("0.0", "0")
}

fn outline(value: &Value) -> Value {
    match value {
        Value::Number(_) => Value::from(0),
        Value::String(text) if text.ends_with('s') && go_duration::parse(text).is_ok() => {
            Value::from("0s")
        }
        Value::String(text) => Value::from(without_digits(text)),
        Value::Array(items) => {
            let mut shapes: Vec<Value> = Vec::new();
            for shape in items.iter().map(outline) {
                if !shapes.contains(&shape) {
                    shapes.push(shape);
                }
            }
            // Some arrays are sorted by latency, so their order varies between runs.
            shapes.sort_by_cached_key(Value::to_string);
            Value::from(shapes)
        }
        Value::Object(fields) => {
            let fields = fields.iter();
            let outlined = fields.map(|(key, value)| (without_digits(key), outline(value)));
            Value::Object(outlined.collect::<Map<_, _>>())
        }
        other => other.clone(),
    }
}

#[track_caller]
fn assert_as_before(name: &str, written: &str) {
    let path = repository().join("tests/data/golden").join(name);
    if std::env::var_os("KPERF_BLESS").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, written).unwrap();
    }
    let before = fs::read_to_string(&path).unwrap();
    assert_eq!(written, before, "{name} differs from its golden file");
}

#[track_caller]
fn assert_json(name: &str, written: &Value) {
    let text = serde_json::to_string_pretty(&outline(written)).unwrap();
    assert_as_before(name, &(text + "\n"));
}

#[test]
fn results_of_kperf() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        "version: 1\nspecs:\n- total: 40\n  conns: 2\n  client: 4\n  requests:\n  - shares: 1\n    staleList: {version: v1, resource: pods}\n",
    );
    let words = ["runner", "run", "--config", "p.yaml", "--sim"];
    let _ = kperf
        .run(&[&words[..], &["--result", "run.json"]].concat())
        .expect(0);
    assert_json("kperf-runner-run.json", &kperf.json("run.json"));
    // Send many requests, so that a request type with a share of 1 in 12 is included.
    let words = ["bench", "node10_job1_pod100", "--sim", "--total", "400"];
    let ran = kperf
        .run(&[&words[..], &["--rate", "1000"]].concat())
        .expect(0);
    let written = serde_json::from_str(&ran.stdout).unwrap();
    assert_json("kperf-bench.json", &written);
}

#[test]
fn files_of_clusterloader2() {
    let kperf = kperf!();
    let config = repository().join("examples/workloads/clusterloader2/config.yaml");
    let words = ["run", config.to_str().unwrap(), "--sim"];
    assert_files(&kperf, &words, "clusterloader2");
}

/// Covers the ClusterLoader2 measurements other than the pod measurement.
#[test]
fn files_of_clusterloader2s_measurements() {
    let kperf = kperf!();
    let config = repository().join("tests/data/measurements/config.yaml");
    let prometheus = prometheus();
    let words = ["run", config.to_str().unwrap(), "--sim", "nodes=3"];
    let words = [&words[..], &["--prometheus", &prometheus]].concat();
    assert_files(&kperf, &words, "measurements");
}

/// Runs a ClusterLoader2 test and compares its output files with the golden files.
#[track_caller]
fn assert_files(kperf: &Kperf, words: &[&str], golden: &str) {
    let outputs = ["--output", "perf_data=reports/", "--output", "junit=j.xml"];
    let _ = kperf.run(&[words, &outputs].concat()).expect(0);
    let mut files: Vec<_> = fs::read_dir(kperf.path("reports"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    files.sort();
    let names: Vec<String> = files.iter().map(|name| without_digits(name)).collect();
    assert_as_before(&format!("{golden}/files"), &(names.join("\n") + "\n"));
    // Skip `MetricsForE2E`: its content depends on the metrics that the server exposes.
    for file in files
        .iter()
        .filter(|file| !file.starts_with("MetricsForE2E"))
    {
        let measurement = file.split('_').next().unwrap().to_owned();
        let written = kperf.json(&format!("reports/{file}"));
        assert_json(&format!("{golden}/{measurement}.json"), &written);
    }
    let junit = fs::read_to_string(kperf.path("j.xml")).unwrap();
    assert_as_before(&format!("{golden}/junit.xml"), &without_digits(&junit));
}
