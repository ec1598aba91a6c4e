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

use kperf_sdk::report::{self, EndState, Outcome};

/// Code of findings about skipped measurements. Their messages start with the measurement name: `NAME is not ...`.
const NOT_MEASURED: &str = "not-measured";

/// Extracts the measurement name from the message of a `not-measured` finding.
fn measurement(message: &str) -> &str {
    let named = message.split_once(" is not ");
    named.map_or_else(|| first_word(message), |(name, _)| name)
}

fn first_word(message: &str) -> &str {
    message.split_whitespace().next().unwrap_or_default()
}

pub(crate) struct Suite {
    pub(crate) name: String,
    pub(crate) length_ns: u64,
    pub(crate) cases: Vec<Case>,
}

pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) length_ns: u64,
    /// One message per failure. Empty if the test case passed.
    pub(crate) failures: Vec<String>,
    /// The reason, if the test case was skipped.
    pub(crate) skipped: Option<String>,
}

impl Suite {
    pub(crate) fn failed(&self) -> usize {
        self.cases
            .iter()
            .filter(|case| !case.failures.is_empty())
            .count()
    }
}

/// Builds the test suite for a run. Empty names default to values from the report.
pub(crate) fn suite(whole: &report::Report, suite: &str, test: &str) -> Suite {
    let config_name = name_of_test_config(whole);
    let has_steps = whole.phases.iter().any(|one| step(&one.name).is_some());
    let name = match suite {
        "" if config_name.is_some() || has_steps => "ClusterLoaderV2",
        "" => "kperf-host",
        given => given,
    };
    let benchmark = whole.plugins.iter().find(|one| one.world == "benchmark");
    let known = [
        Some(test),
        // A test's identifier in a ClusterLoader2 suite is stored as a run label.
        whole.label("test"),
        config_name,
        benchmark.map(|one| one.name.as_str()),
    ];
    let known = known.into_iter().flatten().find(|name| !name.is_empty());
    let test = known.unwrap_or("run");

    let is_search = benchmark.is_some_and(|one| one.name == "search");
    let are_one = |one: &report::Phase, next: &report::Phase| {
        is_search || step(&one.name).is_some() && step(&one.name) == step(&next.name)
    };
    let phases = whole.phases.chunk_by(are_one).filter_map(|phases| {
        let name = if is_search {
            "loads"
        } else {
            &phases.first()?.name
        };
        of_phases(whole, phases, name, test)
    });
    let measurements = whole.metrics.iter().filter(|one| one.name == "case");
    let measurements = measurements.map(|one| of_measurement(whole, one, test));
    let mut steps: Vec<(Option<u32>, Case)> = phases.chain(measurements).collect();
    // Sort phase steps and measurement steps by number, followed by everything else.
    steps.sort_by_key(|(number, _)| number.unwrap_or(u32::MAX));
    let thresholds = whole.thresholds.iter().map(|one| Case {
        name: format!("{test}: [threshold] {}", one.expression),
        length_ns: 0,
        failures: exceeded(one).into_iter().collect(),
        skipped: None,
    });
    let not_measured = whole
        .findings
        .iter()
        .filter(|finding| finding.code == NOT_MEASURED)
        .map(|finding| Case {
            name: format!("{test}: {}", measurement(&finding.message)),
            length_ns: 0,
            failures: Vec::new(),
            skipped: Some(finding.message.clone()),
        });
    let mut cases = vec![overall(whole, test)];
    cases.extend(steps.into_iter().map(|(_, case)| case));
    cases.extend(thresholds.chain(not_measured));
    number_repeated(&mut cases);
    Suite {
        name: name.to_owned(),
        length_ns: whole.length_ns,
        cases,
    }
}

/// Appends a number to duplicate names: `run: lists`, `run: lists (2)`.
fn number_repeated(cases: &mut [Case]) {
    let mut taken = BTreeSet::new();
    let mut numbers = BTreeMap::new();
    for case in cases {
        let number = numbers.entry(case.name.clone()).or_insert(1_usize);
        let mut name = case.name.clone();
        while !taken.insert(name.clone()) {
            *number += 1;
            name = format!("{} ({number})", case.name);
        }
        case.name = name;
    }
}

/// Returns the name of the ClusterLoader2 test config, if the run had one.
fn name_of_test_config(whole: &report::Report) -> Option<&str> {
    let mut distributions = whole.distributions.iter();
    let mut cases = whole.metrics.iter().filter(|one| one.name == "case");
    distributions
        .find_map(|one| one.label("measurement").and(one.label("test")))
        .or_else(|| cases.find_map(|one| one.labels.get("test").map(String::as_str)))
}

