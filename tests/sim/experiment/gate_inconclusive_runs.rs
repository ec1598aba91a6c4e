//! Gates with runs that did not deliver their work.

use kperf_report::{Answer, ConditionKind, EndState, Facts, Outcome};
use run_result::experiment::RunStatus;
use serde_json::{Value, json};

use super::{
    gate_evidence::assert_comparisons,
    report_tables::{BASELINE, load, tabulate, write_runs},
    table_uncertainty::{edit_run, with_phase},
};

/// A run in the current format, with a threshold if one is given.
fn run(latency_ms: f64, threshold: Option<(&str, bool)>) -> Value {
    let bytes = with_phase(load(latency_ms)).to_string();
    let stored = kperf_results::stored_report::load(bytes.as_bytes()).unwrap();
    let mut report = json!(stored.into_report().unwrap());
    if let Some((expression, passed)) = threshold {
        report["thresholds"] = json!([
            {"expression": expression, "measured": 5.0, "limit": 10.0, "unit": "", "passed": passed}
        ]);
        let outcome = if passed {
            Outcome::Passed
        } else {
            Outcome::Failed
        };
        report["answer"] = json!(Answer::new(outcome, "planted"));
    }
    report
}

fn record(report: &mut Value, kind: ConditionKind) {
    let mut facts = Facts::default();
    facts.record(kind);
    report["facts"] = json!(facts);
}

#[test]
fn candidate_that_skips_its_webhook_does_not_pass() {
    for (threshold, exit_code) in [
        (None, 3),
        (Some(("server_webhook_failed_open < 10", true)), 0),
        (Some(("server_webhook_failed_open < 2", false)), 3),
        (
            Some((r#"server_webhook_failed_open{webhook="other"} < 10"#, true)),
            3,
        ),
    ] {
        let build = |index| {
            let mut report = run(if index < 5 { 20.0 } else { 10.0 }, threshold);
            if index >= 5 {
                record(&mut report, ConditionKind::WebhookFailedOpen);
            }
            report
        };
        for text in assert_comparisons(build, exit_code) {
            assert_eq!(
                text.contains("webhook failed open"),
                exit_code == 3,
                "{text}"
            );
        }
    }
}

#[test]
fn other_runs_do_not_stand_in_for_a_run_that_timed_out() {
    let gate = [BASELINE, "--tolerance=10%", "--column=response p50"];
    for (timeouts, exit_code) in [(0, 0), (1, 3)] {
        let kperf = write_runs(&["a", "b"], |_, noise| run(20.0 * noise, None));
        for index in 0..timeouts {
            edit_run(&kperf, "b", index, |report| {
                record(report, ConditionKind::TimedOut);
                report["ended"] = json!(EndState::Interrupted.to_string());
                report["answer"] = json!(Answer::new(Outcome::Inconclusive, "planted"));
            });
        }
        tabulate(&kperf, &gate, exit_code);
        tabulate(&kperf, &[], exit_code);
    }
}

#[test]
fn gate_needs_a_quorum_of_conclusive_runs_with_and_without_thresholds() {
    for threshold in [None, Some(("sent < 10", true))] {
        // Other runs cannot stand in for a run that dropped its load.
        for (kind, latency_ms, status, code_with_quorum) in [
            (ConditionKind::WatchesNotHeld, 1.0, RunStatus::Invalid, 0),
            (ConditionKind::LoadNotDelivered, 20.0, RunStatus::Ok, 3),
        ] {
            for (inconclusive, exit_code) in [(1, code_with_quorum), (3, 3)] {
                let kperf = write_runs(&["a", "b"], |_, noise| run(20.0 * noise, threshold));
                for index in 0..inconclusive {
                    edit_run(&kperf, "b", index, |report| {
                        record(report, kind);
                        report["overall"] = run(latency_ms, None)["overall"].take();
                        *report = with_phase(report.take());
                        report["answer"] = json!(Answer::new(Outcome::Inconclusive, "planted"));
                    });
                }
                let table = tabulate(&kperf, &[BASELINE, "--tolerance=10%"], exit_code);
                let row = &table.rows[1];
                assert_eq!(row.runs[0].status, status);
                assert_eq!(row.cells[0].values[0].is_some(), status == RunStatus::Ok);
            }
        }
    }
}
