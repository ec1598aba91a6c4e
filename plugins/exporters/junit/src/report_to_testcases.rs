//! Converts a report into JUnit test cases.
//!
//! The test case for the whole run comes first, followed by the phases in order and then the thresholds. The run's test
//! case fails if the exit code is not 0, and then lists every failure. Its output has the result and the warnings.
//!
//! A measurement that was not performed becomes a skipped test case.
//!
//! Test case names are unique, because JUnit consumers treat duplicates as retries of one test. Names do not depend on
//! measured values: the phases of a search, which are named after their rates, form a single test case.
//!
//! Phases whose names start with `[step: NN]` come from ClusterLoader2. The phases of a step form one test case named
//! after the step, and errors that name the step are its failures. Measurement steps have no phases: a `case` metric
//! holds the duration of each measurement, with its name in the `case` label.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::report::{self, EndState, Outcome, Severity};
use run_result::{
    RunResult, ThresholdRow, ThresholdStatus,
    experiment::Table,
    names::{code, metric},
};

/// Returns the measurement name of a `not-measured` finding.
///
/// A plugin need not provide a subject. The name is then that in `NAME is not ...`, or else the first word.
fn measurement_name(finding: &report::Finding) -> &str {
    let message = &finding.message;
    (finding.subject.as_deref())
        .or_else(|| Some(message.split_once(" is not ")?.0))
        .or_else(|| message.split_whitespace().next())
        .unwrap_or_default()
}

pub(crate) struct Suite {
    pub(crate) name: String,
    pub(crate) duration_ns: u64,
    pub(crate) cases: Vec<Case>,
}

#[derive(Default)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) duration_ns: u64,
    /// One message per failure. Empty if the test case passed.
    pub(crate) failures: Vec<String>,
    /// The reason, if the test case was skipped.
    pub(crate) skipped: Option<String>,
    /// The lines of `system-out`.
    pub(crate) output: Vec<String>,
}

impl Suite {
    pub(crate) fn failure_count(&self) -> usize {
        self.cases
            .iter()
            .filter(|case| !case.failures.is_empty())
            .count()
    }
}

/// Builds the test suite for a run. Empty names default to values from the report.
pub(crate) fn suite(report: &report::Report, suite: &str, test: &str) -> Suite {
    let config_name = test_config_name(report);
    let has_steps = report
        .phases
        .iter()
        .any(|phase| step_prefix(&phase.name).is_some());
    let name = match suite {
        "" if config_name.is_some() || has_steps => "ClusterLoaderV2",
        "" => "kperf-host",
        configured => configured,
    };
    let benchmark = report
        .plugins
        .iter()
        .find(|plugin| plugin.world == "benchmark");
    let candidates = [
        Some(test),
        // A test's identifier in a ClusterLoader2 suite is stored as a run label.
        report.label("test"),
        config_name,
        benchmark.map(|plugin| plugin.name.as_str()),
    ];
    let first_candidate = candidates
        .into_iter()
        .flatten()
        .find(|name| !name.is_empty());
    let test = first_candidate.unwrap_or("run");

    let is_search = benchmark.is_some_and(|plugin| plugin.name == "search");
    let is_same_case = |phase: &report::Phase, next: &report::Phase| {
        is_search
            || step_prefix(&phase.name).is_some()
                && step_prefix(&phase.name) == step_prefix(&next.name)
    };
    let phases = report.phases.chunk_by(is_same_case).filter_map(|phases| {
        let name = if is_search {
            "loads"
        } else {
            &phases.first()?.name
        };
        phase_case(report, phases, name, test)
    });
    let measurements = report
        .metrics
        .iter()
        .filter(|metric| metric.name == metric::CASE)
        .map(|metric| measurement_case(report, metric, test));
    let mut steps: Vec<(Option<u32>, Case)> = phases.chain(measurements).collect();
    // Sort phase steps and measurement steps by number, followed by everything else.
    steps.sort_by_key(|(number, _)| number.unwrap_or(u32::MAX));
    let thresholds = ThresholdRow::from_report(report)
        .into_iter()
        .map(|row| Case {
            name: format!("{test}: [threshold] {}", row.name),
            failures: threshold_failure(&row).into_iter().collect(),
            ..Case::default()
        });
    let not_measured = report
        .findings
        .iter()
        .filter(|finding| finding.code == code::NOT_MEASURED)
        .map(|finding| Case {
            name: format!("{test}: {}", measurement_name(finding)),
            skipped: Some(finding.message.clone()),
            ..Case::default()
        });
    let mut cases = vec![overall_case(report, test)];
    cases.extend(steps.into_iter().map(|(_, case)| case));
    match Table::from_report(report) {
        Some(table) => cases.extend(crate::experiment::cases(
            &table,
            test,
            is_success(report),
            report.answer.outcome() == Some(Outcome::Inconclusive),
        )),
        None => cases.extend(thresholds.chain(not_measured)),
    }
    if is_success(report) {
        for case in &mut cases {
            case.failures.clear();
        }
    }
    deduplicate_names(&mut cases);
    Suite {
        name: name.to_owned(),
        duration_ns: report.length_ns,
        cases,
    }
}

