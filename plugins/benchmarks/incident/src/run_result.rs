//! Draws the conclusion of a run: which loads were degraded, how much, for how long, and why.

use diagnosis::{Cause, METRIC_EXPRESSIONS, Metrics, threshold_evaluation::evaluate};
use kperf_sdk::benchmark::prelude::*;
use kperf_text::{line, seconds};

use crate::{
    config::{Incident, QuietLoad},
    impact::Impact,
    slow_webhooks,
    timeline::{PERIOD_NAMES, ServerMetrics, Timeline},
};

const HALF_SECOND_NS: u64 = 500_000_000;

struct LoadResult {
    name: String,
    impact: Impact,
    /// A message for each threshold that failed during the incident.
    failed_thresholds: Vec<String>,
    baseline: Metrics,
    during: Metrics,
}

pub(crate) fn conclude(incident: &Incident, timeline: &Timeline) -> Result<Verdict, Failure> {
    for (name, at_ns) in [
        ("incident_begin", timeline.start_ns),
        ("incident_end", timeline.stop_ns),
    ] {
        run::report_metric(name, at_ns as f64 / 1e9, "seconds", &[]);
    }
    let results: Vec<LoadResult> = incident
        .quiet
        .iter()
        .map(|load| evaluate_load(load, timeline))
        .collect::<Result<_, _>>()?;
    let degraded = results.iter().filter(|result| result.impact.is_degraded());
    let worst = degraded.max_by(|a, b| a.impact.slowdown().total_cmp(&b.impact.slowdown()));
    // The loads of the incident may saturate the load generator, so the result is based on a quiet load only.
    let decisive = worst.or(results.first());
    if let (Some(result), [_, during, _]) = (decisive, PERIOD_NAMES) {
        run::conclude_from(&format!("{} {during}", result.name));
    }
    if worst.is_none() && !timeline.incomplete.is_empty() {
        let reasons = timeline.incomplete.join(". ");
        return Ok(inconclusive(&format!(
            "the incident did not run as configured: {reasons}"
        )));
    }
    let mut sentences: Vec<String> = results.iter().map(LoadResult::describe).collect();
    let failed_thresholds: Vec<String> = results
        .iter()
        .flat_map(|result| &result.failed_thresholds)
        .cloned()
        .collect();
    let passed = failed_thresholds.is_empty();
    if let Some(result) = worst {
        let cause = result.during.cause(&result.baseline);
        if let Cause::LoadGenerator(_) = cause {
            sentences.extend(failed_thresholds);
            let sentences = sentences.join(". ");
            return Ok(inconclusive(&format!(
                "the load generator was saturated; run kperf-host on a machine with idle CPU cores. {sentences}"
            )));
        }
        // The API server has no metric for the quota of its database, so check the error messages.
        let is_full = |reason: &String| reason.contains("database space exceeded");
        let cause = match timeline.incomplete.iter().any(is_full) {
            true => "the API server's database is full: compact and defragment etcd, then run `etcdctl alarm disarm`".to_owned(),
            false => {
                let webhook_cost = describe_webhook_cost(incident, result, &cause);
                cause.describe() + &webhook_cost.unwrap_or_default()
            }
        };
        sentences.push(format!("Cause: {cause}"));
        let incomplete = timeline.incomplete.iter();
        sentences.extend(
            incomplete.map(|reason| format!("The incident did not run as configured: {reason}")),
        );
    }
    sentences.extend(failed_thresholds);
    Ok(Verdict::passed_if(passed, sentences.join(". ")))
}

/// A verdict has only two values, so a finding distinguishes an inconclusive run from a failed run.
fn inconclusive(reason: &str) -> Verdict {
    findings::info("inconclusive", "the impact of the incident is unknown");
    Verdict::failed(format!("inconclusive: {reason}"))
}

/// Describes how much request latency each millisecond of webhook delay adds, if a webhook of the incident is the
/// cause.
fn describe_webhook_cost(
    incident: &Incident,
    result: &LoadResult,
    cause: &Cause,
) -> Option<String> {
    let Cause::Webhooks(_, Some(slowest), None) = cause else {
        return None;
    };
    let delay_ms = slow_webhooks::delay_ms(&incident.disruptions, &slowest.name)?;
    let Impact {
        baseline: before,
        during,
        ..
    } = result.impact;
    let cost_ms = (during - before) * 1000.0 / delay_ms as f64;
    let text = format!(
        ". Each additional millisecond of webhook delay adds {cost_ms:.2} ms to each request"
    );
    cost_ms.is_finite().then_some(text)
}

