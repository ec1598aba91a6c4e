//! The implicit thresholds on failed work: at most 1% of each request type and workflow of a load, and of the run's watch
//! events, may fail. A single failure is tolerated, but the failures of all request types or workflows add up.
//!
//! A threshold of the user's replaces the limit for the failures that it counts. The report has only the implicit
//! thresholds that did not pass.

mod own_limits;

use std::collections::{BTreeMap, BTreeSet};

use kperf_engine::phase_result::counter;
use kperf_report::{Counts, Distribution, Phase, Report, Threshold};
use run_result::{
    ThresholdStatus,
    rates::measured,
    workflow::{NAME_LABEL, Workflow},
};
use serde::{Deserialize, Serialize};

use self::own_limits::OwnLimits;
use super::{
    Operator, Options, Selector, Statistic, Subject, ThresholdSpec, Unit, load_distributions,
    quote, stored_specs,
};
use crate::{estimate::Decision, names::metric, terminal_summary::number_format};

const MAX_FAILED_PERCENT: u64 = 1;
const TOLERATED_FAILURES: u64 = 1;
/// The key in [`Tally::failures`] for failures that have neither an error class nor a reason.
const NO_CAUSE: &str = "";
/// The statuses that a test may provoke on purpose.
const INTENDED_STATUSES: [&str; 4] = ["403", "404", "409", "422"];

/// The work of a run that has the implicit limit on failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureLimit {
    /// The run overloads or disrupts the server on purpose, or has its own rules for failed and undelivered work.
    #[default]
    Off,
    /// The missed watch events of the loads, their writes whose fields the server dropped, and the selected failures.
    On {
        /// Failed requests and iterations.
        errors: bool,
        /// The writes of a benchmark's bulk operations whose fields the server dropped. The benchmark evaluates their other
        /// failures.
        bulk_writes: bool,
    },
}

impl FailureLimit {
    /// All failures of the loads.
    pub const LOADS: Self = Self::On {
        errors: true,
        bulk_writes: false,
    };

    /// Leaves failed requests and iterations to the table of an experiment.
    #[must_use]
    pub fn without_errors(mut self) -> Self {
        if let Self::On { errors, .. } = &mut self {
            *errors = false;
        }
        self
    }

    /// Extends the limit to the writes of bulk operations.
    #[must_use]
    pub fn with_bulk_writes(mut self) -> Self {
        if let Self::On { bulk_writes, .. } = &mut self {
            *bulk_writes = true;
        }
        self
    }

    fn has_errors(self) -> bool {
        matches!(self, Self::On { errors, .. } if errors)
    }

    fn has_bulk_writes(self) -> bool {
        matches!(self, Self::On { bulk_writes, .. } if bulk_writes)
    }
}

/// Returns how many of `total` operations may fail without a threshold.
#[must_use]
pub fn max_failures(total: u64) -> u64 {
    (total.saturating_mul(MAX_FAILED_PERCENT) / 100).max(TOLERATED_FAILURES)
}

/// The kind of work, with the name of its request type or workflow. Without a name, it is all work of that kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Requests(Option<String>),
    Iterations(Option<String>),
    /// Writes fail if the server drops one of their fields.
    Writes(Option<String>),
    WatchEvents,
}

#[derive(Debug, Default)]
struct Tally {
    total: u64,
    /// The failures that no threshold of the user's counts, by error class or reason.
    failures: Counts,
}

/// Evaluates the implicit thresholds, and adds those that did not pass to the report. The user's thresholds must already be
/// evaluated.
pub fn add_implicit_results(report: &mut Report, limit: FailureLimit) {
    // A run that ended early cannot pass, and its errors include the requests that it abandoned.
    if limit == FailureLimit::Off || !report.is_completed() {
        return;
    }
    let specs = stored_specs(report);
    for load in scopes(report) {
        for (work, tally) in tally_phases(report, load.as_deref(), &specs, limit) {
            add_result(report, &work, &tally, load.as_deref());
        }
    }
    let events = tally_watch_events(report, &specs);
    add_result(report, &Work::WatchEvents, &events, None);
}

