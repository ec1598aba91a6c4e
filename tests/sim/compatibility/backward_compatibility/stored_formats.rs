//! Lock files, and the earliest forms of network results and histograms.

use std::fs;

use kperf_tests::kperf;
use serde_json::{Value, json};

use super::{read_json, read_text, release_paths, sorted_entries};

/// Units used to be symbols. A time unit implies that lower values are better.
#[test]
fn network_results_accept_legacy_unit_symbols() {
    let kperf = kperf!();
    let mut results = read_text(&release_paths("net/results.json")[0]);
    for (name, symbol) in [
        ("seconds", "s"),
        ("bits-per-second", "bit/s"),
        ("per-second", "1/s"),
        ("bytes", "byte"),
    ] {
        let unit = |unit: &str| format!(r#""unit": "{unit}""#);
        assert!(results.contains(&unit(name)), "{name}");
        results = results.replace(&unit(name), &unit(symbol));
    }
    kperf.write("old.json", &results);
    let tolerance = "loopback6 latency_mean_seconds within 50% of loopback";
    let output = kperf.run(&["net", "report", "old.json", "--tolerance", tolerance]);
    let stdout = output.assert_exit_code(3).stdout;
    assert!(stdout.contains("Gbit/s"), "{stdout}");
}

/// An empty histogram used to have no fields except `count`.
#[test]
fn compares_reports_with_legacy_empty_histograms() {
    let kperf = kperf!();
    let directory = &release_paths("reports")[0];
    for (name, id) in [("before", "r1"), ("after", "r2")] {
        let mut report = read_json(&directory.join("benchmark.json"));
        report["run_id"] = id.into();
        assert!(strip_empty_histograms(&mut report) > 0);
        kperf.write(&format!("{name}.json"), &report.to_string());
    }
    let output = kperf.run(&["compare", "before.json", "after.json"]);
    let stdout = output.assert_exit_code(3).stdout;
    assert!(stdout.contains("+0.0%"), "{stdout}");
}

/// Removes all fields except `count` from empty histograms. Returns the number of empty histograms.
fn strip_empty_histograms(value: &mut Value) -> usize {
    if value["count"] == 0 && value.get("min_ns").is_some() {
        *value = json!({ "count": 0 });
        return 1;
    }
    match value {
        Value::Array(values) => values.iter_mut().map(strip_empty_histograms).sum(),
        Value::Object(fields) => fields.values_mut().map(strip_empty_histograms).sum(),
        _ => 0,
    }
}

#[test]
fn released_lock_file_still_pins_plugins() {
    for lock in release_paths("lock") {
        let kperf = kperf!();
        let mut files = sorted_entries(&lock);
        files.push(lock.with_file_name("components").join("generator-c.wasm"));
        for file in files {
            fs::copy(&file, kperf.dir().join(file.file_name().unwrap())).unwrap();
        }
        // The generator reads random pods of ten namespaces.
        let run = ["run", "--profile", "profile.yaml", "--sim=namespaces=10"];
        let _ = kperf.run(&run).assert_exit_code(0);
        // Replace the plugin with a different component of the same name.
        let other = lock.with_file_name("components/reactive-generator-c.wasm");
        fs::copy(other, kperf.path("generator-c.wasm")).unwrap();
        kperf
            .run(&run)
            .assert_exit_code(5)
            .assert_stderr_contains(&["kperf-plugins.lock"]);
    }
}
