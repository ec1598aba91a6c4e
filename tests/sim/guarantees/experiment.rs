//! Turns a scenario into an experiment with two variants, and checks the table, the commands and each stored report.

use std::fs;

use anyhow::{Result, ensure};
use kperf_tests::{
    Kperf, ProcessOutput, gadget_operator::PASSWORD, report_assertions::experiment_table,
};
use serde_json::Value;

use super::{
    audit_log::AuditLog,
    execution::{Observed, read_report},
    oracle::{self, items},
    scenario::{QUERY_TOKEN, Scenario},
};

const SIDES: [&str; 2] = ["a", "b"];

/// The state of an experiment before `--resume`.
pub(super) struct Interruption {
    has_passed: bool,
    run_ids: Vec<String>,
}

impl Interruption {
    pub(super) fn record(kperf: &Kperf, output: &ProcessOutput, log: &AuditLog) -> Self {
        Self {
            has_passed: output.code == Some(0)
                || read_report(kperf)["answer"]["outcome"] == "passed",
            run_ids: log.run_ids.clone(),
        }
    }
}

/// Writes the commands, and returns the flags. The commands sleep, so that a signal can arrive during them.
pub(super) fn prepare(kperf: &Kperf) -> [&'static str; 4] {
    kperf.write("before.sh", "touch changed-$1; sleep 0.3");
    kperf.write("after.sh", "sleep 0.3; rm -f changed-$1");
    [
        "--vary=side=a,b",
        "--before=sh before.sh $side",
        "--after=sh after.sh $side",
        "--results-dir=results",
    ]
}

pub(super) fn violations(
    kperf: &Kperf,
    scenario: &Scenario,
    observed: &mut Observed,
) -> Vec<String> {
    let table = experiment_table(&observed.report);
    let reports: Vec<Value> = items(&table["rows"])
        .filter_map(|row| {
            fs::read(
                kperf
                    .path("results")
                    .join(row["runs"][0]["report"].as_str()?),
            )
            .ok()
        })
        .map(|json| serde_json::from_slice(&json).unwrap())
        .collect();
    let mut violations = oracle::describe(vec![
        ("no harm", no_harm(kperf, observed)),
        ("no false pass", no_false_pass(observed)),
        ("no false alarm", no_false_alarm(observed, &reports)),
        ("true figures", true_figures(&table, &reports)),
        ("nothing lost", nothing_lost(observed, &reports)),
    ]);
    // Each stored report must describe an uninterrupted run. The exit code is that of the whole experiment.
    observed.signalled_at = None;
    observed.has_seen_component = false;
    for report in reports {
        observed.log.selected_run = report["run_id"].as_str().map(str::to_owned);
        observed.report = report;
        violations.extend(oracle::violations(scenario, observed));
    }
    violations
}

fn no_harm(kperf: &Kperf, observed: &Observed) -> Result<()> {
    for side in SIDES {
        ensure!(
            !kperf.path(&format!("changed-{side}")).exists(),
            "`after` did not run for side={side}"
        );
    }
    let files = fs::read_dir(kperf.path("results"))?.map(|entry| entry.unwrap().path());
    for path in files.chain([kperf.path("report.json")]) {
        let text = fs::read_to_string(&path)?;
        for secret in [PASSWORD, QUERY_TOKEN, &observed.bearer_token] {
            ensure!(
                !text.contains(secret),
                "{} contains the secret {secret}",
                path.display()
            );
        }
    }
    Ok(())
}

fn no_false_pass(observed: &Observed) -> Result<()> {
    if let Some(interruption) = &observed.interruption {
        ensure!(
            !interruption.has_passed || interruption.run_ids == observed.log.run_ids,
            "passed with unfinished runs"
        );
    }
    Ok(())
}

fn no_false_alarm(observed: &Observed, reports: &[Value]) -> Result<()> {
    let have_all_passed = reports
        .iter()
        .all(|report| report["answer"]["outcome"] == "passed");
    ensure!(
        observed.output.code == Some(0) || !have_all_passed,
        "no run failed, but the exit code is {:?}",
        observed.output.code
    );
    Ok(())
}

fn true_figures(table: &Value, reports: &[Value]) -> Result<()> {
    let column = items(&table["columns"]).position(|column| column["expression"] == "response p50");
    for (row, report) in items(&table["rows"]).zip(reports) {
        ensure!(
            row["levels"][0] == report["labels"]["side"],
            "a row has another variant's report: {row}"
        );
        ensure!(
            items(&row["cells"]).all(|cell| cell["interval"].is_null()),
            "a single run has a confidence interval: {row}"
        );
        if let Some(seconds) = column.and_then(|column| row["cells"][column]["estimate"].as_f64())
            && let Some([phase]) = report["phases"].as_array().map(Vec::as_slice)
        {
            let reported = phase["overall"]["response_time"]["percentiles_ns"]["p50"]
                .as_f64()
                .unwrap()
                / 1e9;
            ensure!(
                (seconds / reported - 1.0).abs() < 0.01,
                "the table has a p50 of {seconds} s, and the report of {reported} s"
            );
        }
    }
    Ok(())
}

fn nothing_lost(observed: &Observed, reports: &[Value]) -> Result<()> {
    ensure!(
        reports.len() == SIDES.len(),
        "the table has {} reports",
        reports.len()
    );
    let interrupted = observed
        .interruption
        .as_ref()
        .and_then(|interruption| interruption.run_ids.last());
    for run in &observed.log.run_ids {
        let is_stored = reports.iter().any(|report| report["run_id"] == *run);
        ensure!(
            is_stored || interrupted == Some(run),
            "the finished run {run} is not in the table"
        );
    }
    Ok(())
}
