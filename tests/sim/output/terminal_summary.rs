//! The terminal summary: snapshots, the width of 80 columns, and the result line.
//!
//! The snapshots in `tests/data/golden/summary` render the stored reports in `tests/data/summary`. Set `KPERF_BLESS=1`
//! to regenerate them.

use kperf_tests::{ChildProcess, Kperf, ProcessOutput, kperf, repo_root};
use serde_json::Value;

use crate::output::golden_output::assert_golden;

const LOAD: [&str; 6] = ["run", "--plugin", "stale_get", "--sim", "--total", "5"];

fn data_path(name: &str) -> String {
    let path = repo_root().join("tests/data").join(name);
    path.to_str().unwrap().to_owned()
}

/// Asserts that the summary fits 80 columns, and that its last line is the only result line. Returns that line.
#[track_caller]
fn result_line(summary: &str) -> &str {
    for line in summary.lines() {
        // A line may be wider if its value is a single word, such as a URL.
        let longest_word = line.split(' ').map(|word| word.chars().count()).max();
        assert!(
            line.chars().count() <= 80 || longest_word > Some(64),
            "{line}\n{summary}"
        );
    }
    assert!(!summary.contains('\x1b'), "{summary:?}");
    assert_eq!(summary.matches("RESULT:").count(), 1, "{summary}");
    summary.lines().last().unwrap()
}

#[track_caller]
fn assert_snapshot(name: &str, output: &ProcessOutput) {
    assert!(
        result_line(&output.stdout).starts_with("RESULT: "),
        "{output:?}"
    );
    assert_golden(&format!("summary/{name}.txt"), &output.stdout);
}

#[test]
fn stored_reports_match_snapshots() {
    let kperf = kperf!();
    for (name, code) in [
        ("load", 3),
        ("benchmark", 0),
        ("incident", 0),
        ("search", 0),
        ("runner-group", 0),
    ] {
        let report = data_path(&format!("summary/{name}.json"));
        assert_snapshot(
            name,
            &kperf.run(&["report", &report]).assert_exit_code(code),
        );
        let verbose = kperf.run(&["report", &report, "-v"]).assert_exit_code(code);
        if name == "load" {
            assert_snapshot("load-verbose", &verbose);
        }
        result_line(&verbose.stdout);
        assert_eq!(verbose.stdout.contains("10 worst"), name == "benchmark");
    }
}

#[test]
fn network_run_matches_snapshot() {
    let results = data_path("released/2026-12-26/net/results.json");
    let tolerance = "loopback6 within 10% of loopback";
    let output = kperf!().run(&["net", "report", &results, "--tolerance", tolerance]);
    assert_snapshot("network", &output.assert_exit_code(3));
}

/// Writes a copy of the stored load report as the run of one day, with its overall response times multiplied by `factor`.
fn write_scaled_run(kperf: &Kperf, directory: &str, day: u64, factor: f64) {
    let text = std::fs::read_to_string(data_path("summary/load.json")).unwrap();
    let mut report: Value = serde_json::from_str(&text).unwrap();
    report["run_id"] = format!("run-{day}").into();
    report["start"] = format!("2026-01-{day:02}T00:00:00Z").into();
    report["start_unix_us"] = ((1_767_139_200 + day * 86_400) * 1_000_000).into();
    // Identical values would have a confidence interval that depends on rounding errors.
    let noise = 1.0 + (day % 3) as f64 / 100.0;
    report["metrics"] = Value::Array(Vec::new());
    for (series, factor) in [("overall", factor), ("series/0", 1.0), ("series/1", 1.0)] {
        let pointer = format!("/phases/0/{series}/response_time/percentiles_ns");
        let percentiles = report.pointer_mut(&pointer).unwrap();
        for value in percentiles.as_object_mut().unwrap().values_mut() {
            *value = ((value.as_f64().unwrap() * factor * noise) as u64).into();
        }
    }
    kperf.write(&format!("{directory}/{day:02}.json"), &report.to_string());
}

