//! Comparison of traffic paths, and parameter sweeps with `--vary`.

use kperf_tests::{kperf, report_assertions::metrics, require_programs};
use serde_json::Value;

use super::net_run;

/// Compares two paths. Then evaluates the saved results file again, both unchanged and in the format of other programs.
#[test]
#[ignore = "needs iperf3"]
fn net_run_and_net_report_evaluate_tolerances_between_network_paths() {
    require_programs(&["iperf3"]);
    let kperf = kperf!();
    let arguments = [
        "--path",
        "loopback,loopback6",
        "--client-worker",
        "worker-2",
        "--samples",
        "2",
        "--results",
        "results.json",
        "--output",
        "json=r.json",
        // Two samples on a busy machine rule out nothing.
        "--fail-on-inconclusive=false",
        "--tolerance",
        "loopback6 within 99.9% of loopback",
    ];
    let output = net_run(&kperf, "iperf3-tcp", &arguments).assert_exit_code(0);
    for path in ["loopback", "loopback6"] {
        let title =
            format!("bits_per_second by {path} mean of 2 samples ± 95% confidence interval");
        assert!(output.text().contains(&title), "{}", output.stdout);
    }
    assert!(
        output
            .text()
            .contains("PASS loopback6 within 99.9% of loopback: worker-2 → worker-1 "),
        "{}",
        output.stdout
    );
    let report = kperf.json("r.json");
    let threshold = &report["thresholds"][0];
    assert_eq!(threshold["passed"], true, "{threshold}");
    assert_eq!(threshold["unit"], "ratio");
    let means = metrics(&report, "network_bandwidth_bits_per_second");
    let mean_on_path = |path: &str| {
        let mut matching = means
            .iter()
            .filter(|metric| metric["labels"]["traffic_path"] == path);
        matching.next().unwrap()["value"].as_f64().unwrap()
    };
    let ratio = mean_on_path("loopback6") / mean_on_path("loopback");
    assert!((threshold["measured"].as_f64().unwrap() - ratio).abs() < 1e-9);
    assert_eq!(
        metrics(&report, "network_bandwidth_bits_per_second_ci95").len(),
        2
    );

    // One of the two paths is slower, so exactly one of the 0% tolerances fails.
    let report_output = kperf
        .run(&[
            "net",
            "report",
            "results.json",
            "--output",
            "json=later.json",
            "--fail-on-inconclusive=false",
            "--tolerance",
            "loopback6 within 0% of loopback",
            "--tolerance",
            "loopback within 0% of loopback6",
            "--tolerance",
            "pod within 10% of loopback",
        ])
        .assert_exit_code(3);
    assert_eq!(
        report_output.stdout.matches("\n  PASS  ").count(),
        1,
        "{}",
        report_output.stdout
    );
    assert_eq!(
        report_output.stdout.matches("\n  FAIL  ").count(),
        1,
        "{}",
        report_output.stdout
    );
    assert!(
        report_output
            .text()
            .contains("NOT EVALUATED pod within 10% of loopback"),
        "{}",
        report_output.stdout
    );
    let later_report = kperf.json("later.json");
    assert_eq!(later_report["metrics"], report["metrics"]);
    let unmeasured = &later_report["thresholds"][2];
    assert_eq!(
        (&unmeasured["passed"], &unmeasured["measured"]),
        (&Value::Bool(false), &Value::Null)
    );

    // Results files of other programs have no parsed metrics, so the raw tool output is parsed.
    let mut external_results = kperf.json("results.json");
    let tasks: Vec<Value> = external_results["results"]
        .take()
        .as_array()
        .unwrap()
        .iter()
        .map(|result| serde_json::json!({"output": result["output"], "task": result["task"]}))
        .collect();
    kperf.write(
        "external.json",
        &serde_json::json!({ "results": tasks }).to_string(),
    );
    kperf
        .run(&["net", "report", "external.json"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["external.json", "--benchmark"]);
    let report_args = ["net", "report", "external.json", "--benchmark"];
    let output = kperf
        .run(
            &[
                &report_args[..],
                &["iperf3-tcp", "--output", "json=external-report.json"],
            ]
            .concat(),
        )
        .assert_exit_code(0);
    assert!(
        output.text().contains("mean of 4 samples"),
        "{}",
        output.stdout
    );
    let external_report = kperf.json("external-report.json");
    let bandwidths = metrics(&external_report, "network_bandwidth_bits_per_second");
    let mean = (mean_on_path("loopback") + mean_on_path("loopback6")) / 2.0;
    assert_eq!(bandwidths.len(), 1);
    assert!((bandwidths[0]["value"].as_f64().unwrap() / mean - 1.0).abs() < 1e-9);
    // Output of a different tool produces errors, never metrics.
    let output = kperf
        .run(&[&report_args[..], &["qperf-tcp"]].concat())
        .assert_exit_code(1);
    assert!(output.stdout.contains("malformed"), "{}", output.stdout);
}

/// Varies the parallel streams and the write size of the real iperf3 for one selected pair.
#[test]
#[ignore = "needs iperf3"]
fn vary_flag_runs_every_parameter_combination() {
    require_programs(&["iperf3"]);
    let kperf = kperf!();
    let arguments = [
        "--client-worker",
        "worker-1",
        "--vary",
        "streams=1,3",
        "--vary",
        "writeSizeBytes=1024,65536",
        "--results",
        "results.json",
    ];
    let output = net_run(&kperf, "iperf3-tcp", &arguments).assert_exit_code(0);
    let results = kperf.json("results.json");
    let mut actual = Vec::new();
    for result in results["results"].as_array().unwrap() {
        let iperf_output: Value = serde_json::from_str(result["output"].as_str().unwrap()).unwrap();
        let test = &iperf_output["start"]["test_start"];
        actual.push((
            result["variant"].as_str().unwrap().to_owned(),
            test["num_streams"].as_u64().unwrap(),
            test["blksize"].as_u64().unwrap(),
        ));
    }
    actual.sort();
    let expected = [(1, 1_024), (1, 65_536), (3, 1_024), (3, 65_536)];
    let expected = expected.map(|(streams, size)| {
        (
            format!("streams={streams} writeSizeBytes={size}"),
            streams,
            size,
        )
    });
    assert_eq!(actual, expected);
    for (variant, ..) in &expected {
        assert!(
            output.text().contains(&format!("by loopback, {variant} ")),
            "{}",
            output.stdout
        );
    }
}
