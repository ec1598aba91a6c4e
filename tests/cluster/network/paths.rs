//! Comparison of traffic paths, and parameter sweeps with `--vary`.

use kperf_tests::{kperf, report::metrics, skip_without};
use serde_json::Value;

use super::net_run;

/// Compares two paths. Then evaluates the saved results file again, both unchanged and in the format of other programs.
#[test]
fn paths_are_compared_now_and_later() {
    if skip_without(&["iperf3"]) {
        return;
    }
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
        "--tolerance",
        "loopback6 within 99.9% of loopback",
    ];
    let ran = net_run(&kperf, "iperf3-tcp", &arguments).expect(0);
    for path in ["loopback", "loopback6"] {
        let title =
            format!("bits_per_second by {path}: mean of 2 samples ±95 % confidence interval");
        assert!(ran.stdout.contains(&title), "{}", ran.stdout);
    }
    assert!(
        ran.stdout
            .contains("tolerance PASS  loopback6 within 99.9% of loopback: worker-2 → worker-1: "),
        "{}",
        ran.stdout
    );
    let report = kperf.json("r.json");
    let threshold = &report["thresholds"][0];
    assert_eq!(threshold["passed"], true, "{threshold}");
    assert_eq!(threshold["unit"], "ratio");
    let means = metrics(&report, "network_bandwidth_bits_per_second");
    let of = |path: &str| {
        let mut of = means
            .iter()
            .filter(|metric| metric["labels"]["traffic_path"] == path);
        of.next().unwrap()["value"].as_f64().unwrap()
    };
    let ratio = of("loopback6") / of("loopback");
    assert!((threshold["measured"].as_f64().unwrap() - ratio).abs() < 1e-9);
    assert_eq!(
        metrics(&report, "network_bandwidth_bits_per_second_ci95").len(),
        2
    );

    // One of the two paths is slower, so exactly one of the 0% tolerances fails.
    let slower = kperf
        .run(&[
            "net",
            "report",
            "results.json",
            "--output",
            "json=later.json",
            "--tolerance",
            "loopback6 within 0% of loopback",
            "--tolerance",
            "loopback within 0% of loopback6",
            "--tolerance",
            "pod within 10% of loopback",
        ])
        .expect(3);
    assert_eq!(
        slower.stdout.matches("tolerance PASS").count(),
        1,
        "{}",
        slower.stdout
    );
    assert_eq!(
        slower.stdout.matches("tolerance FAIL").count(),
        2,
        "{}",
        slower.stdout
    );
    assert!(
        slower
            .stdout
            .contains("not measured: nothing was measured on path pod"),
        "{}",
        slower.stdout
    );
    let later = kperf.json("later.json");
    assert_eq!(later["metrics"], report["metrics"]);
    let unmeasured = &later["thresholds"][2];
    assert_eq!(
        (&unmeasured["passed"], &unmeasured["measured"]),
        (&Value::Bool(false), &Value::Null)
    );

    // Results files of other programs have no parsed metrics, so the raw tool output is parsed.
    let mut theirs = kperf.json("results.json");
    let tasks = theirs["results"].take();
    let tasks: Vec<Value> = tasks
        .as_array()
        .unwrap()
        .iter()
        .map(|one| serde_json::json!({"output": one["output"], "task": one["task"]}))
        .collect();
    kperf.write(
        "external.json",
        &serde_json::json!({ "results": tasks }).to_string(),
    );
    kperf
        .run(&["net", "report", "external.json"])
        .expect(2)
        .says(&["external.json", "--benchmark"]);
    let report = ["net", "report", "external.json", "--benchmark"];
    let ran = kperf
        .run(
            &[
                &report[..],
                &["iperf3-tcp", "--output", "json=external-report.json"],
            ]
            .concat(),
        )
        .expect(0);
    assert!(ran.stdout.contains("mean of 4 samples"), "{}", ran.stdout);
    let read = kperf.json("external-report.json");
    let read = metrics(&read, "network_bandwidth_bits_per_second");
    let mean = (of("loopback") + of("loopback6")) / 2.0;
    assert_eq!(read.len(), 1);
    assert!((read[0]["value"].as_f64().unwrap() / mean - 1.0).abs() < 1e-9);
    // Output of a different tool produces errors, never metrics.
    let ran = kperf.run(&[&report[..], &["qperf-tcp"]].concat()).expect(1);
    assert!(ran.stdout.contains("malformed"), "{}", ran.stdout);
}

/// Varies the parallel streams and the write size of the real iperf3 for one selected pair.
#[test]
fn a_matrix_of_streams_and_sizes() {
    if skip_without(&["iperf3"]) {
        return;
    }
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
    let ran = net_run(&kperf, "iperf3-tcp", &arguments).expect(0);
    let results = kperf.json("results.json");
    let mut seen = Vec::new();
    for result in results["results"].as_array().unwrap() {
        let output: Value = serde_json::from_str(result["output"].as_str().unwrap()).unwrap();
        let test = &output["start"]["test_start"];
        seen.push((
            result["variant"].as_str().unwrap().to_owned(),
            test["num_streams"].as_u64().unwrap(),
            test["blksize"].as_u64().unwrap(),
        ));
    }
    seen.sort();
    let expected = [(1, 1_024), (1, 65_536), (3, 1_024), (3, 65_536)];
    let expected = expected.map(|(streams, size)| {
        (
            format!("streams={streams} writeSizeBytes={size}"),
            streams,
            size,
        )
    });
    assert_eq!(seen, expected);
    for (variant, ..) in &expected {
        assert!(
            ran.stdout.contains(&format!("by loopback, {variant}\n")),
            "{}",
            ran.stdout
        );
    }
}
