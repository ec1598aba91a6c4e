//! Files, flags and plugins from before the first release are supported where that is cheap, and otherwise rejected
//! with a clear error.

use std::fs;

use kperf_tests::kperf;
use serde_json::{Value, json};

use super::{read_json, read_text, release_paths};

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
fn accepts_legacy_flags_and_config_keys() {
    let kperf = kperf!();
    // A shell passes an empty argument for `--sim "$OBJECTS"` if the variable is empty.
    let args = ["run", "--plugin", "stale_get", "--sim", "", "--total", "5"];
    let output_args = [
        "--output",
        "json=r.json",
        "--output-set",
        "json.maxIntervalBytes=5",
    ];
    let output = kperf
        .run(&[&args[..], &output_args].concat())
        .assert_exit_code(0);
    output.assert_stderr_contains(&["maxIntervalBytes has no effect"]);
    assert_eq!(kperf.json("r.json")["overall"]["sent"], 5);
}

/// Drafts of the interface had the same version number but different types.
#[test]
fn rejects_plugins_built_for_draft_interface() {
    let kperf = kperf!();
    let function = r#"
        (core module $m (memory (export "memory") 1) (func (export "f") (result i32) unreachable))
        (core instance $i (instantiate $m))
        (func $f (result string) (canon lift (core func $i "f") (memory (core memory $i "memory"))))
        (instance $exports (export "describe" (func $f)))
        (export "kperf:core/identity@0.1.0" (instance $exports))"#;
    let import = |name: &str| {
        format!(r#"(import "kperf:{name}@0.1.0" (instance (export "emit" (func (param "a" u8)))))"#)
    };
    for (imports, world) in [
        (String::new(), "tool/tool"),
        (import("core/logging"), "workload/generator"),
        (import("report/measures"), "report/exporter"),
    ] {
        let export = format!(r#"(export "kperf:{world}@0.1.0" (instance $exports))"#);
        let component = wat::parse_str(format!("(component {imports} {function} {export})"));
        fs::write(kperf.path("draft.wasm"), component.unwrap()).unwrap();
        kperf
            .run(&["plugin", "inspect", "draft.wasm"])
            .assert_exit_code(5)
            .assert_stderr_contains(&[
                "pre-release draft of plugin interface 0.1.0",
                "rebuild the plugin",
            ]);
    }
}
