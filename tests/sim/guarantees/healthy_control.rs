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
    let highest_rate = metric(report, "highest_rate", &[]);
    ensure!(
        highest_rate == Some(SEARCH_RATES[1] as f64) || is_saturated(observed),
        "the highest passing rate is {highest_rate:?}"
    );
    for phase in items(&report["phases"]) {
        let (planned, succeeded) = (
            &phase["counters"]["intended"],
            &phase["overall"]["succeeded"],
        );
        ensure!(
            planned == succeeded || observed.longest_pause >= MIN_DISRUPTIVE_PAUSE,
            "{succeeded} of {planned} requests of a step succeeded"
        );
    }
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
    let has_late_scrape =
        finding(report, "observe/gap").is_some() && observed.longest_pause >= MIN_DISRUPTIVE_PAUSE;
    let is_inconclusive = report["answer"]["outcome"] == "no-answer";
    (is_inconclusive && (has_late_scrape || is_saturated(observed)))
        || (kind == Kind::Incident && has_noisy_periods(report))
}

fn is_saturated(observed: &Observed) -> bool {
    observed.report["verdict"] == "invalid" && observed.longest_pause >= MIN_DISRUPTIVE_PAUSE
}

/// An incident compares latencies of a few milliseconds, so a short wait for a CPU can hide or mimic an impact.
fn has_noisy_periods(report: &Value) -> bool {
    let mut send_lags =
        items(&report["phases"]).filter_map(|phase| metric(phase, "send_lag_max", &[]));
    finding(report, "inconclusive").is_some() && send_lags.any(|lag| lag >= MIN_CONTENTION_SECONDS)
}
