//! The `merge` command, applied to reports from real runs.

use std::io::Write as _;

use kperf_tests::{Kperf, kperf, report_assertions::assert_matches_schema};
use run_result::{
    ThresholdRow,
    ThresholdStatus::{self, Failed, NotEvaluated, Passed},
};
use serde_json::{Value, json};

/// Runs a small mixed load and writes its report, with raw data, to `NAME.json`.
fn run(kperf: &Kperf, name: &str, extra_args: &[&str]) {
    let output = format!("json={name}.json");
    let arguments = [
        &[
            "run",
            "--profile",
            "profile.yaml",
            "--sim",
            "nodes=3,pods=5",
            "--raw-data",
            "--threshold=errors count <= 1000",
        ],
        &["--output", output.as_str()][..],
        extra_args,
    ]
    .concat();
    kperf.run(&arguments).assert_exit_code(0);
}

const PROFILE: &str = "version: 1
specs:
  - {total: 60, conns: 2, client: 4, requests: [
      {shares: 2, staleList: {version: v1, resource: pods}},
      {shares: 1, quorumGet: {version: v1, resource: nodes, name: node-1}},
      {shares: 1, quorumGet: {version: v1, resource: nodes, name: none-such}}]}
  - {total: 30, rate: 400, conns: 2, client: 2, contentType: json, requests: [
      {shares: 1, quorumList: {version: v1, resource: configmaps, limit: 10}}]}
";

fn sum(reports: &[Value], pointer: &str) -> u64 {
    reports
        .iter()
        .map(|report| report.pointer(pointer).and_then(Value::as_u64).unwrap_or(0))
        .sum()
}

/// Returns the sorted latencies of a phase's successful requests, from the raw data.
fn latencies(reports: &[Value], phase: usize, column: &str) -> Vec<u64> {
    let mut latencies = Vec::new();
    for report in reports {
        let raw = &report["phases"][phase]["raw"];
        let rows = raw[column].as_array().unwrap().iter();
        let failures = raw["failure"].as_array().unwrap();
        latencies.extend(
            rows.zip(failures)
                .filter(|(_, failure)| **failure == 0)
                .map(|(row, _)| row.as_u64().unwrap()),
        );
    }
    latencies.sort_unstable();
    latencies
}