/// Appends a number to duplicate names: `run: lists`, `run: lists (2)`.
fn deduplicate_names(cases: &mut [Case]) {
    let mut used_names = BTreeSet::new();
    let mut numbers = BTreeMap::new();
    for case in cases {
        let number = numbers.entry(case.name.clone()).or_insert(1_usize);
        let mut name = case.name.clone();
        while !used_names.insert(name.clone()) {
            *number += 1;
            name = format!("{} ({number})", case.name);
        }
        case.name = name;
    }
}

/// Returns the name of the ClusterLoader2 test config, if the run had one.
fn test_config_name(report: &report::Report) -> Option<&str> {
    let mut distributions = report.distributions.iter();
    let mut cases = report
        .metrics
        .iter()
        .filter(|metric| metric.name == metric::CASE);
    distributions
        .find_map(|distribution| {
            distribution
                .label("measurement")
                .and(distribution.label("test"))
        })
        .or_else(|| cases.find_map(|metric| metric.labels.get("test").map(String::as_str)))
}

/// Returns the `[step: NN]` prefix of a name, if any.
fn step_prefix(name: &str) -> Option<&str> {
    let (number, _) = name.strip_prefix("[step: ")?.split_once(']')?;
    is_number(number)
        .then(|| name.get(..="[step: ".len() + number.len()))
        .flatten()
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

/// Returns the step number in a name, if any.
fn step_number(name: &str) -> Option<u32> {
    let number = step_prefix(name)?.trim_start_matches("[step: ");
    number.trim_end_matches(']').parse().ok()
}

/// Builds the test case for a measurement and returns it with its step number.
fn measurement_case(
    report: &report::Report,
    metric: &report::Metric,
    test: &str,
) -> (Option<u32>, Case) {
    let name = metric.labels.get("case").map_or("", String::as_str);
    let case_errors = errors(report).filter(|finding| belongs_to(finding, name));
    let case = Case {
        name: format!("{test}: {name}"),
        duration_ns: (metric.value * 1e9) as u64,
        failures: case_errors.map(format_error).collect(),
        ..Case::default()
    };
    (step_number(name), case)
}

/// Builds the test case for a phase, or for all phases of a step, and returns it with the step number.
fn phase_case(
    report: &report::Report,
    phases: &[report::Phase],
    mut name: &str,
    test: &str,
) -> Option<(Option<u32>, Case)> {
    let mut failures = Vec::new();
    for phase in phases {
        failures.extend(phase_failure(report, phase));
        failures.extend(request_failure(phase));
    }
    if let Some(step) = step_prefix(name) {
        // Concurrent phases of a step have a numbered suffix.
        if let Some((step_name, number)) = name.rsplit_once(" [phase ")
            && number.strip_suffix(']').is_some_and(is_number)
        {
            name = step_name;
        }
        let step_errors = errors(report).filter(|finding| belongs_to(finding, step));
        failures.extend(step_errors.map(format_error));
    }
    // Phases of one step may overlap.
    let start_us = phases.iter().map(|phase| phase.start_unix_us).min()?;
    let ends_ns = phases.iter().map(|phase| {
        let offset_ns = (phase.start_unix_us - start_us).saturating_mul(1_000);
        offset_ns.saturating_add(phase.length_ns)
    });
    let case = Case {
        name: format!("{test}: {name}"),
        duration_ns: ends_ns.max()?,
        failures,
        ..Case::default()
    };
    Some((step_number(name), case))
}

/// Returns true if the run's exit code is 0. In that case no test case fails, even if a benchmark passed despite a
/// failed phase.
fn is_success(report: &report::Report) -> bool {
    matches!(
        report.answer.outcome(),
        Some(Outcome::Passed | Outcome::Completed)
    )
}

fn errors(report: &report::Report) -> impl Iterator<Item = &report::Finding> {
    report.findings.iter().filter(|finding| finding.is_error())
}

/// Returns true if an error occurred in the named step or measurement. Without a subject, the message starts with
/// that name.
fn belongs_to(error: &report::Finding, name: &str) -> bool {
    let subject = error.subject.as_ref().unwrap_or(&error.message);
    subject.starts_with(name)
}

fn format_error(finding: &report::Finding) -> String {
    format!("{}: {}", finding.code, finding.message)
}

fn overall_case(report: &report::Report, test: &str) -> Case {
    let (phases, thresholds) = (report.phases.iter(), ThresholdRow::from_report(report));
    let errors = errors(report).filter(|finding| !ThresholdRow::covers(finding, report));
    let failures = std::iter::once(report.answer.message.clone())
        .chain(phases.filter_map(|phase| phase_failure(report, phase)))
        .chain(errors.map(format_error))
        .chain(thresholds.iter().filter_map(threshold_failure))
        .collect();
    // ClusterLoader2 appends the path of its config in parentheses.
    let config = report.environment.get("config");
    Case {
        name: match config {
            Some(config) => format!("{test} overall ({config})"),
            None => format!("{test} overall"),
        },
        duration_ns: report.length_ns,
        failures,
        skipped: None,
        output: result_and_warnings(report),
    }
}

/// JUnit has no element for a warning, and does not distinguish a failed run from an inconclusive run.
fn result_and_warnings(report: &report::Report) -> Vec<String> {
    let result = match (RunResult::of(report).label(), &*report.answer.message) {
        (label, "") => label.to_owned(),
        (label, message) => format!("{label}: {message}"),
    };
    let findings = report.findings.iter();
    let warnings = findings
        .filter(|finding| finding.severity() != Some(Severity::Info))
        .map(|finding| format!("{}: {}", finding.severity, format_error(finding)));
    std::iter::once(result).chain(warnings).collect()
}

/// Returns a failure message if the phase ended early. An interrupted phase in a completed run is not a failure,
/// because the benchmark stopped it.
fn phase_failure(report: &report::Report, phase: &report::Phase) -> Option<String> {
    let is_planned = phase.end_state() == Some(EndState::Interrupted) && report.is_completed();
    (!phase.is_completed() && !is_planned)
        .then(|| format!("phase {} ended early: {}", phase.name, phase.ended))
}

/// Returns a failure message if an operation of a bulk phase failed, or if every request of a load failed. Only
/// thresholds decide how many requests of a load may fail.
fn request_failure(phase: &report::Phase) -> Option<String> {
    let (succeeded, failed) = (phase.overall.succeeded, phase.overall.failed);
    (failed > 0 && (phase.is_bulk() || succeeded == 0)).then(|| {
        let noun = if phase.is_bulk() {
            "operation"
        } else {
            "request"
        };
        let total = kperf_text::count(succeeded.saturating_add(failed), noun);
        format!("phase {}: {failed} of {total} failed", phase.name)
    })
}

fn threshold_failure(row: &ThresholdRow<'_>) -> Option<String> {
    let reason = match row.reason {
        "" => row.value(|value, limit, unit| format!("measured {value} {unit}, threshold {limit}")),
        // A benchmark's message may start with its subject.
        reason => (reason
            .strip_prefix(&format!("{}: ", row.name))
            .unwrap_or(reason))
        .to_owned(),
    };
    match row.status {
        ThresholdStatus::Passed => None,
        ThresholdStatus::NotEvaluated => Some(format!("{}: not evaluated: {reason}", row.name)),
        ThresholdStatus::Failed => Some(format!("{}: {reason}", row.name)),
    }
}
