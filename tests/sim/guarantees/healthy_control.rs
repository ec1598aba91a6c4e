//! A run without a fault or a signal must send all planned requests, and pass.

use std::time::Duration;

use anyhow::{Result, ensure};
use kperf_tests::report_assertions::{finding, metric};
use serde_json::Value;

use super::{
    execution::Observed,
    oracle::items,
    scenario::{GADGETS, Kind, SEARCH_RATES, Scenario},
};

/// A pause that can delay a scrape or saturate the load generator.
const MIN_DISRUPTIVE_PAUSE: Duration = Duration::from_millis(200);
/// A send lag that shows a wait for a CPU.
const MIN_CONTENTION_SECONDS: f64 = 0.001;
/// A send lag that leaves a request of a search step unsent when the next one is due.
const MIN_BACKLOG_SECONDS: f64 = 1.0 / SEARCH_RATES[1] as f64;

pub(super) fn check(scenario: &Scenario, observed: &Observed) -> Result<()> {
    let Observed { output, report, .. } = observed;
    let (outcome, message) = (&report["answer"]["outcome"], &report["answer"]["message"]);
    ensure!(
        report["ended"] == "completed" && report["overall"]["failed"] == 0,
        "did not complete without errors: {message}"
    );
    if scenario.kind == Kind::Search {
        return check_search(observed);
    }
    check_planned_requests(scenario.kind, observed)?;
    ensure!(
        outcome == "passed" || is_voided_by_contention(scenario.kind, observed),
        "the result is {outcome}: {message}"
    );
    // The exit code of an experiment also depends on its other runs.
    ensure!(
        scenario.is_experiment || output.code == Some(if outcome == "passed" { 0 } else { 3 }),
        "the result is {outcome}, but the exit code is {:?}",
        output.code
    );
    Ok(())
}

fn check_planned_requests(kind: Kind, observed: &Observed) -> Result<()> {
    // Each of the three periods of an incident has as many requests as another run.
    let planned = GADGETS * if kind == Kind::Incident { 3 } else { 1 };
    let created = observed.log.successes("create", "gadgets");
    ensure!(created == planned, "created {created} of {planned} Gadgets");
    Ok(())
}

/// The server has no capacity limit in the searched range, so the search must reach its upper bound and be inconclusive.
fn check_search(observed: &Observed) -> Result<()> {
    let report = &observed.report;
    // Contention can fail a step, which is only seconds long.
    if observed.max_pause >= MIN_DISRUPTIVE_PAUSE || max_send_lag(report) >= MIN_BACKLOG_SECONDS {
        return Ok(());
    }
    let highest_rate = metric(report, "highest_rate", &[]);
    ensure!(
        highest_rate == Some(SEARCH_RATES[1] as f64),
        "the highest passing rate is {highest_rate:?}"
    );
    ensure!(
        observed.output.code == Some(3),
        "found no capacity, but the exit code is {:?}",
        observed.output.code
    );
    Ok(())
}

/// Contention can make a run inconclusive for the documented reasons, but it never excuses a failed threshold.
fn is_voided_by_contention(kind: Kind, observed: &Observed) -> bool {
    let report = &observed.report;
    let is_voided_by_pause = report["answer"]["outcome"] == "no-answer"
        && observed.max_pause >= MIN_DISRUPTIVE_PAUSE
        && (report["verdict"] == "invalid" || finding(report, "observe/gap").is_some());
    is_voided_by_pause || (kind == Kind::Incident && has_noisy_periods(report))
}

/// An incident compares latencies of a few milliseconds, so a short wait for a CPU can hide or mimic an impact.
fn has_noisy_periods(report: &Value) -> bool {
    finding(report, "inconclusive").is_some() && max_send_lag(report) >= MIN_CONTENTION_SECONDS
}

fn max_send_lag(report: &Value) -> f64 {
    items(&report["phases"])
        .filter_map(|phase| metric(phase, "send_lag_max", &[]))
        .fold(0.0, f64::max)
}
