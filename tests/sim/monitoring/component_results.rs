//! Observed components in thresholds, `compare`, `merge` and the exporters; the server's version and feature gates.

use std::fs;

use kperf_tests::{
    Kperf, ProcessOutput, kperf,
    metrics_endpoint::MetricsEndpoint,
    report_assertions::{finding, metrics},
};
use serde_json::{Value, json};

const RUN: &str = "run profile.yaml --sim";
const GROUP: &str = "rg run --local 2 --runnergroup group.yaml --sim";
const BENCHMARK: &str = "bench list_configmaps --sim";

/// The rate is so low that a busy machine cannot saturate the load generator.
fn write_loads(kperf: &Kperf, total: u32) {
    let requests = json!([{"request": {"path": "/api/v1/namespaces/default"}}]);
    let profile =
        json!({"version": 1, "specs": [{"rate": 5, "total": total, "requests": requests}]});
    kperf.write("profile.yaml", &profile.to_string());
    kperf.write(
        "group.yaml",
        &json!({"count": 2, "loadProfile": profile}).to_string(),
    );
}

fn run(kperf: &Kperf, command: &str, flags: &[&str]) -> ProcessOutput {
    kperf.run(&[&command.split(' ').collect::<Vec<_>>(), flags].concat())
}

/// Uses half a core, and 100 MB plus `growth` for each scrape.
fn start_endpoint(growth: f64) -> MetricsEndpoint {
    MetricsEndpoint::start(move |request| {
        let (cpu, bytes) = (
            request.elapsed.as_secs_f64() / 2.0,
            1e8 + growth * request.index as f64,
        );
        format!(
            "process_cpu_seconds_total {cpu}\nprocess_resident_memory_bytes {bytes}\nqueue_depth 7\n"
        )
    })
}

fn observe(name: &str, endpoint: &MetricsEndpoint) -> String {
    format!(
        "--observe={}",
        json!({"name": name, "url": endpoint.url(), "interval": "200ms", "metrics": ["queue_depth"]})
    )
}

#[test]
fn rejects_thresholds_that_cannot_work() {
    let (kperf, endpoint) = (kperf!(), start_endpoint(0.0));
    write_loads(&kperf, 1);
    let flag = observe("webhook", &endpoint);
    let assert_rejected = |command, threshold, message| {
        run(&kperf, command, &[&flag, "--threshold", threshold])
            .assert_exit_code(2)
            .assert_stderr_contains(&[message]);
    };
    for command in [RUN, GROUP, BENCHMARK, "search profile.yaml --sim"] {
        assert_rejected(
            command,
            r#"component_cpu{component="webhok"} max < 1"#,
            r#"did you mean "webhook"?"#,
        );
        assert_rejected(
            command,
            "component_memry max < 1Gi",
            "did you mean `component_memory`?",
        );
    }
    for (threshold, message) in [
        ("component_cpu < 1", "statistics: max, mean"),
        ("component_cpu p99 < 1", "statistics: max, mean"),
        ("component_restarts max < 1", "remove the statistic"),
        ("component_memory max < 500m", "has the unit bytes"),
        (
            r#"component_cpu{name="webhook"} max < 1"#,
            "no label `name`",
        ),
        (
            r#"component_metric{metric="queue_dept"} max < 1"#,
            r#"did you mean "queue_depth"?"#,
        ),
        ("component_oom_kills == 0", "needs `pods`"),
        ("component_cpu mean < 1 abort", "cannot fall again"),
        ("component_cpu max < 1 over 5s", "no window"),
        (
            r#"component_cpu max < 1 in "load""#,
            "describes the whole run",
        ),
    ] {
        assert_rejected(RUN, threshold, message);
    }
    for command in [RUN, BENCHMARK] {
        run(&kperf, command, &["--threshold=component_cpu max < 1"])
            .assert_exit_code(2)
            .assert_stderr_contains(&["observes no component"]);
    }
}

