//! Workflows and expected statuses in every output, in merged reports, and in the conclusions of a run.

use std::fs;

use kperf_tests::{
    Kperf, kperf,
    report_assertions::{assert_matches_schema, distribution, metric},
};
use serde_json::{Value, json};

const NAME: &str = "<b>|lookup";
/// Reads a ConfigMap that exists, and then expects another to be missing.
const PROFILE: &str = "
version: 1
specs:
  - rate: 500
    total: TOTAL
    client: 30
    conns: 1
    requests:
      - name: <b>|lookup
        steps:
          - {name: first, method: GET, path: /api/v1/namespaces/ns-0/configmaps/cm-0, expect: 200}
          - {name: second, method: GET, path: /api/v1/namespaces/ns-0/configmaps/SECOND, expect: 404}
";

/// Writes a profile whose iterations all succeed, or all fail in their second step.
fn write_profile(kperf: &Kperf, total: u64, succeeds: bool) {
    let second = if succeeds { "missing" } else { "cm-1" };
    let profile = PROFILE.replace("TOTAL", &total.to_string());
    kperf.write("p.yaml", &profile.replace("SECOND", second));
}

fn read(kperf: &Kperf, name: &str) -> String {
    fs::read_to_string(kperf.path(name)).unwrap()
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(words.contains(part), "no `{part}` in:\n{text}");
    }
}

/// Runs the profile, and writes its report to `NAME.json`.
fn run(kperf: &Kperf, name: &str, total: u64, succeeds: bool) -> Value {
    write_profile(kperf, total, succeeds);
    kperf
        .run(&[
            "run",
            "p.yaml",
            "--sim",
            &format!("--output=json={name}.json"),
        ])
        .assert_exit_code(if succeeds { 0 } else { 3 });
    kperf.json(&format!("{name}.json"))
}

#[test]
fn every_output_shows_workflows_and_statuses() {
    let kperf = kperf!();
    write_profile(&kperf, 20, true);
    let outputs = [
        "json=r.json",
        "markdown=r.md",
        "html=r.html",
        "csv=r.csv",
        "kperf-json=k.json",
    ];
    let mut arguments = vec!["run", "p.yaml", "--sim", "--output-set=csv.table=metrics"];
    arguments.extend(outputs.iter().flat_map(|output| ["--output", output]));
    let summary = kperf.run(&arguments).assert_exit_code(0).stdout;
    assert_contains(
        &summary,
        &[
            "500 iterations/s for",
            "40 sent, 40 succeeded, 0 failed",
            "Statuses 20 x HTTP 200, 20 x HTTP 404",
            "Workflows started failed p50 p99 <b>|lookup 20 0",
        ],
    );
    assert!(
        summary.lines().all(|line| line.chars().count() <= 80),
        "{summary}"
    );
    assert!(!summary.contains("workflow_"), "{summary}");

    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    assert_eq!(distribution(&report, "workflow")["times"]["count"], 20);
    assert_eq!(
        metric(&report, "workflow_error_ratio", &[("name", NAME)]),
        Some(0.0)
    );
    let [iterations, requests] =
        ["iteration_rate", "achieved_rate"].map(|name| metric(&report, name, &[]).unwrap());
    // The last steps may be sent after the last iteration has started.
    assert!(requests > 0.0 && requests / iterations < 2.0 + 1e-9);
    assert_eq!(report["thresholds"], json!([]));

    let markdown = read(&kperf, "r.md");
    assert_contains(
        &markdown,
        &[
            "### Workflows",
            "lookup` | 20 | 20 | 0 |",
            "lookup/second` | 404 | 20 |",
        ],
    );
    let html = read(&kperf, "r.html");
    assert_contains(
        &html,
        &[
            "<h2>Workflows</h2>",
            "<h2>Expected statuses</h2>",
            "<td>&lt;b&gt;|lookup</td>",
        ],
    );
    assert_contains(&html, &["<title>&lt;b&gt;|lookup against the simulator"]);
    assert!(!html.contains(NAME) && !markdown.contains(NAME));
    assert_contains(
        &read(&kperf, "r.csv"),
        &[
            r#""succeeded","series=<b>|lookup/second status=404",20,"count""#,
            r#""","workflow_succeeded","name=<b>|lookup",20,"count""#,
        ],
    );
    let aggregated = &kperf.json("k.json")["aggregated"];
    assert_eq!(aggregated["total"], 40);
    assert!(aggregated["percentileLatenciesByURL"]["<b>|lookup/first"].is_array());
}

#[test]
fn merge_recomputes_ratios_and_latency_threshold_fails_when_most_iterations_failed() {
    let kperf = kperf!();
    run(&kperf, "good", 10, true);
    let bad = run(&kperf, "bad", 30, false);
    assert_contains(
        bad["thresholds"][1]["reason"].as_str().unwrap(),
        &["30 of 30 iterations", "second", "`workflow_error_ratio`"],
    );
    assert_contains(
        bad["thresholds"][0]["reason"].as_str().unwrap(),
        &["with HTTP 200", "`expect`"],
    );

    kperf
        .run(&[
            "merge",
            "good.json",
            "bad.json",
            "--mixed",
            "--threshold=workflow p99 < 1h",
            "--output=json=m.json",
        ])
        .assert_exit_code(3);
    let merged = kperf.json("m.json");
    assert_contains(
        merged["answer"]["message"].as_str().unwrap(),
        &["1 of 1 threshold failed; too many iterations failed; too many requests failed"],
    );
    for scope in [&merged, &merged["phases"][0]] {
        let values = ["started", "succeeded", "failed", "error_ratio"]
            .map(|name| metric(scope, &format!("workflow_{name}"), &[("name", NAME)]));
        assert_eq!(values, [40.0, 10.0, 30.0, 0.75].map(Some));
    }
    let latency = distribution(&merged, "workflow");
    assert_eq!(
        json!([latency["times"]["count"], latency["missing"]]),
        json!([10, 30])
    );
    let reason = merged["thresholds"][0]["reason"].as_str().unwrap();
    assert_contains(reason, &["75 % of the iterations failed"]);
}