fn evaluate_load(load: &QuietLoad, timeline: &Timeline) -> Result<LoadResult, Failure> {
    let name = &load.name;
    let phases = PERIOD_NAMES.map(|period| format!("{name} {period}"));
    let [before, during, _] = &phases;
    // The start of the incident waits for a scrape of the server metrics, which may take seconds, but the phases of the
    // load do not wait. So partition the intervals by timestamp.
    let is_before = |ns: u64| move |interval: &run::Second| interval.begin_ns + HALF_SECOND_NS < ns;
    let intervals = phases.iter().flat_map(|phase| run::seconds(phase));
    let (before_intervals, later): (Vec<_>, Vec<_>) =
        intervals.partition(is_before(timeline.start_ns));
    let (during_intervals, after_intervals): (Vec<_>, Vec<_>) =
        later.into_iter().partition(is_before(timeline.stop_ns));
    let impact = Impact::from_intervals(
        &before_intervals,
        &during_intervals,
        &after_intervals,
        timeline.end_ns,
    )
    .ok_or_else(|| {
        let message =
            format!("{name}: no baseline: no responses were received before the incident");
        Failure::new("load", message)
    })?;
    diagnosis::threshold_evaluation::report_latency_thresholds(&load.thresholds, Some(name));
    let labels = [Label::from(("load", name.as_str()))];
    run::report_metric("incident_slowdown", impact.slowdown(), "times", &labels);
    if let Some(recovery_seconds) = impact.recovery_seconds {
        run::report_metric("incident_recovery", recovery_seconds, "seconds", &labels);
    }
    Ok(LoadResult {
        name: name.clone(),
        impact,
        failed_thresholds: check_thresholds(during, &load.thresholds)?,
        baseline: collect_metrics(before, &before_intervals, &timeline.before)?,
        during: collect_metrics(during, &during_intervals, &timeline.during)?,
    })
}

/// Returns a message for each threshold that failed in `phase`. Thresholds apply only during the incident.
fn check_thresholds(phase: &str, thresholds: &[String]) -> Result<Vec<String>, Failure> {
    let evaluation = evaluate(phase, thresholds, &[], &Err(Failure::new("over", "")))?;
    let failures = evaluation.failures.into_iter();
    Ok(failures
        .map(|failure| format!("{}: {failure}", line(phase)))
        .collect())
}

/// Combines the client-side metrics of a phase with the server metrics of the same period.
fn collect_metrics(
    phase: &str,
    intervals: &[run::Second],
    server_metrics: &ServerMetrics,
) -> Result<Metrics, Failure> {
    let client = evaluate(
        phase,
        &[],
        &METRIC_EXPRESSIONS,
        &Err(Failure::new("over", "")),
    )?;
    let pairs = client.values.iter().zip(&server_metrics.values);
    let values: Vec<Option<f64>> = pairs.map(|(client, server)| client.or(*server)).collect();
    let sent: u64 = intervals.iter().map(|interval| interval.sent).sum();
    let server_responses: f64 = server_metrics
        .measures
        .iter()
        .filter(|measure| measure.name == "server_answered")
        .map(|measure| measure.value)
        .sum();
    let metrics = Metrics::new(&values, sent as f64).with_total_requests(server_responses);
    let metrics = metrics.with_labels(&server_metrics.measures);
    Ok(metrics.with_scrape_error(server_metrics.scrape_error.clone()))
}

impl LoadResult {
    fn describe(&self) -> String {
        let Impact {
            baseline: before,
            during,
            is_slower,
            error_ratio: failed,
            recovery_seconds: back_after,
        } = self.impact;
        let name = line(&self.name);
        let before = seconds(before);
        let mut text = match (is_slower, during.is_finite()) {
            (true, true) => format!(
                "{name}: median latency degraded from a baseline of {before} to {} during the incident (× {:.1})",
                seconds(during),
                self.impact.slowdown()
            ),
            (_, false) => {
                format!("{name}: no responses during the incident (baseline latency {before})")
            }
            (false, true) => format!(
                "{name}: no significant latency increase during the incident (baseline {before})"
            ),
        };
        if failed > 0.0 {
            text.push_str(&format!(", {:.1}% of requests failed", failed * 100.0));
        }
        if self.impact.is_degraded() {
            text.push_str(&match back_after {
                Some(seconds) if seconds < 1.5 => "; recovered immediately".to_owned(),
                Some(seconds) => format!("; recovery time {seconds:.0} s"),
                None => "; not recovered by the end of the run".to_owned(),
            });
        }
        text
    }
}

#[cfg(test)]
mod tests;
