//! Measures and reports the effect of the incident on one measured load.
//!
//! The load has three phases: before (the baseline), during and after the incident. A *gap* is a time without a successful
//! response. A *pause* is a time at the end of the second phase in which the load sent nothing, because it waited for requests
//! that then failed. The server may have recovered unobserved during a pause, so durations that include one are upper bounds.

use kperf_sdk::benchmark::{
    prelude::*,
    run::{Diagnosis, LoadImpact, RequestStats, Second},
};
use kperf_text::{line, seconds};
use thresholds::{evaluate, report_latency_thresholds};

use crate::{
    config::MeasuredLoad,
    load_thresholds::{self, LoadThreshold},
    names::metric,
    period_boundary::{ends_in_outage, max_pause, min_gap, unobserved_seconds},
    recovery::recovery_seconds,
    timeline::phase_names,
};

/// A load that takes longer to recover is degraded if the period after the incident is significantly worse.
const MAX_RECOVERY_SECONDS: f64 = 3.0;
/// A gap without responses that is this much longer than usual is a stall.
const MIN_STALL_SECONDS: f64 = 2.0;
/// Shorter recovery times are within the resolution of the measurement.
const IMMEDIATE_RECOVERY_SECONDS: f64 = 1.5;
const WORKFLOW_EXPLANATION: &str = "the latency of the requests does not explain the slower iterations; check what the workflow polls for or retries";

pub(crate) struct LoadResult {
    pub(crate) name: String,
    /// The phase that `impact` and `diagnosis` describe.
    pub(crate) phase: String,
    /// True if that phase is the one after the incident, because the load degraded only then.
    is_delayed: bool,
    has_failed_iterations: bool,
    pub(crate) impact: LoadImpact,
    /// True if the load stalled before the incident, which may hide an impact.
    pub(crate) has_stalled_baseline: bool,
    pub(crate) diagnosis: Diagnosis,
    recovery_seconds: Option<f64>,
    /// The time after the incident in which the load only waited for timeouts.
    unobserved_seconds: Option<usize>,
    pub(crate) thresholds: Vec<LoadThreshold>,
}

impl LoadResult {
    /// Evaluates a finished load, and adds its metrics to the report. The incident was over at `end_ns`.
    pub(crate) fn evaluate(load: &MeasuredLoad, end_ns: u64) -> Result<Self, Failure> {
        let name = &load.name;
        let [before, during, after] = phase_names(load);
        let (mut impact_during, impact_after) = (
            run::impact(&during, &before)?,
            run::impact(&after, &before)?,
        );
        let [seconds_during, seconds_after] = [&during, &after].map(|phase| run::seconds(phase));
        let gap = &mut impact_during.measured.longest_gap_seconds;
        // A gap that continues into the next phase counts in full for the incident.
        let continued_gap = evaluate(&after, &[], &[metric::CONTINUED_GAP])?
            .values
            .pop()
            .flatten();
        let extended_gap =
            continued_gap.filter(|_| continued_gap > *gap && ends_in_outage(&seconds_during));
        *gap = extended_gap.or(*gap);

        // If requests still fail after the pause, the outage outlasted the pause, and no recovery was missed.
        let unobserved_seconds =
            unobserved_seconds(&seconds_during).filter(|_| starts_with_success(&seconds_after));
        for phase in [&before, &during, &after] {
            // Compared with itself, a phase has the latencies of its requests, and never those of a slow workflow.
            let mut stats = run::impact(phase, phase)?.measured;
            if *phase == during {
                stats.longest_gap_seconds = *gap;
            }
            report_stats(
                name,
                phase,
                &stats,
                unobserved_seconds.filter(|_| *phase == during),
            );
        }
        let has_slow_baseline_p99 = has_stalled(
            impact_after.baseline.p99_seconds,
            impact_after.measured.p99_seconds,
        );
        report_latency_thresholds(&load.thresholds, Some(name));
        let labels = [Label::from(("load", name.as_str()))];
        run::report_metric(
            metric::INCIDENT_SLOWDOWN,
            slowdown(&impact_during),
            "times",
            &labels,
        );
        let is_degraded_after = impact_after.is_valid && !impact_after.worsened.is_empty();
        // The seconds describe only requests, so they do not show when a slow workflow recovered.
        let recovery_seconds = recovery_seconds(
            &run::seconds(&before),
            &seconds_after,
            end_ns,
            is_degraded_after,
        )
        .filter(|_| !has_worsened(&impact_after, "workflow"));
        if let Some(seconds) = recovery_seconds {
            report_recovery(seconds, unobserved_seconds, &labels);
        }
        let outage = extended_gap.map(|gap| (min_gap(gap, unobserved_seconds), gap));
        let thresholds = load_thresholds::evaluate(load, &during, outage)?;

        let is_delayed = impact_during.worsened.is_empty()
            && !impact_after.worsened.is_empty()
            && recovery_seconds.is_none_or(|seconds| seconds > MAX_RECOVERY_SECONDS);
        let (phase, impact) = if is_delayed {
            (after, impact_after)
        } else {
            (during, impact_during)
        };
        let has_stalled_baseline = has_slow_baseline_p99
            || has_stalled(
                impact.baseline.longest_gap_seconds,
                impact.measured.longest_gap_seconds,
            );
        report_degradation(&impact, has_stalled_baseline, labels);
        let diagnosis = diagnose(&phase, &before, &impact)?;
        let failed_iterations = evaluate(&phase, &[], &[metric::WORKFLOW_FAILED])?.values;
        Ok(Self {
            has_failed_iterations: failed_iterations.iter().any(|count| *count > Some(0.0)),
            name: name.clone(),
            phase,
            is_delayed,
            has_stalled_baseline,
            impact,
            diagnosis,
            recovery_seconds,
            unobserved_seconds,
            thresholds,
        })
    }