fn add_result(report: &mut Report, work: &Work, tally: &Tally, load: Option<&str>) {
    if !tally.exceeds_limit() {
        return;
    }
    let spec = work.to_spec(tally, load);
    let evaluation = spec.evaluate(&spec.scope(report));
    let mut threshold = Threshold {
        implicit: true,
        ..evaluation.to_threshold()
    };
    match evaluation.decision {
        Decision::Pass => return,
        Decision::Fail => threshold.reason = work.describe(tally),
        Decision::Inconclusive => {
            let finding = evaluation.finding(report);
            report.findings.extend(finding);
        }
    }
    report.thresholds.push(threshold);
}

/// Names the kinds of work whose implicit thresholds failed, in a few words and without text from the report.
pub(crate) fn describe_exceeded_limits(report: &Report) -> Option<String> {
    let causes: BTreeSet<&str> = (report.thresholds.iter())
        .filter(|threshold| threshold.implicit)
        .filter(|threshold| ThresholdStatus::of(threshold) == ThresholdStatus::Failed)
        .map(|threshold| {
            let subject = ThresholdSpec::parse(&threshold.expression).map(|spec| spec.subject);
            let is_on = |name: &str| {
                matches!(&subject, Ok(Subject::Named(selector)) if selector.name.as_deref() == Some(name))
            };
            if is_on(counter::UNKNOWN_FIELD_WRITES) {
                "the server dropped unknown fields"
            } else if is_on(metric::WATCH_DELIVERY.as_str()) {
                "too many watch events were missed"
            } else if is_on(metric::WORKFLOW_ERROR_RATIO.as_str()) {
                "too many iterations failed"
            } else {
                "too many requests failed"
            }
        })
        .collect();
    (!causes.is_empty()).then(|| Vec::from_iter(causes).join("; "))
}

/// Returns true if `specs` count all the failures that a stored implicit threshold has limited.
pub(crate) fn is_replaced_by(
    implicit: &Threshold,
    specs: &[ThresholdSpec],
    report: &Report,
) -> bool {
    let Ok(stored) = ThresholdSpec::parse(&implicit.expression) else {
        return false;
    };
    let limit = FailureLimit::LOADS.with_bulk_writes();
    let mut tallies = tally_phases(report, stored.load(), specs, limit);
    tallies.insert(Work::WatchEvents, tally_watch_events(report, specs));
    tallies
        .iter()
        .any(|(work, tally)| tally.failed() == 0 && work.subject() == stored.subject)
}

/// Each load has its own limit, so that a large load cannot hide the failures of a small one. The only load of a run
/// needs no name.
fn scopes(report: &Report) -> Vec<Option<String>> {
    let loads: BTreeSet<&String> = measured::phases(&report.phases)
        .map(|phase| &phase.name)
        .collect();
    match loads.len() {
        1 => vec![None],
        _ => loads.into_iter().cloned().map(Some).collect(),
    }
}

fn tally_phases(
    report: &Report,
    load: Option<&str>,
    specs: &[ThresholdSpec],
    limit: FailureLimit,
) -> BTreeMap<Work, Tally> {
    let mut tallies: BTreeMap<Work, Tally> = BTreeMap::new();
    let phases = measured::phases(&report.phases);
    for phase in phases.filter(|phase| load.is_none_or(|load| load == phase.name)) {
        let limits = OwnLimits::for_phase(specs, phase);
        if has_own_manifests(phase, limit) {
            for series in &phase.series {
                let dropped = series.counter(counter::UNKNOWN_FIELD_WRITES);
                let tally = tallies.entry(Work::Writes(Some(series.name.clone())));
                let is_counted = limits.covers_unknown_fields(series);
                tally
                    .or_default()
                    .add(series.sent, (!is_counted).then_some((NO_CAUSE, dropped)));
            }
        }
        if phase.is_bulk() || !limit.has_errors() {
            continue;
        }
        for series in &phase.series {
            let errors = entries(&series.errors);
            let errors = errors.filter(|(class, _)| !limits.covers_requests(series, class));
            let tally = tallies.entry(Work::Requests(Some(series.name.clone())));
            tally.or_default().add(series.sent, errors);
        }
        for workflow in Workflow::from_metrics(&phase.metrics) {
            let failures = entries(&workflow.failures);
            let failures =
                failures.filter(|(reason, _)| !limits.covers_iterations(&workflow.name, reason));
            let tally = tallies.entry(Work::Iterations(Some(workflow.name.clone())));
            tally.or_default().add(workflow.finished(), failures);
        }
    }
    tallies.append(&mut sum_by_kind(&tallies));
    tallies
}

