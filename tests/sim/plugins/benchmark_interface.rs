//! A third-party benchmark marks its set-up, declares its requests, and accounts for missing samples.

use std::fs;

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{
    Kperf, kperf,
    metrics_endpoint::MetricsEndpoint,
    plugin_build::scripted,
    repo_root,
    report_assertions::{distribution, metric},
};
use serde_json::{Value, json};

const MIB: u64 = 1 << 20;

/// Returns the unwrapped output and the report.
fn run(steps: &Value, flags: &[&str]) -> (String, Value) {
    run_in(&kperf!(), steps, &[&["--sim"], flags].concat())
}

fn run_in(kperf: &Kperf, steps: &Value, flags: &[&str]) -> (String, Value) {
    let plugin = format!("--plugin={}", scripted("benchmark").display());
    kperf.write("f.yaml", &json!({"steps": steps}).to_string());
    let command = [
        "run",
        &plugin,
        "--config=f.yaml",
        "--server-metrics=off",
        "--output=json=r.json",
    ];
    let text = kperf.run(&[&command, flags].concat()).text();
    assert!(!text.contains("] ERR ") && text.contains("] OK"), "{text}");
    (
        Vec::from_iter(text.split_whitespace()).join(" "),
        kperf.json("r.json"),
    )
}

fn config_map() -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "map-", "namespace": "ns-$RUN"}})
}

/// The limits are an hour, so no pause of the test changes a result.
#[test]
fn reason_for_a_missing_sample_decides_the_thresholds() {
    const HOUR_MS: u64 = 3_600_000;
    let (pass, open, fail) = ("PASS", "NOT EVALUATED", "FAIL");
    let cases = [
        ("healthy", json!([["exact", 5]]), [0, 0], [pass, pass]),
        (
            "slow",
            json!([["exact", 2 * HOUR_MS]]),
            [0, 0],
            [fail, fail],
        ),
        ("bounded", json!([["untimed", 5]]), [0, 0], [pass, pass]),
        ("young", json!([["pending", 5]]), [0, 0], [open, fail]),
        (
            "overdue",
            json!([["pending", 2 * HOUR_MS]]),
            [0, 0],
            [fail, fail],
        ),
        ("unfinished", json!([["unfinished"]]), [0, 0], [fail, fail]),
        ("uncreated", json!([]), [1, 0], [open, fail]),
        ("rejected", json!([]), [0, 1], [fail, fail]),
    ];
    let steps = cases.iter().map(|(name, objects, [uncreated, failed], _)| {
        let mut objects = objects.as_array().unwrap().clone();
        objects.resize(10, json!(["exact", 1]));
        json!({"op": "latencies", "name": name, "objects": objects, "uncreated": uncreated, "failed": failed, "limitMs": HOUR_MS})
    });
    let flags = cases
        .each_ref()
        .map(|(name, ..)| format!("--threshold={name} max < 1h"));
    let (text, report) = run(&steps.collect(), &flags.each_ref().map(String::as_str));
    for (name, _, _, [users, own]) in &cases {
        assert!(
            text.contains(&format!("{users} {name} max < 1h")),
            "{name}: {text}"
        );
        assert_eq!(
            text.matches(&format!("{own} {name} ")).count(),
            1 + usize::from(users == own),
            "{name}: {text}"
        );
    }
    assert_eq!(distribution(&report, "young")["missing"], 1);
    let missing = |name| metric(&report, "objects_without_times", &[("transition", name)]);
    assert_eq!([missing("young"), missing("healthy")], [Some(1.0), None]);
}

#[test]
fn rejected_creations_count_as_missing() {
    let steps = json!([
        {"op": "namespace", "name": "ns-$RUN"},
        {"op": "timed-bulk", "name": "seen", "namespace": "ns-$RUN", "object": config_map(), "count": 10},
    ]);
    let thresholds = ["--threshold=seen missing == 0", "--threshold=seen p99 < 1h"];
    let reject = "--sim-faults=respond=422:create:configmaps:5";
    for (fault, status) in [(&[][..], "PASS"), (&[reject], "FAIL")] {
        let (text, _) = run(&steps, &[&thresholds, fault].concat());
        for threshold in ["seen missing == 0", "seen p99 < 1h"] {
            assert!(text.contains(&format!("{status} {threshold}")), "{text}");
        }
        assert_eq!(text.contains("5 missing"), status == "FAIL", "{text}");
    }
}