    pub(crate) fn is_degraded(&self) -> bool {
        !self.impact.worsened.is_empty()
    }

    pub(crate) fn added_seconds(&self) -> f64 {
        let components = self.diagnosis.components.iter();
        components.map(|time| time.added_seconds).sum()
    }

    /// Describes the impact with the figures of the metrics.
    pub(crate) fn describe(&self) -> String {
        let LoadImpact {
            baseline, measured, ..
        } = &self.impact;
        let has_worsened = |name: &str| has_worsened(&self.impact, name);
        let mut figures = Vec::new();
        match (
            baseline.p50_seconds.zip(measured.p50_seconds),
            baseline.p99_seconds.zip(measured.p99_seconds),
        ) {
            (Some(p50), Some(p99)) => {
                let change = |(before, now)| format!("{} → {}", seconds(before), seconds(now));
                let factor =
                    has_worsened("p50").then(|| format!(" (× {:.1})", slowdown(&self.impact)));
                let subject = if has_worsened("workflow") {
                    "workflow "
                } else {
                    ""
                };
                figures.push(format!(
                    "{subject}p50 {}{}",
                    change(p50),
                    factor.unwrap_or_default()
                ));
                figures.push(format!("p99 {}", change(p99)));
            }
            _ => figures.push("no successful response".to_owned()),
        }
        // An iteration can fail although all its requests succeed.
        let failed = if self.has_failed_iterations {
            "or iterations failed"
        } else {
            "failed"
        };
        for (count, outcome) in [
            (measured.failed, failed),
            (measured.never_sent, "were never sent"),
        ] {
            if count > 0 && has_worsened("errors") {
                figures.push(format!(
                    "{:.1}% of requests {outcome}",
                    100.0 * count as f64 / measured.scheduled as f64
                ));
            }
        }
        let gap = measured
            .longest_gap_seconds
            .filter(|_| has_worsened("gap") && measured.p50_seconds.is_some());
        figures.extend(gap.map(|gap| format!("no successful response for {}", seconds(gap))));
        let (name, figures) = (line(&self.name), figures.join(", "));
        if !self.is_degraded() {
            return format!("{name}: no significant degradation ({figures})");
        }
        let recovery = match self.recovery_seconds {
            Some(seconds) if seconds < IMMEDIATE_RECOVERY_SECONDS => {
                "recovered immediately".to_owned()
            }
            Some(seconds) => format!("recovery time {seconds:.0} s"),
            None if has_worsened("workflow") => "still degraded after the incident".to_owned(),
            None => "not recovered by the end of the run".to_owned(),
        };
        let period = if self.is_delayed { "after" } else { "during" };
        let caveat = match self.unobserved_seconds {
            Some(_) => {
                " (these times may be shorter, because the load paused for timeouts; lower --deadline)"
            }
            None => "",
        };
        format!("{name}: degraded {period} the incident: {figures}; {recovery}{caveat}")
    }
}

/// Returns true if a request succeeded in the first second in which any request ended.
fn starts_with_success(seconds: &[Second]) -> bool {
    seconds
        .iter()
        .find(|second| second.succeeded + second.failed > 0)
        .is_some_and(|second| second.succeeded > 0)
}