#[test]
fn merge_sums_counters_and_combines_percentiles() {
    let kperf = kperf!();
    kperf.write("profile.yaml", PROFILE);
    for name in ["a", "b", "c"] {
        run(&kperf, name, &[]);
    }
    let reports: Vec<Value> = ["a", "b", "c"]
        .map(|name| kperf.json(&format!("{name}.json")))
        .into();
    // Compress one report, as runners do.
    let file = std::fs::File::create(kperf.path("c.json.gz")).unwrap();
    let mut encoder = flate2::write::GzEncoder::new(file, flate2::Compression::default());
    encoder
        .write_all(&std::fs::read(kperf.path("c.json")).unwrap())
        .unwrap();
    encoder.finish().unwrap();

    let output = kperf
        .run(&[
            "merge",
            "a.json",
            "b.json",
            "c.json.gz",
            "--output",
            "json=merged.json",
            "--threshold",
            "errors count <= 1000",
        ])
        .assert_exit_code(0);
    for part in [
        "3 runners, start skew",
        "a.json",
        "c.json.gz",
        "Requests 270 sent",
        "different servers",
        "Thresholds PASS ",
    ] {
        assert!(
            output.text().contains(part),
            "`{part}` not found in {}",
            output.stdout
        );
    }
    let merged = kperf.json("merged.json");
    assert_matches_schema(&merged);

    for pointer in [
        "/overall/sent",
        "/overall/succeeded",
        "/overall/failed",
        "/overall/received_bytes",
        "/overall/errors/http~1404",
        "/overall/response_time/count",
        "/phases/0/overall/sent",
        "/phases/0/counters/intended",
        "/phases/1/counters/sent",
        "/phases/1/overall/service_time/count",
    ] {
        let total = merged.pointer(pointer).and_then(Value::as_u64);
        assert_eq!(total, Some(sum(&reports, pointer)), "{pointer}");
    }
    assert_eq!(merged["overall"]["sent"], 270);
    assert_eq!(merged["phases"][0]["settings"]["runners"], "3");
    // The runs were consecutive, so only their totals add up.
    assert_eq!(merged["phases"][0]["settings"]["conns"], "2");
    assert_eq!(merged["phases"][1]["settings"]["rate"], "400");
    assert_eq!(merged["phases"][1]["settings"]["total"], "90");
    assert!(merged["intervals"].is_null());

    // The percentiles cover all requests, within the histogram's precision of three significant digits.
    for (phase, latency_kind, column) in [
        (0, "response_time", "response_ns"),
        (0, "service_time", "service_ns"),
        (1, "service_time", "service_ns"),
    ] {
        let exact = latencies(&reports, phase, column);
        let percentiles = &merged["phases"][phase]["overall"][latency_kind]["percentiles_ns"];
        for (name, quantile) in [("p50", 0.5), ("p90", 0.9), ("p99", 0.99)] {
            let rank = (quantile * exact.len() as f64).ceil() as usize;
            let (exact, merged) = (exact[rank - 1], percentiles[name].as_u64().unwrap());
            assert!(
                exact.abs_diff(merged) <= exact / 1000 + 64,
                "{phase} {latency_kind} {name}: merged {merged}, exact {exact}"
            );
        }
    }

    // Per-runner metrics.
    let runner_metrics: Vec<&Value> = merged["metrics"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|metric| metric["name"] == "runner_sent")
        .collect();
    assert_eq!(runner_metrics.len(), 3);
    for (metric, report) in runner_metrics.iter().zip(&reports) {
        assert_eq!(metric["value"], 90.0);
        assert_eq!(metric["labels"]["run"], report["run_id"]);
    }
    // Raw data is merged only on request.
    assert!(merged["phases"][0].get("raw").is_none());

    // kperf's flat report is built from raw data: exact percentiles and the actual request count.
    kperf
        .run(&[
            "merge",
            "a.json",
            "b.json",
            "c.json.gz",
            "--raw-data",
            "--output",
            "kperf-json=flat.json",
            "--output-set",
            "kperf-json.format=flat",
        ])
        .assert_exit_code(0);
    let flat = kperf.json("flat.json");
    assert_eq!(flat["total"], 270);
    assert_eq!(
        flat["totalReceivedBytes"],
        merged["overall"]["received_bytes"]
    );
    assert_eq!(
        flat["errorStats"]["http/404"],
        merged["overall"]["errors"]["http/404"]
    );
    let mut exact = latencies(&reports, 0, "response_ns");
    exact.extend(latencies(&reports, 1, "response_ns"));
    exact.sort_unstable();
    let rank = (0.99 * exact.len() as f64).ceil() as usize;
    let p99 = &flat["percentileLatencies"][4];
    assert_eq!(p99[0], 0.99);
    let measured = p99[1].as_f64().unwrap();
    assert!((measured - exact[rank - 1] as f64 / 1e9).abs() < 1e-12);
    let latencies: usize = flat["latenciesByURL"]
        .as_object()
        .unwrap()
        .values()
        .map(|list| list.as_array().unwrap().len())
        .sum();
    assert_eq!(latencies, exact.len());

    // A merged report can be merged again, but not with one of its own inputs.
    run(&kperf, "d", &[]);
    kperf
        .run(&[
            "merge",
            "merged.json",
            "d.json",
            "--output",
            "json=more.json",
        ])
        .assert_exit_code(0);
    let remerged = kperf.json("more.json");
    assert_eq!(remerged["overall"]["sent"], 360);
    assert_eq!(remerged["phases"][0]["settings"]["runners"], "4");
    assert_eq!(remerged["phases"][1]["settings"]["rate"], "400");
    kperf
        .run(&["merge", "merged.json", "b.json"])
        .assert_exit_code(1)
        .assert_stderr_contains(&["b.json: duplicate run", "already merged from merged.json"]);
}

const SMALL_PROFILE: &str = "version: 1
specs:
  - {total: 40, conns: 2, client: 4, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}
";

