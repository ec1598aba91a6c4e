//! What the test cases of a report are.
//!
//! Input: the report. Output: the run as a whole first, then phases in their order, then thresholds. The test case for
//! the run fails if its exit code is not 0, and then lists everything that went wrong.
//!
//! A measurement that was left out is a case that was skipped.
//!
//! No two cases have the same name, since readers of JUnit take such cases for tries of one test. Names do not depend on
//! what was measured: the loads of a search, which are named by their rates, are one case.
//!
//! Phases whose names begin with `[step: NN]` are ClusterLoader2's: those of one step are one case with its name, and
//! errors that name the step are its failures. Steps that measure have no phases: a metric `case` has the length of each
//! measurement, and its name as the label `case`.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::report::{self, EndState, Outcome};

/// Code of findings about measurements that were left out. Their texts begin with the measurement's name:
/// `NAME is not measured here`, or `judged`.
const NOT_MEASURED: &str = "not-measured";

/// Name of the measurement at the beginning of such a text.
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
    /// A line for each thing that went wrong; empty = passed.
    pub(crate) failures: Vec<String>,
    /// Why the test case was skipped, if it was.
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

/// The test suite of a run. Empty names are replaced by those in the report.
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
        // The identifier in a suite of ClusterLoader2 is a label of the run.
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
    // Both kinds of steps in their order, then everything else.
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

/// Adds a number to each name that was there before: `run: lists`, `run: lists (2)`.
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

/// The name of ClusterLoader2's test config, if the run had one.
fn name_of_test_config(whole: &report::Report) -> Option<&str> {
    let mut distributions = whole.distributions.iter();
    let mut cases = whole.metrics.iter().filter(|one| one.name == "case");
    distributions
        .find_map(|one| one.label("measurement").and(one.label("test")))
        .or_else(|| cases.find_map(|one| one.labels.get("test").map(String::as_str)))
}

/// The `[step: NN]` at the beginning of a name, if there is one.
fn step(name: &str) -> Option<&str> {
    let (number, _) = name.strip_prefix("[step: ")?.split_once(']')?;
    is_number(number)
        .then(|| name.get(..="[step: ".len() + number.len()))
        .flatten()
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

/// The number of a step, if the name has one.
fn number(name: &str) -> Option<u32> {
    let number = step(name)?.trim_start_matches("[step: ");
    number.trim_end_matches(']').parse().ok()
}

/// The case of a measurement, with the number of its step.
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

/// The case of one phase, or of all phases of a step, with the number of the step.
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
        // Phases that run side by side in a step have a number at the end of their names.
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

/// True if the run's exit code is 0. Then no test case has failed, even if a benchmark passed in spite of a failed
/// phase.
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
    // ClusterLoader2 adds the path of its configuration in brackets.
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

/// A phase ended early. It is no failure if the run went on, because then the benchmark ended the phase.
fn phase_failure(whole: &report::Report, phase: &report::Phase) -> Option<String> {
    let is_planned = phase.end_state() == Some(EndState::Interrupted) && whole.is_completed();
    (!phase.is_completed() && !is_planned)
        .then(|| format!("the phase {} ended early: {}", phase.name, phase.ended))
}

fn exceeded(one: &report::Threshold) -> Option<String> {
    if one.passed {
        return None;
    }
    Some(match one.measured {
        _ if !one.reason.is_empty() => format!("{}: {}", one.expression, one.reason),
        Some(measured) => format!(
            "{}: measured {measured} {}, the limit is {}",
            one.expression, one.unit, one.limit
        ),
        None => format!("{}: nothing was measured", one.expression),
    })
}