fn report_recovery(seconds: f64, unobserved_seconds: Option<usize>, labels: &[Label]) {
    let may_be_earlier = unobserved_seconds.is_some_and(|pause| seconds <= max_pause(pause));
    let labels = Vec::from_iter(
        labels
            .iter()
            .cloned()
            .chain(may_be_earlier.then(upper_bound)),
    );
    run::report_metric(metric::INCIDENT_RECOVERY, seconds, "seconds", &labels);
}

/// Reports 1 if the load was degraded, otherwise 0. An uncertain value is labelled as a bound.
fn report_degradation(impact: &LoadImpact, has_stalled_baseline: bool, labels: [Label; 1]) {
    let is_degraded = !impact.worsened.is_empty();
    // The load generator may have caused an impact, and a disturbed period may hide one.
    let bound = match is_degraded {
        true => (!impact.is_valid).then_some("at-most"),
        false => (!impact.is_valid || has_stalled_baseline).then_some("at-least"),
    };
    let bound = bound.map(|bound| Label::from(("bound", bound)));
    let labels = Vec::from_iter(labels.into_iter().chain(bound));
    let value = f64::from(u8::from(is_degraded));
    run::report_metric(metric::INCIDENT_DEGRADED, value, "count", &labels);
}

/// Returns the host's diagnosis of a phase. The cause is kept only for a valid impact on the requests themselves.
fn diagnose(phase: &str, baseline_phase: &str, impact: &LoadImpact) -> Result<Diagnosis, Failure> {
    let is_degraded = !impact.worsened.is_empty();
    let mut diagnosis = run::diagnose(phase, Some(baseline_phase))?;
    let waits_between_requests =
        has_worsened(impact, "workflow") && !has_worsened(impact, "errors");
    if waits_between_requests {
        WORKFLOW_EXPLANATION.clone_into(&mut diagnosis.explanation);
    }
    if !is_degraded || !impact.is_valid || waits_between_requests {
        diagnosis.cause = None;
    }
    Ok(diagnosis)
}

fn has_worsened(impact: &LoadImpact, statistic: &str) -> bool {
    impact.worsened.iter().any(|name| name == statistic)
}

/// Returns the p50 as a multiple of the baseline's; infinite if no request has a latency.
fn slowdown(impact: &LoadImpact) -> f64 {
    let p50 = |stats: &RequestStats| stats.p50_seconds.unwrap_or(f64::INFINITY);
    p50(&impact.measured) / p50(&impact.baseline)
}

/// Returns true if a gap or a p99 of the baseline is far above that of a later period.
fn has_stalled(baseline_seconds: Option<f64>, later_seconds: Option<f64>) -> bool {
    baseline_seconds
        .zip(later_seconds)
        .is_some_and(|(before, now)| before >= (now * 2.0).max(now + MIN_STALL_SECONDS))
}

fn upper_bound() -> Label {
    Label::from(("bound", "at-most"))
}

fn report_stats(load: &str, phase: &str, stats: &RequestStats, unobserved_seconds: Option<usize>) {
    let labels = [("load", load), ("phase", phase)].map(Label::from);
    for (quantile, latency) in [("0.5", stats.p50_seconds), ("0.99", stats.p99_seconds)] {
        if let Some(latency) = latency {
            let labels = [&labels[..], &[Label::from(("quantile", quantile))]].concat();
            run::report_metric(metric::IMPACT_LATENCY, latency, "seconds", &labels);
        }
    }
    let error_ratio = (stats.failed + stats.never_sent) as f64 / stats.scheduled.max(1) as f64;
    run::report_metric(metric::IMPACT_ERROR_RATIO, error_ratio, "ratio", &labels);
    run::report_metric(
        metric::IMPACT_NEVER_SENT,
        stats.never_sent as f64,
        "requests",
        &labels,
    );
    if let Some(pause) = unobserved_seconds {
        run::report_metric(metric::IMPACT_PAUSE, max_pause(pause), "seconds", &labels);
    }
    if let Some(gap) = stats.longest_gap_seconds {
        let includes_pause = unobserved_seconds.is_some_and(|pause| gap + 1.0 >= pause as f64);
        let labels = Vec::from_iter(labels.into_iter().chain(includes_pause.then(upper_bound)));
        run::report_metric(metric::IMPACT_LONGEST_GAP, gap, "seconds", &labels);
    }
}

#[cfg(test)]
mod tests;