/// Sums each kind of work, because each of many names may have its one tolerated failure. Omits a kind if one of its names
/// exceeds the limit, since the result for that name is more specific.
fn sum_by_kind(tallies: &BTreeMap<Work, Tally>) -> BTreeMap<Work, Tally> {
    let mut sums: BTreeMap<Work, Tally> = BTreeMap::new();
    for (work, tally) in tallies {
        let sum = sums.entry(work.without_name()).or_default();
        sum.add(tally.total, entries(&tally.failures));
    }
    for (work, _) in tallies.iter().filter(|(_, tally)| tally.exceeds_limit()) {
        sums.remove(&work.without_name());
    }
    sums
}

/// Returns true if the user wrote the phase's manifests for this test. A replay sends those of other clients.
fn has_own_manifests(phase: &Phase, limit: FailureLimit) -> bool {
    if phase.is_bulk() {
        limit.has_bulk_writes()
    } else {
        phase.setting("rate") != Some("replay")
    }
}

/// The events of the whole run. A report has those of a single load only if a threshold selects them.
fn tally_watch_events(report: &Report, specs: &[ThresholdSpec]) -> Tally {
    let events = |distributions: &[Distribution]| {
        let mut distributions = distributions.iter();
        let delivery = distributions.find(|times| times.name == metric::WATCH_DELIVERY);
        delivery.map_or((0, 0), |delivery| (delivery.times.count, delivery.missing))
    };
    let (received, missing) = events(&report.distributions);
    let limits = specs.iter().filter(|spec| spec.counts_missing_events());
    let missing_in_load = |load: &str| {
        let (_, missing) = events(&load_distributions(report, load));
        missing
    };
    let counted = BTreeSet::from_iter(limits.map(ThresholdSpec::load))
        .into_iter()
        .map(|load| load.map_or(missing, missing_in_load))
        .fold(0, u64::saturating_add);
    let mut tally = Tally::default();
    let uncounted = missing.saturating_sub(counted);
    tally.add(received.saturating_add(missing), [(NO_CAUSE, uncounted)]);
    tally
}

fn entries(counts: &Counts) -> impl Iterator<Item = (&str, u64)> {
    counts.iter().map(|(key, count)| (key.as_str(), *count))
}

impl Tally {
    fn add<'a>(&mut self, total: u64, failures: impl IntoIterator<Item = (&'a str, u64)>) {
        self.total = self.total.saturating_add(total);
        for (cause, count) in failures {
            let sum = self.failures.entry(cause.to_owned()).or_default();
            *sum = sum.saturating_add(count);
        }
    }

    fn failed(&self) -> u64 {
        self.failures.values().copied().fold(0, u64::saturating_add)
    }

    fn max_failures(&self) -> u64 {
        max_failures(self.total)
    }

    fn exceeds_limit(&self) -> bool {
        self.failed() > self.max_failures()
    }

    /// Returns the most frequent cause, and its count.
    fn main_cause(&self) -> (&str, u64) {
        let causes = entries(&self.failures);
        causes.max_by_key(|(_, count)| *count).unwrap_or_default()
    }
}

impl Work {
    fn without_name(&self) -> Self {
        match self {
            Self::Requests(_) => Self::Requests(None),
            Self::Iterations(_) => Self::Iterations(None),
            Self::Writes(_) => Self::Writes(None),
            Self::WatchEvents => Self::WatchEvents,
        }
    }

    fn subject(&self) -> Subject {
        let selector = |metric: Option<&str>, name: &Option<String>| Selector {
            name: metric.map(str::to_owned),
            labels: Vec::from_iter(name.clone().map(|name| (NAME_LABEL.to_owned(), name))),
        };
        match self {
            Self::Requests(name) => Subject::Errors(selector(None, name)),
            Self::Iterations(name) => {
                Subject::Named(selector(Some(metric::WORKFLOW_ERROR_RATIO.as_str()), name))
            }
            Self::Writes(name) => {
                Subject::Named(selector(Some(counter::UNKNOWN_FIELD_WRITES), name))
            }
            Self::WatchEvents => Subject::Named(Selector {
                name: Some(metric::WATCH_DELIVERY.to_string()),
                labels: Vec::new(),
            }),
        }
    }