#[test]
fn comparison_and_history_match_snapshots() {
    let kperf = kperf!();
    for day in 1..=5 {
        write_scaled_run(&kperf, "before", day, 1.0);
        write_scaled_run(&kperf, "after", day + 5, 3.0);
    }
    let compared = kperf.run(&["compare", "before", "after"]);
    assert_snapshot("comparison", &compared.assert_exit_code(3));
    let history = kperf.run(&["compare", "--history", "before", "after"]);
    assert_snapshot("history", &history.assert_exit_code(3));

    let markdown = kperf.run(&["compare", "--markdown", "before", "after"]);
    assert!(!markdown.stdout.contains("RESULT"), "{markdown:?}");
    markdown.assert_stderr_contains(&["RESULT: FAIL"]);
}

#[test]
fn result_line_agrees_with_exit_code() {
    let kperf = kperf!();
    for (threshold, code, expected) in [
        (None, 0, "RESULT: COMPLETED"),
        (
            Some("server_cores >= 1"),
            0,
            "RESULT: PASS (1 of 1 threshold passed)",
        ),
        (
            Some("server_cores < 0"),
            3,
            "RESULT: FAIL (1 of 1 threshold failed, exit code 3)",
        ),
        (
            Some("server_etcd_requests > 0"),
            3,
            "RESULT: INCONCLUSIVE (1 of 1 threshold not evaluated, exit code 3)",
        ),
    ] {
        let mut args = LOAD.to_vec();
        args.extend(
            threshold
                .into_iter()
                .flat_map(|threshold| ["--threshold", threshold]),
        );
        let output = kperf.run(&args).assert_exit_code(code);
        assert!(
            result_line(&output.stdout).starts_with(expected),
            "{}",
            output.stdout
        );
        assert_eq!(output.stdout.contains("FAIL"), expected.contains("FAIL"));
    }
}

#[test]
fn result_line_reports_that_no_request_succeeded() {
    let args = [
        &LOAD[..],
        &["--sim-faults=5xx=1", "--threshold=errors ratio <= 100%"],
    ]
    .concat();
    let output = kperf!().run(&args).assert_exit_code(3);
    assert_eq!(
        result_line(&output.stdout),
        "RESULT: INCONCLUSIVE (no request succeeded, exit code 3)"
    );
    assert!(!output.stdout.contains("underestimated"), "{output:?}");
}

#[test]
fn threshold_without_samples_describes_what_the_report_has() {
    let kperf = kperf!();
    let incident = data_path("summary/incident.json");
    for (threshold, expected) in [
        (
            r#"response{name="reads"} p99 < 1s"#,
            r#"use `in "reads before"` or `in "reads during"` or `in "reads after"`"#,
        ),
        (
            r#"errors{name="writes"} ratio < 1%"#,
            r#"the label `name` has only these values: "GET /"#,
        ),
        (
            r#"server_latency{quantile="0.999"} < 1s"#,
            r#"the label `quantile` has only these values: "0.5", "0.9", "0.99""#,
        ),
        (
            r#"response{zone="a"} p99 < 1s"#,
            "the metric has no label `zone`",
        ),
        (
            r#"server_memory{when="max"} < 4GiB"#,
            "the report has no metric `server_memory`; docs/reference/metrics.md",
        ),
    ] {
        let args = ["merge", &incident, "--threshold", threshold];
        let output = kperf.run(&args).assert_exit_code(3);
        let unwrapped = Vec::from_iter(output.stdout.split_whitespace()).join(" ");
        assert!(unwrapped.contains(expected), "{}", output.stdout);
    }
}

#[test]
fn real_benchmarks_fit_80_columns() {
    for file in ["clusterloader2/config.yaml", "kube-burner/density.yml"] {
        let file = repo_root().join("examples/workloads").join(file);
        let output = kperf!().run(&["run", file.to_str().unwrap(), "--sim"]);
        assert!(
            result_line(&output.stdout).starts_with("RESULT: "),
            "{output:?}"
        );
    }
}