#[test]
fn growing_memory_aborts_the_run() {
    for command in [
        RUN,
        GROUP,
        "bench list_configmaps --sim --configmap-amount 1 --group-size 1 --rate 1 --total 10000",
    ] {
        let (kperf, endpoint) = (kperf!(), start_endpoint(5e7));
        write_loads(&kperf, 10_000);
        let threshold = "--threshold=component_memory max < 512Mi abort";
        run(
            &kperf,
            command,
            &[
                &observe("webhook", &endpoint),
                threshold,
                "--output=json=r.json",
            ],
        )
        .assert_exit_code(3);
        let report = kperf.json("r.json");
        assert!(finding(&report, "threshold/aborted").is_some(), "{command}");
        assert_eq!(report["answer"]["outcome"], "missed", "{command}");
        assert_eq!(
            report["environment"]["k8sFeatureGates"], "WatchList=true",
            "{command}"
        );
    }
}

#[test]
fn dead_component_is_inconclusive_also_after_a_merge() {
    let (kperf, healthy) = (kperf!(), start_endpoint(0.0));
    let dead = MetricsEndpoint::start(|_| "<html>\n".to_owned());
    write_loads(&kperf, 3);
    for (name, second, code) in [("healthy", &healthy, 0), ("dead", &dead, 3)] {
        let flags = [
            &observe("a", &healthy),
            &observe("b", second),
            "--threshold=component_memory max < 1Gi",
        ];
        run(&kperf, &format!("{RUN} --output json={name}.json"), &flags).assert_exit_code(code);
    }
    let added = ["--threshold=component_memory max < 2Gi"];
    run(
        &kperf,
        "merge healthy.json dead.json --output json=merged.json",
        &added,
    )
    .assert_exit_code(3);
    let merged = kperf.json("merged.json");
    assert_eq!(
        merged["answer"]["outcome"],
        kperf.json("dead.json")["answer"]["outcome"]
    );
    for threshold in merged["thresholds"].as_array().unwrap() {
        assert_eq!(
            threshold["reason"],
            "the value was not measured for component b; check the warnings about its scrapes"
        );
    }
    let is_summed = |metric: &&Value| metric["value"].as_f64() > Some(1.1e8);
    assert!(!metrics(&merged, "component_memory").iter().any(is_summed));
}

#[test]
fn merged_run_without_scrapes_prevents_a_pass_unless_it_is_a_runner() {
    let (kperf, endpoint) = (kperf!(), start_endpoint(0.0));
    write_loads(&kperf, 3);
    let flags = [&*observe("a", &endpoint), "--output=json=scraped.json"];
    run(&kperf, RUN, &flags).assert_exit_code(0);
    let mut report = kperf.json("scraped.json");
    report["run_id"] = json!("other");
    kperf.write("copy.json", &report.to_string());
    report["metrics"] = json!([]);
    kperf.write("off.json", &report.to_string());
    report["environment"]["runner-group"] = json!("group");
    kperf.write("runner.json", &report.to_string());
    for threshold in ["component_memory max < 1Gi", "server_requests_failed == 0"] {
        for (other, code) in [("copy", 0), ("off", 3), ("runner", 0)] {
            let command = format!("merge scraped.json {other}.json --threshold");
            run(&kperf, &command, &[threshold]).assert_exit_code(code);
        }
    }
}

#[test]
fn simulator_counts_injected_failures_in_its_metrics() {
    let kperf = kperf!();
    let command = "run --plugin stale_get --sim --sim-faults 5xx=0.1,seed=7 --total 200 --rate 100 --max-retries 0 -o r.json";
    let _ = kperf.run(&Vec::from_iter(command.split(' ')));
    let report = kperf.json("r.json");
    let metrics = report["metrics"].as_array().unwrap().iter();
    let counted: f64 = metrics
        .filter(|metric| metric["name"] == "server_requests_failed")
        .filter_map(|metric| metric["value"].as_f64())
        .sum();
    assert!(counted > 0.0, "{report:#}");
}

