//! No warning accompanies a false pass. Each code of severity warning has a row in [`rows::ROWS`]: the warning makes no
//! result wrong, or its situation gives a bound or a result other than PASS.

mod commands;
mod reports;
mod rows;

use std::collections::BTreeSet;

use kperf_report::{Finding, Outcome, Report};
use kperf_results::{
    overall_result::{ConclusionInputs, conclude},
    stored_report::infer_facts,
    threshold::{self, FailureLimit, ThresholdSpec},
};
use kperf_tests::{kperf, report_assertions::finding};

use self::{commands::Command, rows::ROWS};
use super::model::FINDINGS;

/// Changes a healthy report as the situation of a warning does.
type Plant = fn(&mut Report);

#[derive(Clone, Copy)]
enum Effect {
    /// The warning makes no result wrong, for this reason.
    Harmless(&'static str),
    /// A healthy run passes the threshold. With the planted situation, the run fails or is inconclusive.
    PreventsPass(&'static str, Plant),
    /// A healthy run fails the threshold. The planted situation may explain the value, so the run is inconclusive.
    PreventsFailure(&'static str, Plant),
    /// The command passes on healthy runs. With the planted situation, it reports the warning and does not pass.
    StopsCommand(Command),
}

fn outcome(mut report: Report, expression: &str) -> Outcome {
    let spec = ThresholdSpec::parse(expression).unwrap();
    threshold::add_results(&mut report, &[spec]);
    threshold::add_implicit_results(&mut report, FailureLimit::LOADS);
    threshold::record_undelivered_work(&mut report, FailureLimit::LOADS);
    conclude(&mut report, &ConclusionInputs::default())
}

/// Returns the outcomes of a healthy run, and of a run with the warning and its situation.
fn outcomes(code: &str, expression: &str, plant: Plant) -> [Outcome; 2] {
    let mut planted = reports::healthy();
    planted.findings.push(Finding::warning(code, "planted"));
    infer_facts(&mut planted);
    plant(&mut planted);
    [reports::healthy(), planted].map(|report| outcome(report, expression))
}

#[test]
fn every_warning_has_one_row() {
    let registered: BTreeSet<&str> = (FINDINGS.iter().flat_map(|section| &section.findings))
        .filter(|finding| finding.severity.iter().any(|name| name == "warning"))
        .map(|finding| finding.code.as_str())
        .collect();
    let listed: BTreeSet<&str> = ROWS.iter().map(|(code, _)| *code).collect();
    assert_eq!(listed.len(), ROWS.len(), "a code has two rows");
    let missing = Vec::from_iter(registered.difference(&listed));
    assert!(missing.is_empty(), "add rows for {missing:?}");
    let obsolete = Vec::from_iter(listed.difference(&registered));
    assert!(obsolete.is_empty(), "remove the rows of {obsolete:?}");
}

#[test]
fn situation_of_a_warning_changes_the_result_of_a_run() {
    use Outcome::{Failed, Inconclusive, Passed};

    let mut problems = Vec::new();
    for &(code, effect) in ROWS {
        let problem = match effect {
            Effect::Harmless(reason) => reason.is_empty().then(|| "no reason".to_owned()),
            Effect::PreventsPass(expression, plant) => match outcomes(code, expression, plant) {
                [Passed, Failed | Inconclusive] => None,
                other => Some(format!("{other:?}")),
            },
            Effect::PreventsFailure(expression, plant) => match outcomes(code, expression, plant) {
                [Failed, Inconclusive] => None,
                other => Some(format!("{other:?}")),
            },
            Effect::StopsCommand(_) => None,
        };
        problems.extend(problem.map(|problem| format!("{code}: {problem}")));
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

#[test]
fn command_does_not_pass_with_its_warning() {
    let mut problems = Vec::new();
    for &(code, effect) in ROWS {
        let Effect::StopsCommand(command) = effect else {
            continue;
        };
        for is_planted in [false, true] {
            let kperf = kperf!();
            let arguments = command(&kperf, is_planted);
            let output = kperf.run(&[arguments, &["--output=json=result.json"]].concat());
            assert!(
                kperf.path("result.json").exists(),
                "{code}: {}",
                output.text()
            );
            let report = kperf.json("result.json");
            let has_passed = report["answer"]["outcome"] == Outcome::Passed.as_str();
            if has_passed == is_planted || finding(&report, code).is_some() != is_planted {
                problems.push(format!("{code}, planted: {is_planted}\n{}", output.text()));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
