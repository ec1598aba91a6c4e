//! `report` renders saved reports of every release.

use std::path::PathBuf;

use kperf_tests::{Kperf, kperf, repo_root};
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
            for key in ["run_id", "host_version", "overall", "series", "thresholds"] {
                assert_eq!(copy[key], original[key], "{path}: {key}");
            }
            let intervals = |report: &Value| report["intervals"].as_array().map(Vec::len);
            assert_eq!(intervals(&copy), intervals(&original), "{path}");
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

/// Renders a report, and checks that the terminal, Markdown and HTML outputs show `word`. Returns these outputs.
fn assert_result(kperf: &Kperf, report: &Value, word: &str) -> [String; 3] {
    kperf.write("saved.json", &report.to_string());
    let exit_code = if matches!(word, "PASS" | "COMPLETED") {
        0
    } else {
        3
    };
    let output = kperf
        .run(&["report", "saved.json", "-o", "out.md", "-o", "out.html"])
        .assert_exit_code(exit_code);
    let [markdown, html] =
        ["out.md", "out.html"].map(|name| std::fs::read_to_string(kperf.path(name)).unwrap());
    for (text, expected) in [
        (
            output.stdout.lines().last().unwrap(),
            format!("RESULT: {word}"),
        ),
        (markdown.lines().next().unwrap(), format!(" {word}: ")),
        (html.as_str(), format!("<h2>{word}</h2>")),
    ] {
        assert!(
            text.contains(&expected),
            "{}: `{expected}` is not in {text}",
            report["run_id"]
        );
    }
    [output.stdout, markdown, html]
}

#[test]
fn all_formats_show_the_same_result_for_released_reports() {
    let kperf = kperf!();
    let mut checked = 0;
    for release in std::fs::read_dir(released("")).unwrap() {
        let reports = std::fs::read_dir(release.unwrap().path().join("reports"));
        for file in reports.into_iter().flatten() {
            let path = file.unwrap().path();
            let word = match path.file_stem().unwrap().to_str().unwrap() {
                "report-v1.schema" => continue,
                "benchmark" | "check" | "flow" | "incident" | "loads" | "observed" | "operator"
                | "ramp" | "search" | "windows" | "workflow" => "PASS",
                "refused" => "INCONCLUSIVE",
                _ => "COMPLETED",
            };
            let report = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
            let [_, _, html] = assert_result(&kperf, &report, word);
            assert!(html.contains("<dt>") && html.contains("<table"), "{html}");
            checked += 1;
        }
    }
    assert!(checked >= 12, "{checked}");
}

#[test]
fn thresholds_of_earlier_releases_have_the_same_status_in_all_formats() {
    let kperf = kperf!();
    let mut report = read("2026-12-24/reports/load.json");
    report["verdict"] = json!("certified");
    report["thresholds"] = json!([{"expression": "response p99 <= 1ms", "measured": 0.5,
        "limit": 0.001, "unit": "seconds", "passed": false}]);
    for text in assert_result(&kperf, &report, "FAIL") {
        assert!(!text.contains("NOT EVALUATED"), "{text}");
    }
    report["verdict"] = json!("invalid");
    report["answer"] = json!({"outcome": "no-answer", "message": ""});
    report["thresholds"][0]["reason"] = json!("the load generator was the limit, not the server");
    for text in assert_result(&kperf, &report, "INCONCLUSIVE") {
        assert!(text.contains("NOT EVALUATED"), "{text}");
    }
}

#[test]
fn threshold_code_is_independent_of_the_wording() {
    let kperf = kperf!();
    let mut report = read("2026-12-24/reports/load.json");
    report["answer"] = json!({"outcome": "no-answer", "message": ""});
    report["thresholds"] = json!([{"expression": "response p99 <= 1ms over 5s", "measured": 0.5,
        "limit": 0.001, "unit": "seconds", "passed": false, "reason": "a later wording"}]);
    report["documents"] = json!([{"name": "threshold-code", "labels": {"index": "0"}, "text": "generator-saturated"}]);
    for text in assert_result(&kperf, &report, "INCONCLUSIVE") {
        assert!(text.contains("NOT EVALUATED"), "{text}");
    }
    kperf.write("coded.json", &report.to_string());
    kperf
        .run(&["merge", "coded.json", "--output", "json=merged.json"])
        .assert_exit_code(3);
    assert_eq!(kperf.json("merged.json")["documents"], report["documents"]);
}

#[test]
fn failed_generator_plugin_is_not_shown_as_saturation() {
    let kperf = kperf!();
    let mut report = read("2026-12-24/reports/load.json");
    report["verdict"] = json!("invalid");
    report["ended"] = json!("failed");
    report["phases"][0]["ended"] = json!("failed");
    report["findings"] = json!([{"severity": "error", "code": "plugin/trap", "message": "a trap"}]);
    kperf.write("failed.json", &report.to_string());
    let threshold = "--threshold=response p99 < 1m";
    let _ = kperf.run(&["merge", "failed.json", threshold, "--output=json=m.json"]);
    let merged = kperf.json("m.json");
    assert_eq!(merged["documents"][0]["text"], "generator-failed");
    let summary = kperf.run(&["report", "m.json"]).stdout;
    assert!(
        summary.contains("NOT EVALUATED") && !summary.contains("saturated"),
        "{summary}"
    );
}

