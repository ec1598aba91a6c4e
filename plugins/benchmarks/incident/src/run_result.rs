//! Draws the conclusion of a run: which loads were degraded, how much, for how long, and why.

use kperf_sdk::benchmark::prelude::*;
use kperf_text::line;

use crate::{
    config::{DisruptionKind, Incident, MeasuredLoad},
    load_result::LoadResult,
    names::{code, metric},
    timeline::Timeline,
};

const DATABASE_FULL: &str = "the API server's database is full: compact and defragment etcd, then run `etcdctl alarm disarm`";

pub(crate) fn conclude(incident: &Incident, timeline: &Timeline) -> Result<Verdict, Failure> {
    for (name, at_ns) in [
        (metric::INCIDENT_BEGIN, timeline.start_ns),
        (metric::INCIDENT_END, timeline.stop_ns),
    ] {
        run::report_metric(name, at_ns as f64 / 1e9, "seconds", &[]);
    }
    let loads = incident.loads.iter();
    let results = loads.map(|load| LoadResult::evaluate(load, timeline.stop_ns));
    let mut results: Vec<LoadResult> = results.collect::<Result<_, _>>()?;
    // The most degraded load comes first.
    results.sort_by(|a, b| {
        // A load that is not degraded sorts after all degraded loads.
        let severity = |result: &LoadResult| {
            if result.is_degraded() {
                result.added_seconds().max(0.0)
            } else {
                -1.0
            }
        };
        severity(b).total_cmp(&severity(a))
    });
    // The API server has no metric for the quota of its database, so check the error messages of etcd.
    let is_full = |reason: &String| reason.contains("database space exceeded");
    let is_database_full = timeline.incomplete.iter().any(is_full);
    if is_database_full {
        findings::warning(code::DATABASE_FULL, DATABASE_FULL);
    }
    report_diagnoses(&results);
    let Some(worst) = results.first() else {
        return Ok(inconclusive("no load was measured; add one to `loads`"));
    };
    // The loads of the incident may saturate the load generator, so the result is based on a measured load only.
    run::conclude_from(&worst.phase);
    if !worst.is_degraded() && !timeline.incomplete.is_empty() {
        let reasons = timeline.incomplete.join(". ");
        return Ok(inconclusive(&format!(
            "the incident did not run as configured: {reasons}. Fix the disruptions, and repeat the run"
        )));
    }

    let mut sentences = describe_loads(incident, &results, is_database_full);
    let incomplete = timeline.incomplete.iter();
    sentences.extend(
        incomplete.map(|reason| format!("The incident did not run as configured: {reason}")),
    );
    let thresholds = results.iter().flat_map(|result| &result.thresholds);
    let mut unmet = thresholds
        .clone()
        .filter(|threshold| threshold.status != ThresholdStatus::Passed);
    sentences.extend(unmet.clone().map(|threshold| threshold.message.clone()));
    let sentences = sentences.join(". ");
    // If a load is degraded, only the worst load must be valid: delays of the load generator that are small next to the
    // largest impact do not change the conclusion.
    let deciding_count = if worst.is_degraded() {
        1
    } else {
        results.len()
    };
    let mut deciding = results.iter().take(deciding_count);
    let uncertainty = if let Some(invalid) = deciding.find(|result| !result.impact.is_valid) {
        run::conclude_from(&invalid.phase);
        Some("the load generator was saturated; run kperf-host on a machine with idle CPU cores")
    } else if !worst.is_degraded() && results.iter().any(|result| result.has_stalled_baseline) {
        Some(
            "the server stalled before the incident, so there is no usable baseline; repeat the run",
        )
    } else {
        None
    };
    // Thresholds account for the uncertainty themselves, so they still decide the result.
    let has_thresholds =
        !run::thresholds().is_empty() || incident.loads.iter().any(MeasuredLoad::has_thresholds);
    let sentences = match uncertainty {
        None => sentences,
        Some(uncertainty) if has_thresholds => {
            format!("{sentences}. The impact is uncertain: {uncertainty}")
        }
        Some(uncertainty) => return Ok(inconclusive(&format!("{uncertainty}. {sentences}"))),
    };
    let passed = unmet.clone().next().is_none();
    let has_disruption_thresholds = incident.disruptions.iter().any(|disruption| {
        matches!(&disruption.kind, DisruptionKind::Load(spec) if spec.contains_key("thresholds"))
    });
    // The thresholds might have failed in the configured incident.
    if passed && (has_thresholds || has_disruption_thresholds) && !timeline.incomplete.is_empty() {
        return Ok(inconclusive(&format!(
            "thresholds cannot pass in an incomplete incident; fix the cause below, and repeat the run. {sentences}"
        )));
    }
    for threshold in thresholds {
        run::report_threshold(&threshold.subject, threshold.status, &threshold.message);
    }
    if !passed && !unmet.any(|threshold| threshold.status == ThresholdStatus::Failed) {
        findings::info(code::INCONCLUSIVE, "a threshold was not evaluated");
    }
    Ok(Verdict::passed_if(passed, sentences))
}

