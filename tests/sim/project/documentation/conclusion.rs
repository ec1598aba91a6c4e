//! Checks that an example reached its documented conclusion, or that a busy machine explains why it did not.
//!
//! The test suite itself keeps the machine busy, so contention alone excuses nothing. The checks rely on the limits of
//! its effect: contention delays some requests, but it neither speeds up a request nor makes the server reject one.

use anyhow::{Result, bail, ensure};
use kperf_report::ThresholdCause;
use kperf_tests::report_assertions::{finding, metrics};
use serde_json::Value;

/// The exit code of a failed threshold, a regression or an inconclusive result.
pub(super) const NOT_PASSED: i32 = 3;

/// The error responses that delays can cause.
const OVERLOAD_ERRORS: [&str; 3] = ["http/409", "http/429", "http/504"];
/// A send lag that shows a wait for a CPU.
const MIN_CONTENTION_SECONDS: f64 = 0.001;
/// The smallest slowdown that an example of a regression may use.
const MIN_SLOWDOWN: f64 = 1.2;
/// The largest ratio between the medians of undisturbed runs with the same settings.
const MAX_STEADY_SPREAD: f64 = 1.02;

#[derive(Clone, Copy)]
pub(super) struct Outcome {
    pub should_pass: bool,
    pub has_passed: bool,
}

/// A run that is documented to fail must fail on a threshold.
pub(super) fn check_run(outcome: Outcome, report: &Value) -> Result<()> {
    if !metrics(report, "incident_begin").is_empty() {
        return check_incident(outcome, report);
    }
    if outcome.has_passed {
        ensure!(outcome.should_pass, "no threshold failed");
        return Ok(());
    }
    ensure!(
        finding(report, "self-check/no-success").is_none(),
        "no request succeeded"
    );
    let failed: Vec<&Value> = entries(report, "thresholds")
        .filter(|threshold| threshold["passed"] == false && threshold["measured"].is_number())
        .collect();
    let is_saturated = report["verdict"] == "invalid";
    if !outcome.should_pass {
        ensure!(is_saturated || !failed.is_empty(), "no threshold failed");
        return Ok(());
    }
    for threshold in &failed {
        // A saturated load generator also marks the thresholds that were met as not passed.
        let [measured, limit] = ["measured", "limit"].map(|key| threshold[key].as_f64().unwrap());
        match threshold["unit"].as_str() {
            Some("requests-per-second") if measured < limit => check_rate_limit(report, limit)?,
            Some("seconds") if measured > limit => check_latency_limit(report, limit)?,
            Some("ratio") if measured > limit => check_error_responses(report)?,
            _ => {}
        }
    }
    // A pause that is too short to saturate the load generator can still make an error ratio inconclusive.
    let late = ThresholdCause::GeneratorSaturated.reason();
    let depends_on_speed =
        |threshold: &&Value| threshold["unit"] != "ratio" || threshold["reason"] == late;
    ensure!(
        is_saturated || failed.iter().any(depends_on_speed),
        "the load generator kept up, and no threshold on speed failed"
    );
    Ok(())
}

/// An incident must degrade a load.
fn check_incident(outcome: Outcome, report: &Value) -> Result<()> {
    ensure!(
        outcome.should_pass || !outcome.has_passed,
        "no threshold failed"
    );
    if outcome.should_pass && !outcome.has_passed {
        check_can_pass(report)?;
        ensure!(has_contention(report), "the machine was not busy");
    }
    // A disturbed baseline can hide the impact.
    ensure!(
        values(report, "incident_degraded").any(|value| value > 0.0) || has_contention(report),
        "the incident degraded no load"
    );
    Ok(())
}

/// A search must find a failing step. If it is documented as inconclusive, every step must pass.
pub(super) fn check_search(outcome: Outcome, report: &Value) -> Result<()> {
    if outcome.should_pass && outcome.has_passed {
        return Ok(());
    }
    check_can_pass(report)?;
    let has_failed_step = metrics(report, "search_step")
        .iter()
        .any(|step| step["labels"]["result"] == "fail");
    let has_upper_bound = values(report, "lowest_rate_missed")
        .chain(values(report, "lowest_count_missed"))
        .next()
        .is_some();
    if outcome.should_pass {
        ensure!(has_failed_step, "every step passed");
    } else if has_upper_bound {
        ensure!(has_contention(report), "the machine was not busy");
    }
    Ok(())
}

/// Checks a comparison that did not find its documented regression. The second half of `runs` must be slower than the
/// first half, and noise must have hidden the difference.
pub(super) fn check_missed_regression(runs: &[Value]) -> Result<()> {
    ensure!(runs.len() >= 4, "the comparison has too few runs");
    runs.iter().try_for_each(check_error_responses)?;
    let (before, after) = runs.split_at(runs.len() / 2);
    let fastest = |side: &[Value]| {
        side.iter()
            .filter_map(fastest_seconds)
            .fold(f64::NAN, f64::min)
    };
    ensure!(
        fastest(after) > MIN_SLOWDOWN * fastest(before),
        "the later runs are not slower"
    );
    ensure!(
        !is_steady(before) || !is_steady(after),
        "the runs are steady, but no regression was found"
    );
    Ok(())
}

