//! A started program is an observed component. `tests/cluster/local_figures.rs` covers the components of a control plane.

use std::{fs, os::unix::fs::symlink};

use kperf_tests::{Kperf, kperf, report_assertions::metrics};
use serde_json::{Value, json};

fn profile(program: &Value) -> Value {
    json!({"version": 1, "setup": [program], "specs": [{"rate": 5, "duration": "10m", "requests": [{"request": {"path": "/version"}}]}]})
}

fn idle_program() -> Value {
    json!({"name": "manager", "start": ["sleep", "600"]})
}

fn validate(kperf: &Kperf, file: &Value, error: &str) {
    kperf.write("test.yaml", &file.to_string());
    let output = kperf.run(&["validate", "test.yaml"]);
    let text = output
        .assert_exit_code(if error.is_empty() { 0 } else { 2 })
        .text();
    assert!(text.contains(error), "{text}");
}

#[test]
fn usage_covers_the_measured_period_and_the_children() {
    let kperf = kperf!();
    symlink(env!("CARGO_BIN_EXE_planted-usage"), kperf.path("planted")).unwrap();
    let file = profile(&json!({"start": ["./planted"], "ready": {"log": "up"}}));
    kperf.write("test.yaml", &file.to_string());

    let mut run = kperf.start_load(&[
        "run",
        "test.yaml",
        "--sim",
        "--allow=./planted",
        "--output=json=r.json",
    ]);
    kperf.write("go", "");
    let peak_kib: f64 = run.wait_until("the planted work", || {
        let text = fs::read_to_string(kperf.path("done")).unwrap_or_default();
        text.parse().map_err(|_| text)
    });
    run.interrupt();
    let text = run.wait().assert_exit_code(130).text();

    let report = kperf.json("r.json");
    for (name, statistic, expected) in [
        ("component_cpu_time", None, 1.5),
        ("component_memory", Some("max"), peak_kib * 1024.0),
    ] {
        let mut rows = metrics(&report, name).into_iter();
        let row = rows
            .find(|row| row["labels"]["statistic"].as_str() == statistic)
            .unwrap();
        assert_eq!(row["labels"]["component"], "planted");
        let ratio = row["value"].as_f64().unwrap() / expected;
        assert!(
            (0.98..=1.02).contains(&ratio),
            "{row}, expected {expected}\n{text}"
        );
    }
}

#[test]
fn rejects_references_to_what_the_run_does_not_observe() {
    let kperf = kperf!();
    let threshold = r#"component_metric{component="manager",metric="depth"} max < 5"#;
    let mut with_metrics = idle_program();
    with_metrics["metrics"] = json!("http://127.0.0.1:8080/metrics");
    for (program, key, value, error) in [
        (&with_metrics, "thresholds", json!([threshold]), ""),
        (
            &idle_program(),
            "thresholds",
            json!([threshold]),
            "has no \"depth\" in its `metrics`",
        ),
        (
            &with_metrics,
            "observe",
            json!([{"name": "manager", "metrics": ["depth"]}]),
            "",
        ),
        (
            &idle_program(),
            "observe",
            json!([{"name": "manager", "metrics": ["depth"]}]),
            "requires the key `metrics`",
        ),
        (
            &with_metrics,
            "observe",
            json!([{"name": "manager", "url": "http://127.0.0.1:1"}]),
            "observes `manager` itself",
        ),
        (
            &with_metrics,
            "observe",
            json!([{"name": "etcd", "metrics": ["depth"]}]),
            "unless it names a process",
        ),
    ] {
        let mut file = profile(program);
        file[key] = value;
        validate(&kperf, &file, error);
    }
}

#[test]
fn operator_file_needs_the_name_of_its_controller_among_several_programs() {
    let kperf = kperf!();
    let programs = [("first", 8080), ("second", 8081)].map(|(name, port)| {
        json!({"name": name, "start": ["sleep", "600"], "metrics": format!("http://127.0.0.1:{port}/metrics")})
    });
    let mut file = json!({
        "operator": "maps", "setup": programs, "ready": {"field": "/metadata/uid"},
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}},
    });
    validate(&kperf, &file, "several programs have `metrics`");
    file["metrics"] = json!({"component": "third"});
    validate(&kperf, &file, "expected one of first, second");
    file["metrics"] = json!({"component": "second"});
    validate(&kperf, &file, "");
}

/// All runs are copies of one run, so only the machine's state differs between the cases.
#[test]
fn saturated_machine_prevents_a_pass_only_without_a_rate() {
    let kperf = kperf!();
    let load = "run --plugin stale_get --sim=pods=0 --total=20 --output=json=r.json";
    for (pace, is_saturated, is_limited) in [
        ("--client=1", true, true),
        ("--client=1", false, false),
        ("--rate=50", true, false),
    ] {
        kperf
            .run(&Vec::from_iter(load.split(' ').chain([pace])))
            .assert_exit_code(0);
        let mut report = kperf.json("r.json");
        if is_saturated {
            report["environment"]["machineCpuSaturated"] = json!("true");
        }
        for name in ["old/1", "old/2", "old/3", "new/1", "new/2", "new/3"] {
            report["run_id"] = json!(name.replace('/', "-"));
            report["labels"] = json!({"build": name.split('/').next()});
            kperf.write(&format!("{name}.json"), &report.to_string());
        }
        for command in [
            "compare old -- new",
            "report --by=build --baseline=build=old old new",
        ] {
            let mut arguments = Vec::from_iter(command.split(' '));
            arguments.insert(1, "--tolerance=50%");
            let output = kperf.run(&arguments);
            let text = Vec::from_iter(output.text().split_whitespace()).join(" ");
            assert_eq!(
                text.contains("CPU may have limited the throughput"),
                is_limited,
                "{pace}: {text}"
            );
            assert!(!is_limited || output.code == Some(3), "{text}");
        }
    }
}