#[test]
fn unfinished_iterations_count_against_thresholds_and_generator_counters_add_up() {
    let kperf = kperf!();
    let mut report = run(&kperf, "a", 10, true);
    let metrics = report["phases"][0]["metrics"].as_array_mut().unwrap();
    let started = metrics
        .iter_mut()
        .find(|metric| metric["name"] == "workflow_started");
    started.unwrap()["value"] = 13.into();
    metrics.push(json!({"name": "generator_counter", "value": 600, "unit": "count", "labels": {"name": "hits"}}));
    for name in ["a", "b"] {
        report["run_id"] = name.into();
        kperf.write(&format!("{name}.json"), &report.to_string());
    }
    let output = kperf
        .run(&[
            "merge",
            "a.json",
            "b.json",
            "--threshold=workflow_error_ratio < 25%",
        ])
        .assert_exit_code(0);
    assert_contains(
        &output.stdout,
        &["<b>|lookup 26 0", "6 unfinished", "Counters 1,200 x hits"],
    );
    assert_contains(&output.stdout, &["did not finish 6 of 26 iterations"]);
    for (threshold, exit_code) in [
        ("workflow p75 < 1h", 0),
        ("workflow p80 < 1h", 3),
        ("workflow max < 1h", 3),
        ("workflow_error_ratio < 20%", 3),
        ("workflow_failed == 0", 3),
        ("errors count == 0", 3),
    ] {
        let _ = kperf
            .run(&["merge", "a.json", "b.json", "--threshold", threshold])
            .assert_exit_code(exit_code);
    }
}

#[test]
fn workflow_thresholds_fail_when_most_iterations_did_not_finish() {
    let kperf = kperf!();
    let mut report = run(&kperf, "a", 10, true);
    let mut metrics = report["phases"][0]["metrics"]
        .as_array_mut()
        .unwrap()
        .iter_mut();
    metrics
        .find(|metric| metric["name"] == "workflow_started")
        .unwrap()["value"] = 40.into();
    kperf.write("a.json", &report.to_string());
    for threshold in [
        "workflow p50 < 1h",
        "workflow_error_ratio < 1%",
        "workflow_failed == 0",
        r#"workflow_failed{reason="x"} == 0"#,
    ] {
        let output = kperf
            .run(&["merge", "a.json", "--threshold", threshold])
            .assert_exit_code(3);
        assert_contains(&output.stdout, &["75 % of the iterations did not finish"]);
    }
}

#[test]
fn compare_reports_failed_workflows_as_regression() {
    let kperf = kperf!();
    let report = run(&kperf, "r", 20, true);
    for index in 0..8_u64 {
        let is_after = index % 2 == 1;
        let mut report = report.clone();
        report["run_id"] = format!("run-{index}").into();
        report["start_unix_us"] = (1_700_000_000_000_000 + index * 1_000_000).into();
        // Only the outcomes of the iterations differ: all requests had an expected status.
        let failed = json!({"name": "workflow_failed", "value": 20, "unit": "count", "labels": {"name": NAME, "reason": "check"}});
        report["metrics"]
            .as_array_mut()
            .unwrap()
            .extend(is_after.then_some(failed));
        let side = if is_after { "after" } else { "before" };
        kperf.write(&format!("{side}/{index}.json"), &report.to_string());
    }
    kperf
        .run(&["compare", "before", "after", "--output=json=c.json"])
        .assert_exit_code(3);
    let comparison = kperf.json("c.json");
    let thresholds = comparison["thresholds"].as_array().unwrap().iter();
    let failed: Vec<&Value> = thresholds
        .filter(|threshold| threshold["passed"] == false)
        .collect();
    assert_eq!(failed.len(), 1, "{failed:?}");
    assert_contains(
        failed[0]["expression"].as_str().unwrap(),
        &["workflow", "failed"],
    );
}

#[test]
fn third_party_generator_reports_workflows_statuses_and_counters() {
    let kperf = kperf!();
    let plugin = kperf_tests::plugin_build::scripted("workflow");
    let then = "--set=then=/api/v1/namespaces/ns-0/configmaps/missing";
    let load = [
        "--sim",
        "--total=40",
        "--client=4",
        "--conns=2",
        "--shards=2",
    ];
    let command = [
        "run",
        "--plugin",
        plugin.to_str().unwrap(),
        then,
        "--output=json=r.json",
    ];
    kperf
        .run(&[&command[..], &load].concat())
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 80);
    assert_eq!(report["series"][1]["counters"]["status_404"], 40);
    assert_eq!(distribution(&report, "workflow")["times"]["count"], 40);
    assert_eq!(
        metric(&report, "generator_counter", &[("name", "steps")]),
        Some(80.0)
    );
}
