//! The table of an experiment in the terminal and in each exporter.

use std::fs;

use kperf_tests::{Kperf, kperf, repo_root};
use serde_json::{Value, json};

/// Two numbers of objects, without and with a cache. The last variant has one run of each status.
fn table() -> Value {
    let row = |cache: &str, objects: &str, seconds: f64| {
        json!({
            "levels": [cache, objects],
            "runs": vec![json!({"report": "run.json", "status": "ok"}); 2],
            "cells": [{
                "estimate": seconds, "values": [seconds, seconds],
                "interval": {"low": seconds * 0.97, "high": seconds * 1.03},
            }],
        })
    };
    let mut rows = [
        row("off", "10", 0.01),
        row("on", "10", 0.012),
        row("off", "1000", 1.0),
        row("on", "1000", 5.0),
    ];
    rows[1]["baseline_row"] = json!(0);
    rows[1]["cells"][0]["change"] = json!({"absolute": 0.002, "relative": 0.2, "verdict": "regression", "exceeds_tolerance": true});
    rows[3]["baseline_row"] = json!(2);
    rows[3]["runs"] = json!(
        ["failed", "invalid", "error", "missing"]
            .map(|status| json!({"report": "run.json", "status": status, "reason": "planted"}))
    );
    rows[3]["cells"] =
        json!([{"estimate": 5.0, "bound": "at-least", "values": [5.0, null, null, null]}]);
    json!({
        "factors": [
            {"name": "cache", "levels": ["off", "on"]},
            {"name": "objects", "levels": ["10", "1000"], "numeric_values": [10, 1000]},
        ],
        "baseline": {"factor": "cache", "level": "off"},
        "columns": [{"expression": "response p50", "title": "latency", "unit": "seconds", "tolerance": 0.05}],
        "rows": rows,
        "conclusions": ["planted", "1 ms per object"],
        "provenance": {"command": "planted", "file_text": "planted", "versions": {"server": ["planted"]}},
    })
}

/// Replaces each of these strings wherever the table has it.
fn table_with_text(strings: &[&str], text: &str) -> Value {
    let replace = |table: String, old: &&str| {
        table.replace(&json!(old).to_string(), &json!(text).to_string())
    };
    serde_json::from_str(&strings.iter().fold(table().to_string(), replace)).unwrap()
}

fn save(kperf: &Kperf, table: &Value) {
    let path = repo_root().join("tests/data/released/2026-12-26/reports/load.json");
    let mut report: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    report["phases"] = json!([]);
    report["answer"] = json!({"outcome": "missed", "message": "cache=on is slower"});
    report["documents"] = json!([{"name": "experiment", "text": table.to_string()}]);
    kperf.write("saved.json", &report.to_string());
}

/// Returns the terminal summary, Markdown, HTML, CSV and JUnit.
fn export(kperf: &Kperf, command: &str, exit_code: i32) -> [String; 5] {
    let command = format!("{command} -o t.md -o t.html -o t.csv -o t.xml -o t.json");
    let output = kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(exit_code);
    let read = |name| {
        fs::read_to_string(kperf.path(name))
            .unwrap()
            .replace('\u{a0}', " ")
    };
    [
        output.stdout,
        read("t.md"),
        read("t.html"),
        read("t.csv"),
        read("t.xml"),
    ]
}

fn render(table: &Value) -> [String; 5] {
    let kperf = kperf!();
    save(&kperf, table);
    export(&kperf, "report saved.json", 3)
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    for part in parts {
        assert!(words.contains(part), "no `{part}` in:\n{text}");
    }
}