    /// The threshold as a user would write it, without the comparison.
    fn expression(&self) -> String {
        let named = |metric: &str, name: &Option<String>| match name {
            Some(name) => format!("{metric}{{{NAME_LABEL}={}}}", quote(name)),
            None => metric.to_owned(),
        };
        match self {
            Self::Requests(name) => named("errors", name) + " ratio",
            Self::Iterations(name) => named(metric::WORKFLOW_ERROR_RATIO.as_str(), name),
            Self::Writes(name) => named(counter::UNKNOWN_FIELD_WRITES, name),
            Self::WatchEvents => format!("{} missing", metric::WATCH_DELIVERY),
        }
    }

    fn to_spec(&self, tally: &Tally, load: Option<&str>) -> ThresholdSpec {
        let statistic = match self {
            Self::Requests(_) => Statistic::Ratio,
            Self::Iterations(_) | Self::Writes(_) => Statistic::Value,
            Self::WatchEvents => Statistic::Missing,
        };
        let (text, limit, unit) = match self {
            Self::Requests(_) | Self::Iterations(_) => (
                format!("{MAX_FAILED_PERCENT}%"),
                MAX_FAILED_PERCENT as f64 / 100.0,
                Unit::Ratio,
            ),
            Self::Writes(_) | Self::WatchEvents => {
                let count = tally.max_failures();
                (count.to_string(), count as f64, Unit::Plain)
            }
        };
        let mut spec = ThresholdSpec {
            expression: format!("{} <= {text}", self.expression()),
            subject: self.subject(),
            statistic,
            operator: Operator::AtMost,
            limit,
            unit,
            options: Options::default(),
            load: load.map(str::to_owned),
            is_preset: false,
            location: None,
            column: None,
        };
        let suffix = spec.load_suffix();
        spec.expression.push_str(&suffix);
        spec
    }

    /// Names the failures and the remedy.
    fn describe(&self, tally: &Tally) -> String {
        let (failed, total) = (tally.failed(), tally.total);
        let share = format!(
            "{} of {}",
            number_format::count(failed),
            number_format::count(total)
        );
        let (cause, count) = tally.main_cause();
        let with = |cause: &str| match count == failed {
            true => format!(" with {cause}"),
            false => format!(", {} of them with {cause}", number_format::count(count)),
        };
        let requests = |name: &Option<String>| match name {
            Some(name) => format!("{share} `{name}` requests"),
            None => format!("{share} requests"),
        };
        let (failures, remedy) = match self {
            Self::Requests(name) => {
                let status = cause.strip_prefix("http/");
                let cause = status.map_or(cause.to_owned(), |status| format!("HTTP {status}"));
                let can_be_expected = status.is_some_and(|status| {
                    status.starts_with('2') || INTENDED_STATUSES.contains(&status)
                });
                let remedy = if can_be_expected {
                    "list an intended status under `expect` (or in --expect), or set a threshold on `errors`"
                } else {
                    "to allow more, set a threshold on `errors`"
                };
                (format!("{} failed{}", requests(name), with(&cause)), remedy)
            }
            Self::Iterations(name) => {
                let workflow = name.as_ref().map(|name| format!(" of workflow `{name}`"));
                (
                    format!(
                        "{share} iterations{} failed{}",
                        workflow.unwrap_or_default(),
                        with(&format!("`{cause}`"))
                    ),
                    "to allow more, set a threshold on `workflow_error_ratio`",
                )
            }
            Self::Writes(name) => (
                format!(
                    "the server dropped an unknown field from {}",
                    requests(name)
                ),
                "correct the field that its warning names, or set a threshold on `unknown_field_writes`",
            ),
            Self::WatchEvents => (
                format!("at least {share} watch events never arrived"),
                "check the server's watch cache and any proxy, or set a threshold on `watch_delivery missing`",
            ),
        };
        format!("{failures}, above the implicit limit of {MAX_FAILED_PERCENT}%; {remedy}")
    }
}