fn is_steady(runs: &[Value]) -> bool {
    let medians = runs
        .iter()
        .filter_map(|run| run["overall"]["response_time"]["percentiles_ns"]["p50"].as_f64());
    let spread = medians.clone().fold(f64::NAN, f64::max) / medians.fold(f64::NAN, f64::min);
    spread <= MAX_STEADY_SPREAD && runs.iter().all(|run| run["verdict"] == "certified")
}

/// Checks that the thresholds of a search or an incident could pass on an idle machine.
fn check_can_pass(report: &Value) -> Result<()> {
    ensure!(report["overall"]["succeeded"] != 0, "no request succeeded");
    check_error_responses(report)?;
    values(report, "latency_threshold").try_for_each(|limit| check_latency_limit(report, limit))
}

fn check_error_responses(report: &Value) -> Result<()> {
    for (class, count) in report["overall"]["errors"]
        .as_object()
        .into_iter()
        .flatten()
    {
        if class.starts_with("http/") && !OVERLOAD_ERRORS.contains(&class.as_str()) {
            bail!("the server responded with errors: {count} x {class}");
        }
    }
    Ok(())
}

fn check_latency_limit(report: &Value, limit: f64) -> Result<()> {
    ensure!(
        fastest_seconds(report).is_none_or(|fastest| fastest <= limit),
        "even the fastest request took longer than {limit} s"
    );
    Ok(())
}

fn check_rate_limit(report: &Value, limit: f64) -> Result<()> {
    let planned: Option<f64> = entries(report, "phases")
        .map(|phase| {
            phase["settings"]["rate"]
                .as_str()?
                .parse::<f64>()
                .ok()
                .filter(|rate| *rate > 0.0)
        })
        .sum();
    ensure!(
        planned.is_none_or(|planned| planned >= limit),
        "the planned rate is below {limit} req/s"
    );
    Ok(())
}

fn fastest_seconds(report: &Value) -> Option<f64> {
    Some(report["overall"]["service_time"]["min_ns"].as_f64()? / 1e9)
}

fn has_contention(report: &Value) -> bool {
    report["verdict"] != "certified"
        || entries(report, "phases")
            .flat_map(|phase| values(phase, "send_lag_max"))
            .any(|lag| lag >= MIN_CONTENTION_SECONDS)
}

fn entries<'a>(parent: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    parent[key].as_array().into_iter().flatten()
}

/// The values of a metric in a report or a phase.
fn values(parent: &Value, name: &str) -> impl Iterator<Item = f64> {
    entries(parent, "metrics")
        .filter(move |metric| metric["name"] == name)
        .filter_map(|metric| metric["value"].as_f64())
}

/// A real run cannot be made to see an idle machine, so these tests use synthetic reports.
mod tests {
    use serde_json::json;

    use super::*;

    const IDLE: f64 = 0.0;
    const BUSY: f64 = 0.005;

    fn report(latency: f64, send_lag: f64, metrics: &[(&str, f64)]) -> Value {
        let metric = |(name, value): &(&str, f64)| json!({"name": name, "value": value});
        json!({
            "verdict": "certified",
            "metrics": metrics.iter().map(metric).collect::<Vec<_>>(),
            "phases": [{"metrics": [metric(&("send_lag_max", send_lag))]}],
            "overall": {
                "service_time": {"min_ns": latency * 1e9},
                "response_time": {"percentiles_ns": {"p50": (latency + send_lag) * 1e9}},
            },
        })
    }

    #[test]
    fn incident_may_deviate_only_under_contention() {
        let check = |has_passed, degraded, limit, send_lag| {
            let metrics = [
                ("incident_begin", 8.0),
                ("incident_degraded", degraded),
                ("latency_threshold", limit),
            ];
            let outcome = Outcome {
                should_pass: true,
                has_passed,
            };
            check_run(outcome, &report(0.01, send_lag, &metrics))
        };
        check(true, 1.0, 1.0, IDLE).unwrap();
        check(false, 0.0, 1.0, BUSY).unwrap();
        check(true, 0.0, 1.0, IDLE).expect_err("no load is degraded");
        check(false, 1.0, 1.0, IDLE).expect_err("the machine is idle");
        check(false, 1.0, 0.001, BUSY).expect_err("the threshold cannot pass");
    }

    #[test]
    fn inconclusive_search_may_find_a_capacity_only_under_contention() {
        let outcome = Outcome {
            should_pass: false,
            has_passed: true,
        };
        let metrics = [("lowest_count_missed", 20.0)];
        check_search(outcome, &report(0.01, BUSY, &metrics)).unwrap();
        check_search(outcome, &report(0.01, IDLE, &metrics)).expect_err("the machine is idle");
    }

    #[test]
    fn only_noise_may_hide_a_regression() {
        let check = |after, send_lag| {
            let runs = [(0.02, IDLE), (0.02, send_lag), (after, IDLE), (after, IDLE)];
            check_missed_regression(&runs.map(|(latency, lag)| report(latency, lag, &[])))
        };
        check(0.03, BUSY).unwrap();
        check(0.03, IDLE).expect_err("the runs are steady");
        check(0.02, BUSY).expect_err("there is no regression");
    }
}