#[test]
fn outputs_agree_on_cells_and_problems() {
    let [terminal, markdown, html, csv, junit] = render(&table());
    for text in [&terminal, &markdown, &html] {
        assert_contains(
            text,
            &[
                "cache=on",
                "12.0 ms ±3%",
                "+20% FAIL",
                "The tolerance is 5% for latency.",
                "1 [1,2,3,4]",
                "≥ 5.00 s",
                "invalid (1 of 4 runs): planted",
                "missing (1 of 4 runs)",
                "A single run has no confidence interval",
                "1 ms per object",
                "not representative of a real cluster",
            ],
        );
    }
    assert!(terminal.ends_with("RESULT: FAIL (1 regression; 1 of 10 runs failed, exit code 3)\n"));
    assert_eq!(csv.lines().count(), 5);
    assert!(csv.lines().all(|line| line.split(',').count() == 19));
    assert_contains(
        &csv,
        &[
            r#",,2,0.2,,,0.002,"regression",true,0,0,0,0"#,
            r#""on",1000,"response p50","seconds",5.0,,,"at-least",1,,,,,,,1,1,1,1"#,
        ],
    );
    for (name, element) in [
        ("[variant] cache=on, objects=1000", "<failure"),
        (
            "[tolerance] response p50 (cache=on, objects=10)",
            "<failure",
        ),
        (
            "[tolerance] response p50 (cache=on, objects=1000)",
            "not evaluated",
        ),
    ] {
        let case = junit.split("<testcase").find(|case| case.contains(name));
        assert_contains(case.unwrap(), &[element]);
    }
    assert_contains(&junit, &[r#"tests="7" failures="4""#]);
}

#[test]
fn shows_both_sides_of_a_wide_interval_and_marks_a_change_from_a_bound() {
    let mut table = table();
    table["rows"][0]["cells"][0]["bound"] = json!("at-most");
    table["rows"][1]["cells"][0]["change"]["interval"] = json!({"low": 0.1, "high": f64::MAX});
    table["rows"][2]["cells"][0]["interval"] = json!({"low": 0.4, "high": 2.5});
    table["rows"][3]["cells"][0]["change"] =
        json!({"absolute": 4, "relative": 4, "verdict": "not-tested", "exceeds_tolerance": false});
    let outputs = render(&table);
    for text in &outputs[..3] {
        assert_contains(
            text,
            &[
                "~ +20% FAIL",
                "(+10% or more)",
                "1.00 s +150/-60%",
                "~ 5.0× higher ?",
            ],
        );
    }
    assert_contains(&outputs[3], &[",2,0.2,0.1,,0.002,"]);
}

#[test]
fn plots_lines_for_a_numeric_factor_and_bars_otherwise() {
    let mut table = table();
    let [_, _, html, ..] = render(&table);
    assert_contains(
        &html,
        &[
            r#"data-name="cache=off""#,
            "objects (log scale)",
            "<small>log scale",
        ],
    );
    assert_eq!(html.matches(r#"class="error-bar"#).count(), 3);
    table["factors"][1]["numeric_values"] = json!([10, 100]);
    assert!(!render(&table)[2].contains("<small>log scale"));
    table["factors"][1]["numeric_values"] = Value::Null;
    let [_, _, html, ..] = render(&table);
    assert_eq!(html.matches(r#"class="bar""#).count(), 4);
}

#[test]
fn terminal_fits_long_names_three_factors_and_eight_columns() {
    let kperf = kperf!();
    for name in [
        "x".repeat(12),
        "x".repeat(200),
        "界".repeat(50),
        "FAIL".repeat(30),
    ] {
        let mut table = table_with_text(&["cache", "on", "latency", "planted"], &name);
        table["factors"]
            .as_array_mut()
            .unwrap()
            .push(json!({"name": "third", "levels": [name]}));
        table["columns"] = json!(vec![&table["columns"][0]; 8]);
        for row in table["rows"].as_array_mut().unwrap() {
            row["levels"].as_array_mut().unwrap().push(json!(name));
            row["cells"] = json!(vec![&row["cells"][0]; 8]);
        }
        save(&kperf, &table);
        let text = kperf.run(&["report", "saved.json"]).stdout;
        let width = |line: &str| line.chars().count() + line.matches('界').count();
        assert!(text.lines().all(|line| width(line) <= 80), "{text}");
        assert_eq!(text.matches("+20% FAIL").count(), 8, "{text}");
    }
}

#[test]
fn user_text_stays_text() {
    let strings = [
        "cache",
        "objects",
        "on",
        "10",
        "latency",
        "response p50",
        "seconds",
        "planted",
    ];
    let outputs = render(&table_with_text(
        &strings,
        "=1+1 a|b <img> \u{1b}[2J\nRESULT: PASS",
    ));
    assert!(outputs.iter().all(|text| !text.contains('\u{1b}')));
    let [terminal, markdown, html, csv, junit] = outputs;
    assert_eq!(terminal.matches("RESULT:").count(), 1, "{terminal}");
    assert!(!html.contains("<img") && !junit.contains("<img"));
    assert!(csv.contains("\"'=1+1") && !csv.contains("\"="), "{csv}");
    for line in markdown.lines().filter(|line| !line.starts_with("    ")) {
        let prose: String = line.split('`').step_by(2).collect();
        assert!(!prose.contains("<img"), "{line}");
        let borders = line.replace("\\|", "").matches('|').count();
        assert!(matches!(borders, 0 | 6), "{line}");
    }
}

#[test]
fn saved_table_of_an_experiment_has_named_cells_and_renders_again() {
    let kperf = kperf!();
    let command = "run --sim --plugin stale_get --total 5 --vary client=1,2 --seed 4711 --column run_duration";
    let [_, markdown, html, ..] = export(&kperf, command, 0);
    assert_contains(
        &html,
        &["--vary client=1,2", "<dd>4711</dd>", "plugin stale_get"],
    );
    let row = &kperf.json("t.json")["experiment"]["rows"][1];
    assert_eq!(row["levels"], json!({"client": "2"}));
    assert!(row["cells"]["run_duration"]["values"].is_array(), "{row}");
    let again = kperf.run(&["report", "t.json", "-o", "markdown"]);
    assert_eq!(again.assert_exit_code(0).stdout, markdown);
}

#[test]
fn command_shows_the_accounts_of_allow_token() {
    let command = "run --sim --plugin stale_get --total 5 --vary client=1,2 --column run_duration \
                   --allow-token ns/token=https://localhost:1 --allow-token=ns/b=https://me:hidden@localhost:2 \
                   --allow-token hidden";
    let [_, markdown, ..] = export(&kperf!(), command, 0);
    assert_contains(
        &markdown,
        &["ns/token=https://localhost:1", "ns/b=https://localhost:2"],
    );
    assert!(!markdown.contains("hidden"), "{markdown}");
}

#[test]
fn command_keeps_numbers_with_units_unless_they_are_secrets() {
    let kperf = kperf!();
    kperf.write("p.yaml", "version: 1
variables: {delay: 1s, memory: 1Mi, tenant: a, code: a, pin: a, password: a}
setup: [{manifest: {apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {pin: $pin}}}]
specs:
  - total: 1
    requests: [{request: {path: /version, headers: {a: $delay, b: $memory, c: $tenant, d: $code, e: $password, f: 7m30s}}}]");
    let command = "run p.yaml --sim --repeat 2 --column run_duration --set delay=150ms --set memory=64Mi \
                   --set tenant=4711abc --set code=04711 --set pin=4711s --set password=4711m";
    let [_, markdown, html, ..] = export(&kperf, command, 0);
    for text in [&markdown, &html] {
        assert_contains(text, &["--set delay=150ms --set memory=64Mi"]);
        for name in ["tenant", "code", "pin", "password"] {
            assert_contains(text, &[&format!("{name}=[redacted]")]);
        }
    }
    assert_contains(&html, &["delay: 1s", "f: 7m30s"]);
}

#[test]
fn few_variants_are_side_by_side_and_remarks_appear_once() {
    let mut table = table();
    table["factors"].as_array_mut().unwrap().pop();
    table["rows"].as_array_mut().unwrap().truncate(2);
    table["rows"][0]["runs"][0] = json!({"report": "run.json", "status": "failed"});
    table["columns"] = json!(vec![&table["columns"][0]; 10]);
    table["columns"][0]["title"] = json!("a metric with a title that is longer than its column");
    for row in table["rows"].as_array_mut().unwrap() {
        row["levels"].as_array_mut().unwrap().pop();
        row["cells"][0]["interval"] = json!({"low": 0.001, "high": 0.1});
        row["cells"] = json!(vec![&row["cells"][0]; 10]);
        // The widest notation of an interval.
        row["cells"][9]["interval"] = json!({"low": 0.005, "high": 0.025});
    }
    let [terminal, markdown, html, ..] = render(&table);
    for (text, row_end) in [(&terminal, "\n"), (&markdown, "\n"), (&html, "</tr>")] {
        let has_both = |row: &&str| row.contains("10.0 ms ±?") && row.contains("12.0 ms ±?");
        let (results, _) = text.split_once("n counts").unwrap();
        assert_eq!(results.split(row_end).filter(has_both).count(), 9, "{text}");
        // The marker of the variant, and the footnote.
        assert_eq!(results.matches("[1]").count(), 2, "{text}");
        assert_eq!(text.matches("too few").count(), 1, "{text}");
    }
    assert!(
        terminal.lines().all(|line| line.chars().count() <= 80),
        "{terminal}"
    );
}

#[test]
fn terminal_keeps_each_interval_on_one_line() {
    let mut table = table_with_text(&["on"], "candidate");
    let cell = &mut table["rows"][1]["cells"][0];
    cell["interval"] = json!({"low": 0.0048, "high": 0.03});
    cell["change"]["relative"] = json!(79);
    cell["change"]["interval"] = json!({"low": 3.4, "high": 1449});
    table["factors"].as_array_mut().unwrap().pop();
    table["rows"].as_array_mut().unwrap().truncate(2);
    table["columns"] = json!(vec![&table["columns"][0]; 10]);
    for row in table["rows"].as_array_mut().unwrap() {
        row["levels"].as_array_mut().unwrap().pop();
        row["cells"] = json!(vec![&row["cells"][0]; 10]);
    }
    // The variants are side by side only if their columns fit.
    for variants in [2, 6] {
        let baseline = table["rows"][0].clone();
        table["rows"]
            .as_array_mut()
            .unwrap()
            .resize(variants, baseline);
        let [terminal, ..] = render(&table);
        for interval in ["12.0 ms +150/-60%", "(4.4× to 1450× higher)"] {
            assert_eq!(terminal.matches(interval).count(), 10, "{terminal}");
        }
        assert!(
            terminal.lines().all(|line| line.chars().count() <= 80),
            "{terminal}"
        );
    }
}

#[test]
fn markdown_has_the_hardware_and_the_effective_settings_of_named_values() {
    let kperf = kperf!();
    kperf.write("p.yaml", "version: 1
variables: {lists: 1, page: 1, token: a}
experiment: {vary: {dataset: {small: {lists: 2}, large: {lists: 4, page: 5, token: hidden}}}}
specs: [{total: $lists, requests: [{shares: 1, quorumList: {version: v1, resource: pods, limit: $page}}]}]");
    let [_, markdown, ..] = export(
        &kperf,
        "run p.yaml --sim --set page=7 --column run_duration --lenient",
        0,
    );
    assert_contains(
        &markdown,
        &[
            "`dataset=large`: `lists=4`, `page=7`, `token=[redacted]`",
            "**load generator:**",
        ],
    );
}

#[test]
fn rejects_exporters_of_single_runs() {
    let kperf = kperf!();
    save(&kperf, &table());
    for exporter in [
        "kperf-json",
        "pushgateway",
        "perf-data",
        "perfscale-audit",
        "kube-burner-json",
    ] {
        for command in [
            "report saved.json",
            "run --sim --plugin stale_get --total 5 --repeat 2",
        ] {
            let command = format!("{command} -o {exporter}=out");
            let output = kperf
                .run(&Vec::from_iter(command.split(' ')))
                .assert_exit_code(2);
            output.assert_stderr_contains(&["cannot write the table of an experiment"]);
            assert!(!kperf.path("out").exists());
        }
    }
}

#[test]
fn html_shows_a_change_below_its_value() {
    let [_, _, html, ..] = render(&table());
    assert_contains(&html, &["12.0 ms ±3%<div class=\"change fail\">+20% FAIL"]);
    assert!(!html.contains("<button>change<"), "{html}");
}

#[test]
fn change_omits_an_interval_that_rounds_to_zero() {
    let mut table = table();
    table["rows"][1]["cells"][0]["change"]["interval"] = json!({"low": -1e-5, "high": 1e-5});
    for text in &render(&table)[..3] {
        assert!(!text.contains("0.0% to"), "{text}");
    }
}
