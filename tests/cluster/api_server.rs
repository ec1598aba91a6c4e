//! Load tests against a real control plane: all request kinds, all credential types, and the ways in which a real API
//! server rejects requests.

mod credential;
mod nine_kinds;
mod numbers;
mod outage;
mod pods;
mod refusal;
mod replay;

use std::path::Path;

use kperf_tests::Kperf;
use serde_json::Value;

/// Builds the arguments of a run that writes its report to `r.json`. `generator` is a plugin name followed by its
/// settings, separated by spaces.
fn arguments<'a>(what: &'a str, target: &[&'a str], load: &'a str) -> Vec<&'a str> {
    let mut words = what.split_whitespace();
    let plugin = words.next().expect("a plugin name");
    let mut arguments = vec!["run", "--output", "json=r.json", "--plugin", plugin];
    arguments.extend(words.flat_map(|setting| ["--set", setting]));
    arguments.extend(target);
    arguments.extend(load.split_whitespace());
    arguments
}

/// Runs a load test that must exit with code 0, and returns its report.
#[track_caller]
pub(crate) fn run(kperf: &Kperf, what: &str, target: &[&str], load: &str) -> Value {
    ended(0, kperf, what, target, load)
}

/// Runs a load test that must exit with `code`, and returns its report.
#[track_caller]
fn ended(code: i32, kperf: &Kperf, what: &str, target: &[&str], load: &str) -> Value {
    kperf.run(&arguments(what, target, load)).expect(code);
    kperf.json("r.json")
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn errors(report: &Value) -> Vec<(String, u64)> {
    let errors = report["overall"]["errors"].as_object().unwrap();
    let count = |(key, count): (&String, &Value)| (key.clone(), count.as_u64().unwrap());
    errors.iter().map(count).collect()
}

fn counter(report: &Value, name: &str) -> u64 {
    report["phases"][0]["counters"][name].as_u64().unwrap_or(0)
}