#[test]
fn merge_rejects_or_optionally_skips_invalid_reports() {
    let kperf = kperf!();
    kperf.write("profile.yaml", SMALL_PROFILE);
    std::fs::create_dir(kperf.path("all")).unwrap();
    for name in ["all/a", "all/b"] {
        run(&kperf, name, &[]);
    }
    let valid = std::fs::read(kperf.path("all/b.json")).unwrap();
    std::fs::write(kperf.path("all/cut.json"), &valid[..valid.len() / 2]).unwrap();
    kperf.write("all/empty.json", "");
    kperf.write("all/notes.txt", "ignored");
    let text = String::from_utf8(valid).unwrap();
    kperf.write("all/v9.json", &text.replace("report/v1", "report/v9"));

    kperf
        .run(&["merge", "all/"])
        .assert_exit_code(1)
        .assert_stderr_contains(&[
            "all/cut.json: truncated or corrupt report",
            "all/empty.json: the report is empty",
            "all/v9.json: unsupported report schema `kperf-host/report/v9`",
            "3 of 5 reports cannot be merged; use --skip-bad",
        ]);
    let output = kperf
        .run(&["merge", "all", "--skip-bad", "--output", "json"])
        .assert_exit_code(0);
    let merged: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(merged["overall"]["sent"], 80);
    assert_eq!(merged["verdict"], "suspect");
    let absent = merged["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["code"] == "merge/absent")
        .count();
    assert_eq!(absent, 3);

    // Thresholds determine the exit code. Having no valid report to merge is an error.
    kperf
        .run(&["merge", "all/a.json", "--threshold", "sent >= 1000"])
        .assert_exit_code(3);
    kperf
        .run(&["merge", "all/cut.json", "all/none.json"])
        .assert_exit_code(1)
        .assert_stderr_contains(&[
            "all/none.json: cannot read the report",
            "no report can be merged (2 rejected)",
        ]);
    std::fs::create_dir(kperf.path("bare")).unwrap();
    kperf
        .run(&["merge", "bare"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["no .json or .json.gz files in directory bare"]);

    // Reports from different profiles are merged only with `--mixed`.
    run(&kperf, "other", &["--conns", "1"]);
    kperf
        .run(&["merge", "all/a.json", "other.json"])
        .assert_exit_code(1)
        .assert_stderr_contains(&[
            "other.json: phase `load` ran with conns = 1, but with 2 in all/a.json",
        ]);
    kperf
        .run(&["merge", "all/a.json", "other.json", "--mixed"])
        .assert_exit_code(0);
}

#[test]
fn variants_of_an_experiment_are_merged_only_with_mixed() {
    let kperf = kperf!();
    let run = |command_line: &str| kperf.run(&Vec::from_iter(command_line.split(' ')));
    let experiment = "run --plugin stale_get --sim=pods=0 --total 2";
    run(&format!(
        "{experiment} --vary name=node-0,node-1 --results-dir two"
    ))
    .assert_exit_code(0);
    run("merge two")
        .assert_exit_code(1)
        .assert_stderr_contains(&["name=node-0", "name=node-1", "--mixed"]);
    run("merge two --mixed").assert_exit_code(0);
    run(&format!(
        "{experiment} --vary name=node-0 --repeat 2 --results-dir one"
    ))
    .assert_exit_code(0);
    run("merge one").assert_exit_code(0);
}

#[test]
fn merge_rejects_tables_and_comparisons() {
    let kperf = kperf!();
    let run = |command_line: &str| kperf.run(&Vec::from_iter(command_line.split(' ')));
    run("run --plugin stale_get --sim --vary total=2,4 --threshold sent<3 --results-dir runs --output json=table.json")
        .assert_exit_code(3);
    let mut reports = std::fs::read_dir(kperf.path("runs"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.ends_with(".json"));
    let (a, b) = (reports.next().unwrap(), reports.next().unwrap());
    run(&format!(
        "compare runs/{a} runs/{b} --output json=comparison.json"
    ))
    .assert_exit_code(3);
    for file in ["table.json", "comparison.json"] {
        run(&format!("merge {file}"))
            .assert_exit_code(1)
            .assert_stderr_contains(&["a table or a comparison"]);
    }
}

#[test]
fn window_is_not_evaluated_on_requests_without_intervals() {
    let kperf = kperf!();
    kperf.write("profile.yaml", PROFILE);
    run(&kperf, "load", &[]);
    let mut report = kperf.json("load.json");
    let first = report["phases"][0]["name"].as_str().unwrap().to_owned();
    report["phases"][1]["settings"]["kind"] = "bulk".into();
    let intervals = report["intervals"].as_array_mut().unwrap();
    intervals.retain(|interval| interval["phase"] == *first);
    kperf.write("bulk.json", &report.to_string());
    let merge = |file: &str, suffix: &str| {
        kperf.run(&[
            "merge",
            file,
            &format!("--threshold=sent < 1000 over 1m{suffix}"),
        ])
    };
    merge("load.json", "").assert_exit_code(0);
    merge("bulk.json", &format!(" in \"{first}\"")).assert_exit_code(0);
    let output = merge("bulk.json", "").assert_exit_code(3);
    assert!(output.stdout.contains("RESULT: INCONCLUSIVE"), "{output:?}");
}

#[test]
fn summary_has_the_server_and_component_usage_of_each_run() {
    let kperf = kperf!();
    kperf.write("profile.yaml", PROFILE);
    for (name, cores) in [("a", 0.25), ("b", 0.75)] {
        run(&kperf, name, &[]);
        let file = format!("{name}.json");
        let mut report = kperf.json(&file);
        let metrics = report["metrics"].as_array_mut().unwrap();
        metrics.retain(|metric| !metric["name"].as_str().unwrap().starts_with("server_"));
        let (instance, component) = (
            json!({"instance": "api"}),
            json!({"component": "etcd", "statistic": "mean"}),
        );
        metrics.extend([
            json!({"name": "server_observed_time", "value": cores, "unit": "seconds", "labels": instance}),
            json!({"name": "server_cores_used", "value": cores, "unit": "cores", "labels": instance}),
            json!({"name": "component_cpu", "value": cores, "unit": "cores", "labels": component}),
        ]);
        kperf.write(&file, &report.to_string());
    }
    let summary = kperf
        .run(&["merge", "a.json", "b.json"])
        .assert_exit_code(0)
        .stdout;
    for (title, value) in [
        ("api (a.json)", "0.25"),
        ("api (b.json)", "0.75"),
        ("etcd (a.json)", "0.250"),
        ("etcd (b.json)", "0.750"),
    ] {
        let mut lines = summary.lines();
        assert!(
            lines.any(|line| line.contains(title) && line.contains(value)),
            "{title}: {summary}"
        );
    }
}

#[test]
fn merge_warns_if_a_threshold_passes_only_on_the_merged_data() {
    let kperf = kperf!();
    for output in ["--output=json=a.json", "--output=json=b.json"] {
        let run = "run --plugin=stale_get --set=name=node-0 --sim=nodes=1,pods=0 --total=2 --threshold=sent>=3";
        let _ = kperf
            .run(&Vec::from_iter(run.split(' ').chain([output])))
            .assert_exit_code(3);
    }
    let merged = kperf.run(&["merge", "a.json", "b.json"]);
    let text = merged.assert_exit_code(0).text();
    assert!(text.contains("but not in every run"), "{text}");
}

/// The name and the status of each threshold, including a benchmark's own.
pub(crate) fn threshold_rows(report: &Value) -> Vec<(String, ThresholdStatus)> {
    let report: kperf_report::Report = serde_json::from_value(report.clone()).unwrap();
    let rows = ThresholdRow::from_report(&report).into_iter();
    rows.map(|row| (row.name, row.status)).collect()
}

/// Merges two copies of a stored benchmark report, each changed by `edit`, in both orders.
fn assert_merged_rows(edit: impl Fn(usize, &mut Value), expected: &[(&str, ThresholdStatus)]) {
    let kperf = kperf!();
    let path = kperf_tests::repo_root().join("tests/data/summary/benchmark.json");
    let mut report: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    report["answer"] = json!({"outcome": "missed", "message": ""});
    for (index, name) in ["a.json", "b.json"].into_iter().enumerate() {
        report["run_id"] = json!(name);
        report["thresholds"] = json!([]);
        edit(index, &mut report);
        kperf.write(name, &report.to_string());
    }
    for [first, second] in [["a.json", "b.json"], ["b.json", "a.json"]] {
        let _ = kperf
            .run(&["merge", first, second, "--output=json=m.json"])
            .assert_exit_code(3);
        let mut rows = threshold_rows(&kperf.json("m.json"));
        rows.sort();
        let rows = Vec::from_iter(rows.iter().map(|(name, status)| (&**name, *status)));
        assert_eq!(rows, expected);
    }
}

#[test]
fn merge_keeps_the_worst_result_of_each_threshold_of_a_benchmark() {
    let own_thresholds = [
        ("a", [Failed, Failed]),
        ("a", [Failed, Passed]),
        ("b", [Passed, Failed]),
        ("c", [NotEvaluated, Failed]),
        ("d", [Passed, NotEvaluated]),
        ("e", [Passed, Passed]),
    ];
    let edit = |run: usize, report: &mut Value| {
        let mut findings =
            vec![json!({"severity": "error", "code": "benchmark/failed", "message": "failed"})];
        let mut subjects = json!({});
        for (index, (subject, statuses)) in own_thresholds.iter().enumerate() {
            let (severity, code) = match statuses[run] {
                Failed => ("error", "threshold-exceeded"),
                NotEvaluated => ("warning", "threshold/not-evaluated"),
                Passed => ("info", "threshold-passed"),
            };
            let message = format!("result {index}");
            subjects[&message] = json!(subject);
            findings.push(json!({"severity": severity, "code": code, "message": message}));
        }
        report["findings"] = json!(findings);
        report["documents"] =
            json!([{"name": "finding-subjects", "labels": {}, "text": subjects.to_string()}]);
    };
    let expected = own_thresholds.map(|(subject, [a, b])| (subject, a.min(b)));
    assert_merged_rows(edit, &expected);
}

/// Neither result has a value, so only the code shows that one of them is a failure.
#[test]
fn failed_window_outweighs_an_inconclusive_window() {
    const WINDOW: &str = "response p99 <= 1ms over 5s";
    let edit = |run: usize, report: &mut Value| {
        report["thresholds"] = json!([{"expression": WINDOW, "measured": null, "limit": 0.001,
            "unit": "seconds", "passed": false, "reason": "a later wording"}]);
        let code = ["generator-saturated", "no-success"][run];
        report["documents"] =
            json!([{"name": "threshold-code", "labels": {"index": "0"}, "text": code}]);
    };
    assert_merged_rows(edit, &[(WINDOW, Failed)]);
}

#[test]
fn merge_does_not_duplicate_the_runners_metric() {
    let kperf = kperf!();
    let path = kperf_tests::repo_root().join("tests/data/summary/runner-group.json");
    let _ = kperf.run(&["merge", path.to_str().unwrap(), "--output=json=m.json"]);
    let merged = kperf.json("m.json");
    let counts = kperf_tests::report_assertions::metrics(&merged, "runners");
    assert_eq!(counts.len(), 1, "{counts:?}");
}

#[test]
fn run_that_did_not_start_merges_in_any_position() {
    let kperf = kperf!();
    kperf.write("profile.yaml", PROFILE);
    run(&kperf, "good", &[]);
    let _ = kperf
        .run(&[
            "run",
            "profile.yaml",
            "--kubeconfig=missing",
            "--label=job=b",
            "-o",
            "bad.json",
        ])
        .assert_exit_code(4);
    assert_eq!(kperf.json("bad.json")["labels"]["job"], "b");
    for [first, second] in [["good.json", "bad.json"], ["bad.json", "good.json"]] {
        let _ = kperf
            .run(&["merge", first, second, "-o", "all.json"])
            .assert_exit_code(4);
        assert_eq!(kperf.json("all.json")["overall"]["sent"], 90);
    }
}

#[test]
fn results_that_are_not_pooled_keep_the_worst_run() {
    let kperf = kperf!();
    kperf.write(
        "queries.yaml",
        "settle: 0s\nqueries: [{name: ratio, expr: a, thresholds: ['< 1']}]",
    );
    for (value, code) in [("0", 0), ("NaN", 3)] {
        let response = json!({"status": "success", "data": {"resultType": "vector", "result": [{"metric": {}, "value": [0, value]}]}});
        let server =
            kperf_tests::metrics_endpoint::MetricsEndpoint::start(move |_| response.to_string());
        let command = format!(
            "run --plugin=stale_get --sim --total=5 --queries=queries.yaml --prometheus=http://127.0.0.1:{} -o {value}.json",
            server.port()
        );
        let _ = kperf
            .run(&Vec::from_iter(command.split(' ')))
            .assert_exit_code(code);
    }
    let text = kperf
        .run(&["merge", "0.json", "NaN.json"])
        .assert_exit_code(3)
        .text();
    assert!(!text.contains("server-side  "), "{text}");
}
