//! Builds a report that contains every registered metric.

use std::fs;

use kperf_report::{self as report, Report};
use kperf_results::report_builder;
use kperf_tests::repo_root;

use super::model::{Location, Metric, metrics};

/// The value of the first metric. No other value of the report is in this range.
const FIRST_VALUE: u64 = 7_000_000_001;

/// Returns each registered metric with its value in the sample report, which identifies it in an exporter's output.
pub(super) fn values() -> impl Iterator<Item = (Metric, u64)> {
    metrics().zip(FIRST_VALUE..)
}

/// Takes a stored load test, and replaces its metrics, counters and distributions with the given ones.
pub(super) fn build(values: impl IntoIterator<Item = (Metric, u64)>) -> Report {
    let path = repo_root().join("tests/data/released/2026-12-26/reports/load.json");
    let mut report: Report = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
    // The exporter omits labels with empty values.
    report.description = "sample".to_owned();
    let phase = &mut report.phases[0];
    report.metrics.clear();
    report.overall.counters.clear();
    phase.metrics.clear();
    phase.counters.clear();
    phase.series[0].counters.clear();
    phase.series[0].errors.insert("http/429".to_owned(), 1);
    for (metric, value) in values {
        let name = metric.name().to_owned();
        // Sections may share a name, and the exporter drops duplicate samples.
        let labels = report::labels([("section", &metric.section.title)]);
        let unit = metric.entry.unit.as_deref().unwrap_or("UNIT");
        let sample = report::Metric {
            labels: labels.clone(),
            ..report::Metric::new(&name, value as f64, unit)
        };
        for location in metric.locations() {
            match location {
                Location::Run => report.metrics.push(sample.clone()),
                Location::Phase => phase.metrics.push(sample.clone()),
                Location::PhaseCounters => _ = phase.counters.insert(name.clone(), value),
                Location::SeriesCounters => {
                    phase.series[0].counters.insert(name.clone(), value);
                    report.overall.counters.insert(name.clone(), value);
                }
                Location::Distributions => report.distributions.push(report_builder::distribution(
                    name.clone(),
                    labels.clone(),
                    vec![1_000],
                    0,
                )),
                Location::Intervals | Location::Series => {}
            }
        }
    }
    report.thresholds = vec![report::Threshold {
        expression: "response p99 <= 1s".to_owned(),
        measured: Some(0.5),
        limit: 1.0,
        unit: "seconds".to_owned(),
        passed: true,
        reason: String::new(),
        cause: None,
        implicit: false,
    }];
    report
}
