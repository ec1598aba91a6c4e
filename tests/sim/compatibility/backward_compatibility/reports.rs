//! Run reports and network results: files from earlier releases are still read, and current reports match the released
//! schemas.

use std::{fs, path::PathBuf};

use kperf_report::{REVISION, Report};
use kperf_results::{interval_state, stored_report};
use kperf_tests::{Kperf, kperf, report_assertions::assert_matches_schema_file};
use serde_json::{Value, json};

use super::{assert_superset, read_json, read_text, release_files, release_paths};

const SCHEMA: &str = "report-v1.schema.json";

/// Asserts that a current report matches every released schema.
#[track_caller]
fn assert_valid(kperf: &Kperf, name: &str) {
    for schema in release_paths(&format!("reports/{SCHEMA}")) {
        assert_matches_schema_file(&schema, &kperf.json(name));
    }
}

fn reports() -> Vec<PathBuf> {
    let files = release_files("reports").into_iter();
    files.filter(|file| !file.ends_with(SCHEMA)).collect()
}

fn load(report: &Value) -> Report {
    let saved = stored_report::load(report.to_string().as_bytes()).unwrap();
    saved.into_report().unwrap()
}

#[test]
fn migration_keeps_every_stored_field() {
    for file in reports() {
        let before = read_json(&file);
        let mut after = serde_json::to_value(load(&before)).unwrap();
        // The migration may append entries to these lists.
        for list in ["metrics", "documents"] {
            if let (Some(stored), Some(migrated)) =
                (before[list].as_array(), after[list].as_array_mut())
            {
                migrated.truncate(stored.len());
            }
        }
        assert_superset(&after, &before);
    }
}

#[test]
fn migration_completes_released_reports() {
    for file in reports() {
        let (report, name) = (load(&read_json(&file)), file.display());
        assert_eq!(report.revision, REVISION, "{name}");
        assert!(report.answer.outcome().is_some(), "{name}");
        let is_network = file.ends_with("network.json");
        assert_eq!(
            run_result::network::main_metric(&report).is_some(),
            is_network,
            "{name}"
        );
        let has_steps = !run_result::Step::from_report(&report).is_empty();
        assert!(has_steps || !file.ends_with("search.json"), "{name}");
        for interval in &report.intervals {
            let state = interval_state::from_counts(&interval.counters);
            assert!(state.is_some(), "{name}: interval {}", interval.index);
        }
    }
}

#[test]
fn migration_changes_nothing_in_a_complete_report() {
    let kperf = kperf!();
    let mut complete = Vec::from_iter(
        (reports().iter()).map(|file| serde_json::to_value(load(&read_json(file))).unwrap()),
    );
    for plugin in ["stale_get --total 20", "pod_startup_latency"] {
        let line = format!("run --sim --output json=now.json --plugin {plugin}");
        let _ = kperf
            .run(&Vec::from_iter(line.split(' ')))
            .assert_exit_code(0);
        complete.push(kperf.json("now.json"));
    }
    for mut report in complete {
        assert_eq!(report["revision"], REVISION);
        let unmigrated = serde_json::to_value(load(&report)).unwrap();
        report.as_object_mut().unwrap().remove("revision");
        let migrated = serde_json::to_value(load(&report)).unwrap();
        assert!(migrated == unmigrated, "{}", report["run_id"]);
    }
}

#[test]
fn inferred_facts_equal_the_recorded_facts() {
    let kperf = kperf!();
    let aborts = "--threshold=response p50 < 1ns over 1s abort";
    for arguments in [
        &["stale_get", "--total=20", "--rate=0"][..],
        &["stale_get", "--duration=60s", "--rate=50", aborts],
        &["stale_get", "--duration=60s", "--rate=5", "--timeout=1s"],
        &["pod_startup_latency"],
    ] {
        let command = ["run", "--sim", "--output=json=now.json", "--plugin"];
        let _ = kperf.run(&[&command, arguments].concat());
        let mut report = kperf.json("now.json");
        let recorded = load(&report).facts.attributed_to(None);
        assert!(!recorded.is_empty(), "{arguments:?}");
        report["revision"] = json!(1);
        report.as_object_mut().unwrap().remove("facts");
        let inferred = load(&report).facts.attributed_to(None);
        assert_eq!(inferred, recorded, "{arguments:?}");
    }
}

