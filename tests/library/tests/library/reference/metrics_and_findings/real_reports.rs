//! Checks the names, units, labels, severities and Prometheus names in real reports against the registry.

use std::{collections::BTreeSet, fs, path::Path};

use kperf_report::{Labels, Report};
use kperf_tests::{kperf, repo_root};

use super::{
    model::{FINDINGS, Location, is_instance, metrics},
    prometheus_names::{EXPORTED, export},
};

/// Labels that `merge` and benchmarks add to the metrics of runners.
const RUNNER_LABELS: [&str; 3] = ["runner", "of_runners", "load"];

fn unregistered_metrics(report: &Report) -> BTreeSet<String> {
    let mut unregistered = BTreeSet::new();
    let mut check = |location, name: &str, unit: &str, labels: &Labels| {
        let is_registered = metrics().any(|metric| {
            let has_label = |key: &String| metric.has_label(key) || RUNNER_LABELS.contains(&&**key);
            metric.is_in(location)
                && is_instance(name, metric.name())
                && metric
                    .entry
                    .unit
                    .as_ref()
                    .is_none_or(|expected| expected == unit)
                && labels.keys().all(has_label)
        });
        if !is_registered {
            let keys = labels.keys();
            unregistered.insert(format!(
                "{name} in {location:?}, unit `{unit}`, labels {keys:?}"
            ));
        }
    };
    for metric in &report.metrics {
        check(Location::Run, &metric.name, &metric.unit, &metric.labels);
    }
    for distribution in &report.distributions {
        check(
            Location::Distributions,
            &distribution.name,
            "",
            &distribution.labels,
        );
    }
    for phase in &report.phases {
        for metric in &phase.metrics {
            check(Location::Phase, &metric.name, &metric.unit, &metric.labels);
        }
        for name in phase.counters.keys() {
            check(Location::PhaseCounters, name, "", &Labels::new());
        }
        for name in phase
            .series
            .iter()
            .flat_map(|series| series.counters.keys())
        {
            check(Location::SeriesCounters, name, "", &Labels::new());
        }
    }
    unregistered
}

fn unregistered_findings(report: &Report) -> impl Iterator<Item = String> {
    report.findings.iter().filter_map(|finding| {
        let mut entries = FINDINGS.iter().flat_map(|section| &section.findings);
        let is_registered = entries.any(|entry| {
            is_instance(&finding.code, &entry.code) && entry.severity.contains(&finding.severity)
        });
        (!is_registered).then(|| {
            format!(
                "finding {} with severity {}",
                finding.code, finding.severity
            )
        })
    })
}

fn undocumented_families(report: &Report) -> impl Iterator<Item = String> {
    let names = export(report).into_iter().map(|family| family.name);
    names.filter(|name| {
        let mut documented = EXPORTED.iter().map(|family| &family.name);
        !documented.any(|documented| is_instance(name, documented))
    })
}

#[track_caller]
fn assert_registered(path: &Path) {
    let report: Report = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
    assert!(!report.metrics.is_empty(), "{}", path.display());
    let mut unregistered = unregistered_metrics(&report);
    unregistered.extend(unregistered_findings(&report));
    unregistered.extend(undocumented_families(&report));
    assert!(
        unregistered.is_empty(),
        "the registry of metrics and findings does not describe these parts of {}: {unregistered:#?}",
        path.display()
    );
}

/// Accepts a failed or inconclusive result, which an overloaded machine can cause.
#[track_caller]
fn assert_output_registered(arguments: &[&str]) {
    let kperf = kperf!();
    let output = kperf.run(&[arguments, &["--output", "json=report.json"]].concat());
    assert!(matches!(output.code, Some(0 | 3)), "{}", output.stderr);
    assert_registered(&kperf.path("report.json"));
}

fn path(relative: &str) -> String {
    repo_root().join(relative).to_str().unwrap().to_owned()
}

fn stored_report(name: &str) -> String {
    path(&format!(
        "tests/data/released/2026-12-26/reports/{name}.json"
    ))
}

#[test]
fn stored_reports_are_registered() {
    for name in [
        "load",
        "merged",
        "benchmark",
        "search",
        "incident",
        "network",
    ] {
        assert_registered(Path::new(&stored_report(name)));
    }
}

#[test]
fn comparison_is_registered() {
    let older = path("tests/data/released/2026-12-24/reports/benchmark.json");
    assert_output_registered(&["compare", &older, &stored_report("benchmark")]);
}

#[test]
fn load_test_is_registered() {
    let profile = path("examples/profiles/quick-start.yaml");
    assert_output_registered(&["run", &profile, "--sim", "--total", "20"]);
}

#[test]
fn kube_burner_run_is_registered() {
    let config = path("examples/workloads/kube-burner/density.yml");
    assert_output_registered(&["run", &config, "--sim", "--set", "jobs.0.jobIterations=2"]);
}

#[test]
fn perfscale_run_is_registered() {
    let kperf = kperf!();
    let example = |name: &str| {
        fs::read_to_string(path(&format!("examples/workloads/kubevirt-density/{name}"))).unwrap()
    };
    let template = "templates/vmi-ephemeral.yaml";
    kperf.write(template, &example(template));
    let workload = example("kubevirt-density.yaml")
        .replace("replicas: 100", "replicas: 2")
        .replace("waitWhenFinished: 30s", "waitWhenFinished: 0s");
    let workload = kperf.write("workload.yaml", &workload);
    assert_output_registered(&["run", workload.to_str().unwrap(), "--sim"]);
}
