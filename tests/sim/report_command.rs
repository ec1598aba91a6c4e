//! `report` renders saved reports of every release.

use std::path::PathBuf;

use kperf_tests::{kperf, repo_root};
use serde_json::{Value, json};

fn released(path: &str) -> PathBuf {
    repo_root().join("tests/data/released").join(path)
}

fn read(path: &str) -> Value {
    serde_json::from_slice(&std::fs::read(released(path)).unwrap()).unwrap()
}

#[test]
fn renders_released_reports_unchanged_with_their_exit_code() {
    let kperf = kperf!();
    let names = ["load", "benchmark", "merged", "network", "refused"];
    let releases = [
        ("2026-12-24", &names[..]),
        ("2026-12-26", &names),
        ("2026-12-26", &["incident", "search"]),
    ];
    for (release, names) in releases {
        for name in names {
            let path = format!("{release}/reports/{name}.json");
            let file = released(&path);
            let arguments = [
                "report",
                file.to_str().unwrap(),
                "-o",
                "copy.json",
                "-o",
                "html=page.html",
            ];
            let output = kperf.run(&arguments);
            let expected = if *name == "refused" { 3 } else { 0 };
            assert_eq!(output.code, Some(expected), "{path}: {}", output.stderr);
            assert!(
                output.stdout.contains("RESULT: "),
                "{path}: {}",
                output.stdout
            );
            let (original, copy) = (read(&path), kperf.json("copy.json"));
            for key in [
                "run_id",
                "host_version",
                "overall",
                "series",
                "thresholds",
                "intervals",
            ] {
                assert_eq!(copy[key], original[key], "{path}: {key}");
            }
            assert!(copy["answer"]["outcome"].is_string(), "{path}");
            assert!(original["answer"].is_null() || original["answer"] == copy["answer"]);
            let page = std::fs::read_to_string(kperf.path("page.html")).unwrap();
            assert!(
                page.contains(original["run_id"].as_str().unwrap()),
                "{path}"
            );
        }
    }
}

#[test]
fn reads_standard_input_and_keeps_standard_output_for_the_exporter() {
    let path = "2026-12-26/reports/load.json";
    let kperf = kperf!();
    let mut command = kperf.command(&["report", "-", "--output", "json"]);
    let output = command
        .stdin(std::fs::File::open(released(path)).unwrap())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let copy: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(copy["run_id"], read(path)["run_id"]);
}

#[test]
fn renders_network_results_like_net_report() {
    let kperf = kperf!();
    for release in ["2026-12-24", "2026-12-26"] {
        let file = released(&format!("{release}/net/results.json"));
        let file = file.to_str().unwrap();
        let _ = kperf
            .run(&["report", file, "-o", "a.json"])
            .assert_exit_code(0);
        let _ = kperf
            .run(&["net", "report", file, "-o", "b.json"])
            .assert_exit_code(0);
        assert_eq!(
            kperf.json("a.json")["metrics"],
            kperf.json("b.json")["metrics"]
        );
    }
}

#[test]
fn unknown_result_is_not_a_success() {
    let kperf = kperf!();
    let mut report = read("2026-12-26/reports/load.json");
    report["answer"]["outcome"] = json!("from-a-later-version");
    kperf.write("report.json", &report.to_string());
    let _ = kperf.run(&["report", "report.json"]).assert_exit_code(1);
}

#[test]
fn explains_files_that_are_not_reports() {
    let kperf = kperf!();
    let valid = read("2026-12-26/reports/load.json").to_string();
    for (text, expected) in [
        ("", "empty"),
        ("version: 1", "not a JSON object"),
        ("{}", "no `schema` field"),
        (r#"{"totalReceivedBytes": 1}"#, "kperf's JSON format"),
        (r#"{"results": []}"#, "net report FILE --benchmark TOOL"),
        (
            r#"{"schema": "kperf-host/report/v1"}"#,
            "corrupt report: missing field",
        ),
        (
            &valid.replace("report/v1", "report/v9"),
            "unsupported report schema",
        ),
        (&valid[..100], "truncated"),
    ] {
        kperf.write("bad.json", text);
        let output = kperf.run(&["report", "bad.json"]).assert_exit_code(2);
        output.assert_stderr_contains(&["bad.json", expected]);
    }
    for (path, expected) in [("missing.json", "missing.json"), (".", "kperf-host merge")] {
        let output = kperf.run(&["report", path]).assert_exit_code(2);
        output.assert_stderr_contains(&[expected]);
    }
}