#[test]
fn own_thresholds_overrule_a_passing_verdict() {
    let announce = json!({"op": "announce", "subject": "startup"});
    let latencies = |objects| json!({"op": "latencies", "name": "startup", "objects": objects, "limitMs": 1000});
    for (last_step, result) in [
        (latencies(json!([["exact", 5]])), "RESULT: PASS"),
        (latencies(json!([["unfinished"]])), "RESULT: FAIL"),
        (latencies(json!([["untimed"]])), "RESULT: INCONCLUSIVE"),
        (latencies(json!([])), "RESULT: INCONCLUSIVE"),
        (
            json!({"op": "withdraw", "subject": "startup"}),
            "RESULT: PASS",
        ),
        (
            json!({"op": "withdraw", "subject": "other"}),
            "RESULT: INCONCLUSIVE",
        ),
    ] {
        let (text, _) = run(&json!([announce, last_step]), &[]);
        assert!(text.contains(result), "{last_step}: {text}");
    }
}

#[test]
fn unmeasured_bulk_counts_towards_no_total() {
    let bulk = |op, count| json!({"op": op, "object": config_map(), "count": count});
    let steps = json!([{"op": "namespace", "name": "ns-$RUN"}, bulk("unmeasured-bulk", 7), bulk("bulk", 3)]);
    let (text, report) = run(&steps, &[]);
    let sent = |index: usize| &report["phases"][index]["overall"]["sent"];
    assert_eq!(
        [sent(0), sent(1), &report["overall"]["sent"]],
        [7, 3, 3],
        "{text}"
    );
}

#[test]
fn marked_setup_is_outside_the_period() {
    for (first_step, expected) in [("start-setup", MIB), ("describe", 900 * MIB)] {
        // Only the scrape before the plugin starts has the peak.
        let endpoint = MetricsEndpoint::start(|request| {
            let memory = if request.index == 0 { 900 * MIB } else { MIB };
            format!("process_resident_memory_bytes {memory}\nprocess_cpu_seconds_total 1\n")
        });
        let steps =
            json!([{"op": first_step}, {"op": "start-measurement"}, {"op": "start-cleanup"}]);
        let (text, report) = run(&steps, &[&format!("--observe=x={}", endpoint.url())]);
        let peak = metric(&report, "component_memory", &[("statistic", "max")]);
        assert_eq!(peak, Some(expected as f64), "{first_step}: {text}");
    }
}

#[test]
fn dry_run_previews_declared_requests() {
    let steps = json!([
        {"op": "declare", "version": "v1", "kind": "ConfigMap", "namespace": "ns-0", "name": "cm-0"},
        {"op": "declare-creations", "object": {"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": "ns-0"}}, "count": 3},
    ]);
    let (kperf, sim) = (kperf!(), Sim::start(SimConfig::default()).unwrap());
    kperf.write("kubeconfig", &sim.kubeconfig());
    let (text, _) = run_in(&kperf, &steps, &["--dry-run", "--kubeconfig=kubeconfig"]);
    assert!(
        text.contains("delete configmaps ns-0/cm-0") && text.contains("create:services@ns-0"),
        "{text}"
    );
}

/// A string that only the host and the built-in plugins know would be a private interface.
#[test]
fn builtin_plugins_use_only_documented_names_of_the_host() {
    let root = repo_root();
    let documentation = [
        "wit/deps/kperf-benchmark/benchmark.wit",
        "docs/plugins/benchmarks.md",
    ]
    .map(|path| fs::read_to_string(root.join(path)).unwrap())
    .concat();
    let mut pending = ["plugins/benchmarks", "plugins/lib"]
        .map(|path| root.join(path))
        .to_vec();
    let mut count = 0;
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(
                fs::read_dir(&path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            for rest in fs::read_to_string(&path)
                .unwrap()
                .split("kperf-host.io")
                .skip(1)
            {
                let name = rest.split(['"', '=', '`', ' ']).next().unwrap();
                assert!(
                    documentation.contains(&format!("`kperf-host.io{name}`")),
                    "{}: {name}",
                    path.display()
                );
                count += 1;
            }
        }
    }
    assert!(count > 0);
}
