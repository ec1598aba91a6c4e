//! Grades the diagnosis in a report against a case's expectation, and totals the grades.

use std::fmt;

use kperf_formats::latency_component::Component;
use kperf_report::{Metric, Report};
use kperf_tests::{
    ProcessOutput,
    fault_injection::{DelayTotals, Filter, WebhookKind},
};

use super::{
    case_run::QUIET_LOAD,
    cases::{Case, Expected, Fault, Load, Scenario},
};

/// The share of the added latency from which a component is a contributor.
const MIN_CONTRIBUTOR_SHARE: f64 = 0.15;
/// The relative error up to which a planted delay counts as recovered.
const DELAY_TOLERANCE: f64 = 0.2;
const INSTANCE_FINDING: &str = "diagnosis/instance";
/// The name under which kperf-host registers the webhook of the example incidents.
const EXAMPLE_WEBHOOK: &str = "slow-webhook.kperf-host.io";

/// Ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grade {
    Right,
    Inconclusive,
    Wrong,
}

impl Grade {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Right => "right",
            Self::Inconclusive => "inconclusive",
            Self::Wrong => "wrong",
        }
    }
}

/// The result of one run.
pub(super) struct Evaluation {
    pub(super) grade: Grade,
    pub(super) details: Vec<String>,
    /// For each planted delay, whether the breakdown recovered it.
    recovered_delays: Vec<bool>,
}

impl Evaluation {
    pub(super) fn without_report(output: &ProcessOutput) -> Self {
        let error = output.stderr.lines().last().unwrap_or_default();
        Self {
            grade: Grade::Inconclusive,
            details: vec![format!("no report: {error}")],
            recovered_delays: Vec::new(),
        }
    }

    /// Lowers the grade to `grade` unless `condition` holds.
    fn require(&mut self, condition: bool, grade: Grade, reason: &str) {
        if !condition {
            self.grade = self.grade.max(grade);
            self.details.push(reason.to_owned());
        }
    }
}

/// The diagnosis of one load.
struct Diagnosis {
    cause: Option<Component>,
    /// Added seconds per request.
    added: Vec<(Component, f64)>,
}

impl Diagnosis {
    /// Reads the diagnosis of `load`, or of the only diagnosed load.
    fn from_report(report: &Report, load: Option<&str>) -> Self {
        let by_component = |name| {
            metrics(report, name, load).filter_map(|metric| {
                Some((
                    Component::parse(metric.labels.get("component")?)?,
                    metric.value,
                ))
            })
        };
        Self {
            cause: by_component("latency_cause")
                .next()
                .map(|(component, _)| component),
            added: by_component("added_latency").collect(),
        }
    }

    fn contributors(&self) -> Vec<Component> {
        let total: f64 = self.added.iter().map(|(_, seconds)| seconds).sum();
        self.added
            .iter()
            .filter(|(_, seconds)| total > 0.0 && seconds / total >= MIN_CONTRIBUTOR_SHARE)
            .map(|(component, _)| *component)
            .collect()
    }

    fn added_by(&self, component: Component) -> f64 {
        self.added
            .iter()
            .find(|(candidate, _)| *candidate == component)
            .map_or(0.0, |(_, seconds)| *seconds)
    }

    fn grade(&self, expected: Expected) -> Grade {
        let components = expected.components();
        if self.cause.is_some_and(|cause| !components.contains(&cause)) {
            return Grade::Wrong;
        }
        match expected {
            Expected::NoImpact => Grade::Right,
            Expected::AllOf(_) => {
                let (planted, others): (Vec<_>, Vec<_>) = self
                    .contributors()
                    .into_iter()
                    .partition(|component| components.contains(component));
                if others
                    .iter()
                    .any(|component| *component != Component::Unattributed)
                {
                    Grade::Wrong
                } else if others.is_empty() && planted.len() == components.len() {
                    Grade::Right
                } else {
                    Grade::Inconclusive
                }
            }
            _ if self.cause.is_some() => Grade::Right,
            _ => Grade::Inconclusive,
        }
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.cause.map_or("no cause", Component::as_str))?;
        let parts: Vec<String> = self
            .added
            .iter()
            .map(|(component, seconds)| format!("{} {:+.0}", component.as_str(), seconds * 1e3))
            .collect();
        if parts.is_empty() {
            f.write_str(" (no breakdown)")
        } else {
            write!(f, " (ms: {})", parts.join(", "))
        }
    }
}

fn metrics<'a>(
    report: &'a Report,
    name: &'a str,
    load: Option<&'a str>,
) -> impl Iterator<Item = &'a Metric> {
    report.metrics.iter().filter(move |metric| {
        metric.name == name
            && (load.is_none() || metric.labels.get("load").map(String::as_str) == load)
    })
}