#[test]
fn every_command_rejects_a_later_revision() {
    let kperf = kperf!();
    let mut report = read_json(&reports()[0]);
    report["revision"] = json!(REVISION + 1);
    kperf.write("later.json", &report.to_string());
    for (line, code) in [
        ("report later.json", 2),
        ("compare later.json later.json", 2),
        ("merge later.json", 1),
    ] {
        kperf
            .run(&Vec::from_iter(line.split(' ')))
            .assert_exit_code(code)
            .assert_stderr_contains(&["later.json", "upgrade kperf-host"]);
    }
}

#[test]
fn merges_and_compares_released_reports() {
    let kperf = kperf!();
    for file in reports() {
        let name = file.to_str().unwrap();
        let before = read_json(&file);
        let merge = ["merge", name, "--output", "json=merged.json"];
        let is_inconclusive = before["answer"]["outcome"] == "no-answer";
        let _ = kperf
            .run(&merge)
            .assert_exit_code(if is_inconclusive { 3 } else { 0 });
        assert_valid(&kperf, "merged.json");
        let merged = kperf.json("merged.json");
        for count in ["sent", "succeeded", "failed"] {
            assert_eq!(merged["overall"][count], before["overall"][count], "{name}");
        }
        if before["phases"] == json!([]) && before["distributions"] == json!([]) {
            // Network reports have no latencies to compare.
            continue;
        }
        let mut copy = before;
        copy["run_id"] = "again".into();
        kperf.write("again.json", &copy.to_string());
        let compared = kperf
            .run(&["compare", name, "again.json"])
            .assert_exit_code(3);
        let is_reported_inconclusive = ["inconclusive: too few runs", "inconclusive: only "]
            .iter()
            .any(|summary| compared.stdout.contains(summary));
        assert!(is_reported_inconclusive, "{}", compared.stdout);
    }
}

#[test]
fn current_reports_match_released_schemas() {
    let kperf = kperf!();
    let runs = [
        "run --plugin stale_get --sim --total 20 --raw-data --threshold sent>=20 --label a=b",
        "run --plugin pod_startup_latency --sim",
    ];
    for run in runs {
        let args: Vec<&str> = run
            .split(' ')
            .chain(["--output", "json=now.json"])
            .collect();
        let _ = kperf.run(&args).assert_exit_code(0);
        assert_valid(&kperf, "now.json");
    }
}

/// The stored results contain bandwidth and latency over both loopback addresses.
#[test]
fn evaluates_tolerances_on_released_network_results() {
    let kperf = kperf!();
    for file in release_paths("net/results.json") {
        let evaluate = |tolerance: &str, code: i32| {
            let args = [
                "net",
                "report",
                file.to_str().unwrap(),
                "--output",
                "json=now.json",
                // Two samples rule out nothing.
                "--fail-on-inconclusive=false",
            ];
            kperf
                .run(&[&args[..], &["--tolerance", tolerance]].concat())
                .assert_exit_code(code)
        };
        let _ = evaluate("loopback6 latency_mean_seconds within 50% of loopback", 3);
        let _ = evaluate(
            "loopback6 latency_mean_seconds within 100000% of loopback",
            0,
        );
        assert_valid(&kperf, "now.json");
    }
}

/// All measurements had finished when the orchestrator was stopped, so no worker needs to connect.
#[test]
fn network_run_resumes_from_released_journal() {
    for journal in release_paths("net/journal.jsonl") {
        let kperf = kperf!();
        fs::create_dir(kperf.path("state")).unwrap();
        fs::copy(&journal, kperf.path("state/journal.jsonl")).unwrap();
        let config = journal.with_file_name("measurement.yaml");
        let args = "net orchestrator --listen 127.0.0.1:0 --tls tls --state state --workers 2 --results now.json";
        let args: Vec<&str> = args.split(' ').collect();
        let config = ["--config", config.to_str().unwrap()];
        let _ = kperf
            .run(&[&args[..], &config].concat())
            .assert_exit_code(0);
        let resumed = kperf.json("now.json");
        let results = resumed["results"].as_array().unwrap();
        let ended = read_text(&journal).matches(r#"{"ended":"#).count();
        assert_eq!(
            (&resumed["end"], results.len()),
            (&json!("complete"), ended)
        );
        let has_reading = |result: &Value| result["readings"][0]["value"].is_number();
        assert!(results.iter().all(has_reading), "{resumed:#}");
    }
}
