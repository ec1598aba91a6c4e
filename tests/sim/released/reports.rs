//! Run reports and network results: files from earlier releases are still read, and current reports match the released
//! schemas.

use std::{fs, path::PathBuf};

use kperf_report::Report;
use kperf_tests::{Kperf, kperf, report::validate_by};
use serde_json::{Value, json};

use super::{assert_has, json, kept, kept_files, text};

const SCHEMA: &str = "report-v1.schema.json";

/// Asserts that a current report matches every released schema.
#[track_caller]
fn assert_valid(kperf: &Kperf, name: &str) {
    for schema in kept(&format!("reports/{SCHEMA}")) {
        validate_by(&schema, &kperf.json(name));
    }
}

fn reports() -> Vec<PathBuf> {
    let files = kept_files("reports").into_iter();
    files.filter(|file| !file.ends_with(SCHEMA)).collect()
}

#[test]
fn reports_keep_their_fields() {
    for file in reports() {
        let before = json(&file);
        let read: Report = serde_json::from_value(before.clone()).unwrap();
        assert_has(&serde_json::to_value(read).unwrap(), &before);
    }
}

#[test]
fn reports_are_merged_and_compared() {
    let kperf = kperf!();
    for file in reports() {
        let name = file.to_str().unwrap();
        let before = json(&file);
        let merge = ["merge", name, "--output", "json=merged.json"];
        let is_inconclusive = before["answer"]["outcome"] == "no-answer";
        let _ = kperf
            .run(&merge)
            .expect(if is_inconclusive { 3 } else { 0 });
        assert_valid(&kperf, "merged.json");
        let merged = kperf.json("merged.json");
        for count in ["sent", "succeeded", "failed"] {
            assert_eq!(merged["overall"][count], before["overall"][count], "{name}");
        }
        if before["phases"] == json!([]) && before["distributions"] == json!([]) {
            // Network reports have no latencies to compare.
            continue;
        }
        let mut again = before;
        again["run_id"] = "again".into();
        kperf.write("again.json", &again.to_string());
        let compared = kperf.run(&["compare", name, "again.json"]).expect(3);
        let says = ["inconclusive: too few runs", "inconclusive: only "]
            .iter()
            .any(|summary| compared.stdout.contains(summary));
        assert!(says, "{}", compared.stdout);
    }
}

#[test]
fn reports_of_today_are_what_the_schema_said() {
    let kperf = kperf!();
    let runs = [
        "run --plugin stale_get --sim --total 20 --raw-data --threshold sent>=20 --label a=b",
        "run --plugin pod_startup_latency --sim",
    ];
    for run in runs {
        let words: Vec<&str> = run
            .split(' ')
            .chain(["--output", "json=now.json"])
            .collect();
        let _ = kperf.run(&words).expect(0);
        assert_valid(&kperf, "now.json");
    }
}

/// The stored results contain bandwidth and latency over both loopback addresses.
#[test]
fn results_of_networks_are_judged() {
    let kperf = kperf!();
    for file in kept("net/results.json") {
        let judge = |tolerance: &str, code: i32| {
            let words = [
                "net",
                "report",
                file.to_str().unwrap(),
                "--output",
                "json=now.json",
            ];
            kperf
                .run(&[&words[..], &["--tolerance", tolerance]].concat())
                .expect(code)
        };
        let _ = judge("loopback6 latency_mean_seconds within 50% of loopback", 3);
        let _ = judge(
            "loopback6 latency_mean_seconds within 100000% of loopback",
            0,
        );
        assert_valid(&kperf, "now.json");
    }
}

/// All measurements had finished when the orchestrator was stopped, so no worker needs to connect.
#[test]
fn a_run_of_networks_goes_on_by_its_journal() {
    for journal in kept("net/journal.jsonl") {
        let kperf = kperf!();
        fs::create_dir(kperf.path("state")).unwrap();
        fs::copy(&journal, kperf.path("state/journal.jsonl")).unwrap();
        let config = journal.with_file_name("measurement.yaml");
        let words = "net orchestrator --listen 127.0.0.1:0 --tls tls --state state --workers 2 --results now.json";
        let words: Vec<&str> = words.split(' ').collect();
        let config = ["--config", config.to_str().unwrap()];
        let _ = kperf.run(&[&words[..], &config].concat()).expect(0);
        let now = kperf.json("now.json");
        let results = now["results"].as_array().unwrap();
        let ended = text(&journal).matches(r#"{"ended":"#).count();
        assert_eq!((&now["end"], results.len()), (&json!("complete"), ended));
        let is_read = |result: &Value| result["readings"][0]["value"].is_number();
        assert!(results.iter().all(is_read), "{now:#}");
    }
}