/// Grades a report. `injected` has the delays that the proxies and webhooks measured during the run.
pub(super) fn evaluate(
    case: &Case,
    report: &Report,
    injected: &[(Component, DelayTotals)],
) -> Evaluation {
    let load = match case.expected {
        Expected::SeatsHeldByWebhook { load, .. } => Some(load),
        _ => None,
    };
    let diagnosis = Diagnosis::from_report(report, load);
    let names: Vec<&str> = case
        .expected
        .components()
        .iter()
        .map(|component| component.as_str())
        .collect();
    let expected = match case.expected {
        Expected::NoImpact => "no impact".to_owned(),
        Expected::AllOf(_) => names.join(" and "),
        _ => names.join(" or "),
    };
    let mut evaluation = Evaluation {
        grade: diagnosis.grade(case.expected),
        details: vec![format!("expected {expected}; found {diagnosis}")],
        recovered_delays: Vec::new(),
    };
    match case.expected {
        Expected::OneInstance => {
            let is_reported = report
                .findings
                .iter()
                .any(|finding| finding.code == INSTANCE_FINDING);
            evaluation.require(
                is_reported,
                Grade::Inconclusive,
                &format!("no finding {INSTANCE_FINDING}"),
            );
        }
        Expected::Detail(_, text) => {
            let message = &report.answer.message;
            let grade = match diagnosis.cause.is_some() && message.contains("CPU") {
                true => Grade::Wrong,
                false => Grade::Inconclusive,
            };
            evaluation.require(
                message.contains(text),
                grade,
                &format!("the conclusion lacks `{text}`"),
            );
        }
        Expected::NoImpact => require_no_impact(&mut evaluation, report, QUIET_LOAD),
        Expected::SeatsHeldByWebhook { protected_load, .. } => {
            let is_named = report.answer.message.contains(EXAMPLE_WEBHOOK);
            evaluation.require(
                is_named,
                Grade::Inconclusive,
                &format!("the conclusion does not name {EXAMPLE_WEBHOOK}"),
            );
            if let Some(load) = protected_load {
                require_no_impact(&mut evaluation, report, load);
            }
        }
        Expected::Cause(_) | Expected::AnyOf(_) | Expected::AllOf(_) => {}
    }
    for &(component, totals) in injected {
        let Some(planted) = planted_delay(case, report, component, totals) else {
            continue;
        };
        let recovered = diagnosis.added_by(component);
        let error = recovered / planted - 1.0;
        evaluation
            .recovered_delays
            .push(error.abs() <= DELAY_TOLERANCE);
        evaluation.details.push(format!(
            "{}: planted {:.0} ms per request, recovered {:.0} ms ({:+.0}%)",
            component.as_str(),
            planted * 1e3,
            recovered * 1e3,
            error * 100.0,
        ));
    }
    evaluation
}

fn require_no_impact(evaluation: &mut Evaluation, report: &Report, load: &str) {
    match metrics(report, "incident_degraded", Some(load)).next() {
        Some(degraded) => evaluation.require(
            degraded.value == 0.0,
            Grade::Wrong,
            &format!("`{load}` is reported as degraded"),
        ),
        None => evaluation.require(
            false,
            Grade::Inconclusive,
            &format!("the impact on `{load}` is not reported"),
        ),
    }
}

/// Returns the seconds that a delay added to each request of an incident's measured load, if that is known.
fn planted_delay(
    case: &Case,
    report: &Report,
    component: Component,
    totals: DelayTotals,
) -> Option<f64> {
    let Scenario::Incident(load, _) = case.scenario else {
        return None;
    };
    if !case.expected.components().contains(&component) {
        return None;
    }
    // These faults delay only some requests, or for only part of the call.
    if let [
        Fault::StartsAfter(_)
        | Fault::SlowFilter(Filter::Authentication, _)
        | Fault::SlowWebhook(WebhookKind::FailOpen, _),
        ..,
    ] = case.faults
    {
        return None;
    }
    let count = match (component, load) {
        // The server retries conflicting updates, so a request may call the webhook several times.
        (Component::Webhook, _) => {
            let during = format!("{QUIET_LOAD} during");
            report
                .phases
                .iter()
                .find(|phase| phase.name == during)?
                .overall
                .sent
        }
        // A list may also wait for the watch cache, which takes an unknown number of round trips.
        (Component::Etcd, Load::Lists) => return None,
        // Each request makes one round trip through the proxy, so it is delayed as long as the mean chunk.
        _ => u64::from(totals.items),
    };
    (count > 0).then(|| totals.time.as_secs_f64() / count as f64)
}

/// The totals of all runs.
#[derive(Default)]
pub(super) struct Score {
    grades: Vec<Grade>,
    recovered_delays: Vec<bool>,
    pub(super) skipped: usize,
}

impl Score {
    pub(super) fn add(&mut self, evaluation: &Evaluation) {
        self.grades.push(evaluation.grade);
        self.recovered_delays.extend(&evaluation.recovered_delays);
    }
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |grade| {
            self.grades
                .iter()
                .filter(|candidate| **candidate == grade)
                .count()
        };
        let (right, runs) = (count(Grade::Right), self.grades.len());
        writeln!(
            f,
            "{right} of {runs} right ({:.1}%), {} wrong, {} inconclusive; {} skipped",
            right as f64 * 100.0 / runs.max(1) as f64,
            count(Grade::Wrong),
            count(Grade::Inconclusive),
            self.skipped,
        )?;
        write!(
            f,
            "{} of {} planted delays recovered within {:.0}%",
            self.recovered_delays
                .iter()
                .filter(|recovered| **recovered)
                .count(),
            self.recovered_delays.len(),
            DELAY_TOLERANCE * 100.0,
        )
    }
}