#[test]
fn inconclusive_comparison_shows_no_passed_metric() {
    let kperf = kperf!();
    let mut run = read("2026-12-26/reports/load.json");
    for name in ["a", "b", "c", "d"] {
        run["run_id"] = json!(name);
        kperf.write(name, &run.to_string());
    }
    let output = kperf
        .run(&["compare", "a", "b", "-o", "few.json"])
        .assert_exit_code(3);
    assert!(!output.stdout.contains("equivalent"), "{}", output.stdout);
    let mut report = kperf.json("few.json");
    assert!(!report.to_string().contains(r#""same""#), "{report}");
    // A report without a revision may store such metrics as passed.
    report.as_object_mut().unwrap().remove("revision");
    report["thresholds"] = json!([{"expression": "load p50", "measured": 1.0, "limit": 1.0, "unit": "seconds", "passed": true}]);
    for metric in report["metrics"].as_array_mut().unwrap() {
        metric["labels"]["verdict"] = json!("same");
    }
    let [terminal, markdown, html] = assert_result(&kperf, &report, "INCONCLUSIVE");
    for text in [terminal, markdown] {
        assert!(
            text.contains("NOT EVALUATED") && !text.contains("PASS"),
            "{text}"
        );
    }
    assert!(
        html.contains(">inconclusive<") && !html.contains(">equivalent<"),
        "{html}"
    );

    let arguments = ["compare", "a", "b", "-o", "enough.json", "--", "c", "d"];
    let _ = kperf.run(&arguments).assert_exit_code(0);
    let [terminal, _, html] = assert_result(&kperf, &kperf.json("enough.json"), "COMPLETED");
    assert!(!terminal.contains("NOT EVALUATED"), "{terminal}");
    assert!(html.contains(">equivalent<"), "{html}");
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
        (
            &valid.replacen('{', r#"{"revision": 1000, "#, 1),
            "has revision 1000",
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

#[test]
fn rejects_success_with_a_threshold_that_did_not_pass() {
    let kperf = kperf!();
    for (name, measured) in [("load", json!(0.5)), ("search", Value::Null)] {
        let mut report = read(&format!("2026-12-26/reports/{name}.json"));
        report["thresholds"] = json!([{"expression": "response p99 <= 1ms", "measured": measured,
            "limit": 0.001, "unit": "seconds", "passed": false}]);
        kperf.write("edited.json", &report.to_string());
        let output = kperf.run(&["report", "edited.json"]).assert_exit_code(2);
        output.assert_stderr_contains(&["edited.json", "`response p99 <= 1ms` did not pass"]);
        assert_eq!(output.stdout, "");
    }
}

#[test]
fn outputs_do_not_overwrite_inputs() {
    let kperf = kperf!();
    let mut run = read("2026-12-26/reports/load.json");
    kperf.write("b.json", &run.to_string());
    run["run_id"] = json!("a");
    kperf.write("a.json", &run.to_string());
    let network = read("2026-12-26/net/results.json");
    kperf.write("net.json", &network.to_string());
    std::os::unix::fs::symlink("a.json", kperf.path("link")).unwrap();
    for command in [
        "report a.json -o csv=a.json",
        "report link -o ./a.json",
        "report a.json -o csv=new/../a.json",
        "report net.json -o net.json",
        "merge a.json b.json -o csv=a.json",
        "compare b.json -o a.json -- a.json",
        "compare --history . -o a.json",
    ] {
        let arguments: Vec<&str> = command.split(' ').collect();
        let output = kperf.run(&arguments).assert_exit_code(2);
        output.assert_stderr_contains(&["would overwrite the input file"]);
    }
    assert_eq!(kperf.json("a.json"), run);
    assert_eq!(kperf.json("net.json"), network);

    let arguments = ["merge", "a.json", "b.json", "-o", "json=a.json"];
    let _ = kperf.run(&arguments).assert_exit_code(0);
    let sent = run["overall"]["sent"].as_u64().unwrap();
    assert_eq!(kperf.json("a.json")["overall"]["sent"], 2 * sent);
}

#[test]
fn result_line_of_a_comparison_counts_inconclusive_metrics() {
    let kperf = kperf!();
    for (name, rate) in [("a", 100), ("b", 300), ("c", 100), ("d", 300)] {
        let mut run = read("2026-12-26/reports/load.json");
        run["run_id"] = json!(name);
        let phase = &mut run["phases"][0];
        let succeeded = phase["overall"]["succeeded"].as_u64().unwrap();
        phase["length_ns"] = json!(succeeded * 1_000_000_000 / rate);
        kperf.write(name, &run.to_string());
    }
    let output = kperf
        .run(&["compare", "a", "b", "-o", "out.json", "--", "c", "d"])
        .assert_exit_code(0);
    let report = kperf.json("out.json");
    let findings = report["findings"].as_array().unwrap().iter();
    let inconclusive = findings
        .filter(|finding| finding["code"] == "not-measured")
        .count();
    let total = inconclusive + report["thresholds"].as_array().unwrap().len();
    let expected = format!(
        "RESULT: COMPLETED (no significant regression; {inconclusive} of {total} metrics inconclusive)"
    );
    assert_eq!(output.stdout.lines().last(), Some(expected.as_str()));
}