#[test]
fn several_files_have_one_result_line() {
    let kperf = kperf!();
    for (name, threshold) in [
        ("a.yaml", "server_cores < 0"),
        ("b.yaml", "server_cores > 0"),
    ] {
        let requests = "[{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]";
        let profile = format!(
            "version: 1\nthresholds: ['{threshold}']\nspec: {{total: 5, requests: {requests}}}\n"
        );
        kperf.write(name, &profile);
    }
    let output = kperf
        .run(&["run", "a.yaml", "b.yaml", "--sim"])
        .assert_exit_code(3);
    assert_eq!(
        result_line(&output.stdout),
        "RESULT: FAIL (1 of 2 runs failed, exit code 3)"
    );
}

#[test]
fn interrupted_run_is_an_error() {
    let kperf = kperf!();
    let mut run = kperf.start_load(&[&LOAD[..4], &["--rate", "5", "--duration", "10m"]].concat());
    run.interrupt();
    let output = run.wait().assert_exit_code(130);
    assert_eq!(
        result_line(&output.stdout),
        "RESULT: ERROR (interrupted, exit code 130)"
    );
}

#[test]
fn recorded_errors_have_their_exit_codes() {
    let kperf = kperf!();
    let text = std::fs::read_to_string(data_path("summary/benchmark.json")).unwrap();
    let mut report: Value = serde_json::from_str(&text).unwrap();
    for (outcome, code, reason) in [
        ("incomplete", 1, "results are missing"),
        ("unreachable", 4, "cannot use the target"),
        ("failed", 5, "the benchmark could not finish"),
        ("left-behind", 7, "objects are left over"),
    ] {
        report["answer"]["outcome"] = outcome.into();
        kperf.write("r.json", &report.to_string());
        let output = kperf.run(&["report", "r.json"]).assert_exit_code(code);
        assert_eq!(
            result_line(&output.stdout),
            format!("RESULT: ERROR ({reason}, exit code {code})")
        );
    }
}

#[test]
#[cfg(target_os = "linux")]
fn unwritable_output_is_an_error() {
    let kperf = kperf!();
    let expected = "RESULT: ERROR (an output could not be written, exit code 6)";
    let output = kperf.run(&[&LOAD[..], &["--output", "json=/dev/full"]].concat());
    assert_eq!(result_line(&output.assert_exit_code(6).stdout), expected);

    let mut command = kperf.command(&LOAD);
    let full = std::fs::File::options().write(true).open("/dev/full");
    command
        .stdout(full.unwrap())
        .stderr(std::process::Stdio::piped());
    let output = ChildProcess::spawn(command).wait().assert_exit_code(6);
    assert_eq!(output.stderr.lines().last(), Some(expected));
}

#[test]
fn result_line_stays_out_of_machine_readable_output() {
    let output = kperf!().run(&[&LOAD[..], &["--output", "json"]].concat());
    serde_json::from_str::<Value>(&output.stdout).unwrap();
    let last_line = output.stderr.lines().last().unwrap();
    assert!(last_line.starts_with("RESULT: COMPLETED"), "{last_line}");
}

#[test]
fn run_names_the_files_that_it_wrote() {
    let kperf = kperf!();
    let outputs = [
        "-o",
        "json",
        "-o",
        "r.html",
        "-o",
        "r.md",
        "-o",
        "csv=/dev/null",
    ];
    let output = kperf.run(&[&LOAD[..], &outputs].concat());
    serde_json::from_str::<Value>(&output.stdout).unwrap();
    output.assert_stderr_contains(&["\nwrote r.html, r.md\nRESULT: "]);
    assert!(!kperf.run(&LOAD).stderr.contains("wrote"));
}

#[test]
fn summary_marks_only_unoptimised_builds() {
    let output = kperf!().run(&["run", "--plugin", "stale_get", "--sim", "--total", "1"]);
    let summary = output.assert_exit_code(0).stdout;
    assert_eq!(
        summary.contains("unoptimised"),
        cfg!(debug_assertions),
        "{summary}"
    );
    assert_eq!(
        summary.contains("only the engine is optimised"),
        kperf_tests::profile_directory() == "quick",
        "{summary}"
    );
}