/// Describes the impact on each load, and for a degraded load also its latency and the cause.
fn describe_loads(
    incident: &Incident,
    results: &[LoadResult],
    is_database_full: bool,
) -> Vec<String> {
    let mut sentences = Vec::new();
    for result in results {
        sentences.push(result.describe());
        if !result.is_degraded() {
            continue;
        }
        sentences.push(format!("Latency: {}", result.diagnosis.breakdown));
        if is_database_full && result.impact.measured.failed > 0 {
            sentences.push(format!("Cause: {DATABASE_FULL}"));
        } else if result.impact.is_valid {
            sentences.push(format!("Cause: {}", result.diagnosis.explanation));
            sentences.extend(describe_webhook_cost(incident, result));
        }
    }
    sentences
}

/// Reports the breakdown of each load. Loads share the servers, so each finding is reported once.
fn report_diagnoses(results: &[LoadResult]) {
    let mut messages = std::collections::BTreeSet::new();
    for (index, result) in results.iter().enumerate() {
        let mut diagnosis = result.diagnosis.clone();
        let is_relevant = index == 0 || result.is_degraded();
        diagnosis.findings.retain_mut(|finding| {
            // The report also counts the rejections of all loads together.
            if finding.code == code::DIAGNOSIS_REJECTIONS {
                finding.message = format!("{}: {}", line(&result.phase), finding.message);
            }
            // The host has already explained the inconclusive thresholds.
            finding.code != code::BENCHMARK_THRESHOLD_INCONCLUSIVE
                && is_relevant
                && messages.insert(finding.message.clone())
        });
        run::report_diagnosis(&result.name, &diagnosis);
    }
}

/// A verdict has only two values, so a finding distinguishes an inconclusive run from a failed run.
fn inconclusive(reason: &str) -> Verdict {
    findings::info(code::INCONCLUSIVE, "the impact of the incident is unknown");
    Verdict::failed(format!("inconclusive: {reason}"))
}

/// Describes how much request latency each millisecond of webhook delay adds, if the incident's only webhook is the
/// cause.
fn describe_webhook_cost(incident: &Incident, result: &LoadResult) -> Option<String> {
    let mut webhooks =
        incident
            .disruptions
            .iter()
            .filter_map(|disruption| match &disruption.kind {
                DisruptionKind::Webhook(webhook) => Some(webhook),
                _ => None,
            });
    let (Some(webhook), None, Some("webhook")) = (
        webhooks.next(),
        webhooks.next(),
        result.diagnosis.cause.as_deref(),
    ) else {
        return None;
    };
    let mut components = result.diagnosis.components.iter();
    let in_webhooks = components.find(|time| time.component == "webhook")?;
    let cost_ms = in_webhooks.added_seconds * 1000.0 / webhook.delay_ms as f64;
    let text = format!(
        "Each additional millisecond of webhook delay adds {cost_ms:.2} ms to each request"
    );
    cost_ms.is_finite().then_some(text)
}
