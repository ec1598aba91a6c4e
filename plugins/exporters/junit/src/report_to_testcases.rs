//! Converts a report into JUnit test cases.
//!
//! The test case for the whole run comes first, followed by the phases in order and then the thresholds. The run's test
//! case fails if the exit code is not 0, and then lists every failure.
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

use kperf_formats::finding_subjects::{self, Subjects};
use kperf_sdk::report::{self, EndState, Outcome};
use run_result::{
    experiment::Table,
    legacy_messages,
    names::{code, metric},
};

fn read_subjects(report: &report::Report) -> Subjects {
    report
        .documents
        .iter()
        .filter(|document| document.name == finding_subjects::DOCUMENT)
        .filter_map(|document| serde_json::from_str::<Subjects>(&document.text).ok())
        .flatten()
        .collect()
}

/// Returns the measurement name of a `not-measured` finding.
///
/// Earlier releases, merged reports and third-party plugins provide no subject.
fn measurement_name<'a>(subjects: &'a Subjects, message: &'a str) -> &'a str {
    let subject = subjects.get(message).map(String::as_str);
    subject.unwrap_or_else(|| legacy_messages::skipped_measurement(message))
}

pub(crate) struct Suite {
    pub(crate) name: String,
    pub(crate) duration_ns: u64,
    pub(crate) cases: Vec<Case>,
}

pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) duration_ns: u64,
    /// One message per failure. Empty if the test case passed.
    pub(crate) failures: Vec<String>,
    /// The reason, if the test case was skipped.
    pub(crate) skipped: Option<String>,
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
    let subjects = read_subjects(report);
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
        phase_case(report, &subjects, phases, name, test)
    });
    let measurements = report
        .metrics
        .iter()
        .filter(|metric| metric.name == metric::CASE)
        .map(|metric| measurement_case(report, &subjects, metric, test));
    let mut steps: Vec<(Option<u32>, Case)> = phases.chain(measurements).collect();
    // Sort phase steps and measurement steps by number, followed by everything else.
    steps.sort_by_key(|(number, _)| number.unwrap_or(u32::MAX));
    let thresholds = report.thresholds.iter().map(|threshold| Case {
        name: format!("{test}: [threshold] {}", threshold.expression),
        duration_ns: 0,
        failures: threshold_failure(threshold).into_iter().collect(),
        skipped: None,
    });
    let not_measured = report
        .findings
        .iter()
        .filter(|finding| finding.code == code::NOT_MEASURED)
        .map(|finding| Case {
            name: format!("{test}: {}", measurement_name(&subjects, &finding.message)),
            duration_ns: 0,
            failures: Vec::new(),
            skipped: Some(finding.message.clone()),
        });
    let mut cases = vec![overall_case(report, test)];
    cases.extend(steps.into_iter().map(|(_, case)| case));
    match Table::from_report(report) {
        Some(table) => cases.extend(crate::experiment::cases(&table, test)),
        None => cases.extend(thresholds.chain(not_measured)),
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
    subjects: &Subjects,
    metric: &report::Metric,
    test: &str,
) -> (Option<u32>, Case) {
    let name = metric.labels.get("case").map_or("", String::as_str);
    let case_errors = errors(report).filter(|finding| belongs_to(subjects, finding, name));
    let case = Case {
        name: format!("{test}: {name}"),
        duration_ns: (metric.value * 1e9) as u64,
        failures: case_errors.map(format_error).collect(),
        skipped: None,
    };
    (step_number(name), case)
}

/// Builds the test case for a phase, or for all phases of a step, and returns it with the step number.
fn phase_case(
    report: &report::Report,
    subjects: &Subjects,
    phases: &[report::Phase],
    mut name: &str,
    test: &str,
) -> Option<(Option<u32>, Case)> {
    let failed = phases
        .iter()
        .filter_map(|phase| phase_failure(report, phase));
    let mut failures: Vec<String> = failed.collect();
    if let Some(step) = step_prefix(name) {
        // Concurrent phases of a step have a numbered suffix.
        if let Some((step_name, number)) = name.rsplit_once(" [phase ")
            && number.strip_suffix(']').is_some_and(is_number)
        {
            name = step_name;
        }
        let step_errors = errors(report).filter(|finding| belongs_to(subjects, finding, step));
        failures.extend(step_errors.map(format_error));
    }
    if is_success(report) {
        failures.clear();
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
        skipped: None,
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
fn belongs_to(subjects: &Subjects, error: &report::Finding, name: &str) -> bool {
    subjects
        .get(&error.message)
        .unwrap_or(&error.message)
        .starts_with(name)
}

fn format_error(finding: &report::Finding) -> String {
    format!("{}: {}", finding.code, finding.message)
}

fn overall_case(report: &report::Report, test: &str) -> Case {
    let failures = if is_success(report) {
        Vec::new()
    } else {
        let phases = report.phases.iter();
        std::iter::once(report.answer.message.clone())
            .chain(phases.filter_map(|phase| phase_failure(report, phase)))
            .chain(errors(report).map(format_error))
            .chain(report.thresholds.iter().filter_map(threshold_failure))
            .collect()
    };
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
    }
}

/// Returns a failure message if the phase ended early. An interrupted phase in a completed run is not a failure,
/// because the benchmark stopped it.
fn phase_failure(report: &report::Report, phase: &report::Phase) -> Option<String> {
    let is_planned = phase.end_state() == Some(EndState::Interrupted) && report.is_completed();
    (!phase.is_completed() && !is_planned)
        .then(|| format!("phase {} ended early: {}", phase.name, phase.ended))
}

fn threshold_failure(threshold: &report::Threshold) -> Option<String> {
    if threshold.passed {
        return None;
    }
    Some(match threshold.measured {
        _ if !threshold.reason.is_empty() => {
            format!("{}: {}", threshold.expression, threshold.reason)
        }
        Some(measured) => format!(
            "{}: measured {measured} {}, threshold {}",
            threshold.expression, threshold.unit, threshold.limit
        ),
        None => format!("{}: no samples", threshold.expression),
    })
}
