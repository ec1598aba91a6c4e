//! The keys `variables`, `setup`, `observe`, `thresholds` and `loads` of the latest release's files still have their effect.

use std::path::Path;

use kperf_tests::{kperf, metrics_endpoint::MetricsEndpoint, report_assertions::metric};
use serde_json::Value;

use super::latest_release_path;

/// Runs a file that must pass, and returns its report.
#[track_caller]
fn run(file: &Path, flags: &[&str]) -> Value {
    let kperf = kperf!();
    let args = ["run", file.to_str().unwrap(), "--sim", "-o", "report.json"];
    kperf.run(&[&args[..], flags].concat()).assert_exit_code(0);
    kperf.json("report.json")
}

/// The load reads the objects of the set-up, by names that contain variables.
#[test]
fn released_variables_still_reach_the_setup_and_the_load() {
    let file = latest_release_path("files/profiles/variables.yaml");
    let values = file.with_file_name("../../overrides/values.yaml");
    let mut flags = vec!["--variables", values.to_str().unwrap()];
    flags.extend(["--set", "total=5", "--set", "version=1.30"]);
    let report = run(&file, &flags);
    assert_eq!(report["overall"]["succeeded"], 5);
    for (name, value) in [("objects", "2"), ("total", "5"), ("version", "1.30")] {
        assert_eq!(report["environment"][format!("variable/{name}")], value);
    }
}

#[test]
fn released_loads_still_have_their_own_phases_and_thresholds() {
    let file = latest_release_path("files/profiles/loads.yaml");
    let report = run(&file, &[]);
    let phases = report["phases"].as_array().unwrap().iter();
    let mut names: Vec<&str> = phases.filter_map(|phase| phase["name"].as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["controller", "tenant"]);
    assert_eq!(report["thresholds"][0]["measured"], 6.0);
}

#[test]
fn released_components_are_still_observed() {
    let file = latest_release_path("files/profiles/observe.yaml");
    let endpoint = MetricsEndpoint::planted(0.25, 100 << 20);
    let report = run(&file, &["--set", &format!("endpoint={}", endpoint.url())]);
    let peak = |name| {
        let labels = [("component", "manager"), ("statistic", "max")];
        metric(&report, name, &labels)
    };
    assert_eq!(peak("component_memory"), Some(f64::from(100 << 20)));
    assert_eq!(peak("component_metric"), Some(3.0));
}