#[test]
fn compare_shows_components_version_and_feature_gates() {
    let kperf = kperf!();
    write_loads(&kperf, 6);
    for (side, version, growth) in [("before", "1.33", 0.0), ("after", "1.34", 1e8)] {
        let (sim, endpoint) = (
            kperf.start_sim(&["--kubernetes-version", version]),
            start_endpoint(growth),
        );
        let flags = [
            &observe("webhook", &endpoint),
            "--kubeconfig",
            sim.kubeconfig(),
        ];
        run(&kperf, "run profile.yaml --output json=r.json", &flags).assert_exit_code(0);
        let mut report = kperf.json("r.json");
        for copy in 0..3 {
            report["run_id"] = format!("{side}-{copy}").into();
            kperf.write(&format!("{side}/{copy}.json"), &report.to_string());
        }
    }
    for command in ["compare --history before after", "compare before after"] {
        run(&kperf, command, &["--output=json=c.json"]).assert_exit_code(3);
        let comparison = kperf.json("c.json");
        let rows: Vec<String> = metrics(&comparison, "change")
            .iter()
            .map(|row| {
                ["number", "measure", "verdict"]
                    .map(|key| row["labels"][key].as_str().unwrap())
                    .join(" ")
            })
            .collect();
        for expected in [
            "webhook: peak memory worse",
            "webhook: mean memory worse",
            "webhook: mean cores",
            "webhook: per-request cpu",
            "webhook: queue_depth peak value same",
            "response size",
        ] {
            assert!(
                rows.iter().any(|row| row.contains(expected)),
                "{expected}: {rows:?}"
            );
        }
        let conditions = finding(&comparison, "compare/conditions").unwrap();
        for expected in [
            "Kubernetes was v1.33.0 before and v1.34.0 after",
            "feature gate WatchList was false before and true after",
        ] {
            assert!(conditions.contains(expected), "{conditions}");
        }
    }
}

#[test]
fn exporters_write_component_metrics_and_no_timeline_file() {
    let (kperf, endpoint) = (kperf!(), start_endpoint(0.0));
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: map}}",
    );
    let job = json!({"name": "maps", "namespace": "maps", "jobIterations": 1, "qps": 5, "burst": 5, "objects": [{"objectTemplate": "map.yaml", "replicas": 1}]});
    kperf.write("burner.yaml", &json!({"jobs": [job]}).to_string());
    let command = "run burner.yaml --sim --output kube-burner-json=burner/ --output perf-data=perf/ --output perfscale-audit=audit.json";
    run(&kperf, command, &[&observe("webhook", &endpoint)]).assert_exit_code(0);
    assert_eq!(
        kperf.json("burner/component_memory.json")[0]["labels"]["component"],
        "webhook"
    );
    assert_eq!(
        kperf.json("audit.json")["Values"]["webhook-max-component_memory"]["value"],
        1e8
    );
    for file in ["burner", "perf"]
        .iter()
        .flat_map(|name| fs::read_dir(kperf.path(name)).unwrap())
    {
        assert!(
            !file
                .unwrap()
                .file_name()
                .to_string_lossy()
                .contains("timeline")
        );
    }
}

#[test]
fn results_of_plugins_with_similar_names_keep_their_meaning() {
    let kperf = kperf!();
    write_loads(&kperf, 1);
    run(&kperf, RUN, &["--output=json=r.json"]).assert_exit_code(0);
    let mut report = kperf.json("r.json");
    let times = report["overall"]["response_time"].clone();
    report["distributions"] =
        json!([{"name": "component_cpu", "labels": {}, "times": times, "missing": 0}]);
    report["metrics"] =
        json!([{"name": "component_up", "labels": {"component": "a"}, "value": 1, "unit": ""}]);
    report["documents"] = json!([{"name": "timeline", "labels": {}, "text": "[]"}]);
    kperf.write("r.json", &report.to_string());

    run(
        &kperf,
        "merge r.json --output json=m.json",
        &["--threshold=component_cpu max < 5m"],
    );
    assert_eq!(kperf.json("m.json")["thresholds"][0]["limit"], 300.0);
    run(
        &kperf,
        "report r.json --output perf-data=perf/ --output perfscale-audit=a.json",
        &[],
    );
    assert_eq!(kperf.json("a.json")["Values"]["component_up"]["value"], 1.0);
    let mut files = fs::read_dir(kperf.path("perf")).unwrap().flatten();
    assert!(files.any(|file| file.file_name().to_string_lossy().contains("timeline")));
}