/// Returns the `[step: NN]` prefix of a name, if any.
fn step(name: &str) -> Option<&str> {
    let (number, _) = name.strip_prefix("[step: ")?.split_once(']')?;
    is_number(number)
        .then(|| name.get(..="[step: ".len() + number.len()))
        .flatten()
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

/// Returns the step number in a name, if any.
fn number(name: &str) -> Option<u32> {
    let number = step(name)?.trim_start_matches("[step: ");
    number.trim_end_matches(']').parse().ok()
}

/// Builds the test case for a measurement and returns it with its step number.
fn of_measurement(
    whole: &report::Report,
    metric: &report::Metric,
    test: &str,
) -> (Option<u32>, Case) {
    let name = metric.labels.get("case").map_or("", String::as_str);
    let own = errors(whole).filter(|finding| finding.message.starts_with(name));
    let case = Case {
        name: format!("{test}: {name}"),
        length_ns: (metric.value * 1e9) as u64,
        failures: own.map(error).collect(),
        skipped: None,
    };
    (number(name), case)
}

/// Builds the test case for a phase, or for all phases of a step, and returns it with the step number.
fn of_phases(
    whole: &report::Report,
    phases: &[report::Phase],
    mut name: &str,
    test: &str,
) -> Option<(Option<u32>, Case)> {
    let failed = phases
        .iter()
        .filter_map(|phase| phase_failure(whole, phase));
    let mut failures: Vec<String> = failed.collect();
    if let Some(step) = step(name) {
        // Concurrent phases of a step have a numbered suffix.
        if let Some((of_step, number)) = name.rsplit_once(" [phase ")
            && number.strip_suffix(']').is_some_and(is_number)
        {
            name = of_step;
        }
        let of_step = errors(whole).filter(|finding| finding.message.starts_with(step));
        failures.extend(of_step.map(error));
    }
    if is_success(whole) {
        failures.clear();
    }
    // Phases of one step may overlap.
    let start_us = phases.iter().map(|phase| phase.start_unix_us).min()?;
    let ends_ns = phases.iter().map(|phase| {
        let begins_ns = (phase.start_unix_us - start_us).saturating_mul(1_000);
        begins_ns.saturating_add(phase.length_ns)
    });
    let case = Case {
        name: format!("{test}: {name}"),
        length_ns: ends_ns.max()?,
        failures,
        skipped: None,
    };
    Some((number(name), case))
}

/// Returns true if the run's exit code is 0. In that case no test case fails, even if a benchmark passed despite a
/// failed phase.
fn is_success(whole: &report::Report) -> bool {
    matches!(
        whole.answer.outcome(),
        Some(Outcome::Passed | Outcome::Completed)
    )
}

fn errors(whole: &report::Report) -> impl Iterator<Item = &report::Finding> {
    whole.findings.iter().filter(|finding| finding.is_error())
}

fn error(finding: &report::Finding) -> String {
    format!("{}: {}", finding.code, finding.message)
}

fn overall(whole: &report::Report, test: &str) -> Case {
    let failures = if is_success(whole) {
        Vec::new()
    } else {
        let phases = whole.phases.iter();
        std::iter::once(whole.answer.message.clone())
            .chain(phases.filter_map(|phase| phase_failure(whole, phase)))
            .chain(errors(whole).map(error))
            .chain(whole.thresholds.iter().filter_map(exceeded))
            .collect()
    };
    // ClusterLoader2 appends the path of its config in parentheses.
    let config = whole.environment.get("config");
    Case {
        name: match config {
            Some(config) => format!("{test} overall ({config})"),
            None => format!("{test} overall"),
        },
        length_ns: whole.length_ns,
        failures,
        skipped: None,
    }
}

/// Returns a failure message if the phase ended early. An interrupted phase in a completed run is not a failure,
/// because the benchmark stopped it.
fn phase_failure(whole: &report::Report, phase: &report::Phase) -> Option<String> {
    let is_planned = phase.end_state() == Some(EndState::Interrupted) && whole.is_completed();
    (!phase.is_completed() && !is_planned)
        .then(|| format!("phase {} ended early: {}", phase.name, phase.ended))
}

fn exceeded(one: &report::Threshold) -> Option<String> {
    if one.passed {
        return None;
    }
    Some(match one.measured {
        _ if !one.reason.is_empty() => format!("{}: {}", one.expression, one.reason),
        Some(measured) => format!(
            "{}: measured {measured} {}, threshold {}",
            one.expression, one.unit, one.limit
        ),
        None => format!("{}: no samples", one.expression),
    })
}
