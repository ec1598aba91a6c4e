//! Reads the Prometheus names of the registered metrics from the `pushgateway` exporter's output for the sample report.

use std::{fs, sync::LazyLock};

use kperf_report::Report;
use kperf_tests::kperf;

use super::{
    model::{Location, Metric},
    sample_report,
};

pub(super) static EXPORTED: LazyLock<Vec<Family>> =
    LazyLock::new(|| export(&sample_report::build(sample_report::values())));

#[derive(Default)]
pub(super) struct Family {
    pub(super) name: String,
    pub(super) kind: String,
    pub(super) help: String,
    pub(super) samples: Vec<Sample>,
}

pub(super) struct Sample {
    /// Pairs such as `phase="load"`.
    pub(super) labels: Vec<String>,
    value: f64,
}

/// Exports a report in the Prometheus text format, and parses the result.
pub(super) fn export(report: &Report) -> Vec<Family> {
    let kperf = kperf!();
    kperf.write("report.json", &serde_json::to_string(report).unwrap());
    // The exit code is that of the recorded run.
    let output = kperf.run(&[
        "report",
        "report.json",
        "--output",
        "pushgateway=metrics.txt",
    ]);
    let text = fs::read_to_string(kperf.path("metrics.txt"))
        .unwrap_or_else(|error| panic!("{error}\n{}", output.stderr));
    let mut families: Vec<Family> = Vec::new();
    for line in text.lines() {
        if let Some(comment) = line.strip_prefix("# HELP ") {
            let (name, help) = comment.split_once(' ').unwrap();
            families.push(Family {
                name: name.to_owned(),
                help: help.to_owned(),
                ..Family::default()
            });
            continue;
        }
        let family = families.last_mut().unwrap();
        let (series, last_word) = line.rsplit_once(' ').unwrap();
        if line.starts_with("# TYPE ") {
            family.kind = last_word.to_owned();
            continue;
        }
        let labels = series.split_once('{').map_or("", |(_, labels)| labels);
        let labels = labels.trim_end_matches('}').split_inclusive("\",");
        family.samples.push(Sample {
            labels: labels
                .map(|pair| pair.trim_end_matches(',').to_owned())
                .collect(),
            value: last_word.parse().unwrap(),
        });
    }
    families
}

/// Returns the selectors of a metric whose value in the sample report is `value`.
pub(super) fn selectors(metric: Metric, value: u64) -> Vec<String> {
    if let Some(selector) = &metric.entry.prometheus {
        let (name, label) = selector.split_once('{').unwrap_or((selector, ""));
        let label = label.trim_end_matches('}').to_owned();
        let is_exported = EXPORTED.iter().any(|family| {
            let has_label = |sample: &Sample| label.is_empty() || sample.labels.contains(&label);
            family.name == name && family.samples.iter().any(has_label)
        });
        assert!(is_exported, "the exporter does not write {selector}");
        return vec![selector.clone()];
    }
    let quoted_name = format!("=\"{}\"", metric.name());
    let selector = |family: &Family| {
        family.samples.iter().find_map(|sample| {
            // Some families have the metric's name as a label.
            let label = sample
                .labels
                .iter()
                .find(|pair| pair.ends_with(&quoted_name));
            let is_metric = match metric.is_in(Location::Distributions) {
                true => family.kind == "histogram" && label.is_some(),
                false => sample.value == value as f64,
            };
            let label = label.map(|pair| format!("{{{pair}}}")).unwrap_or_default();
            is_metric.then(|| format!("{}{label}", family.name))
        })
    };
    let selectors: Vec<String> = EXPORTED.iter().filter_map(selector).collect();
    assert!(
        !selectors.is_empty() || metric.is_in(Location::Intervals),
        "the exporter does not write {}",
        metric.name()
    );
    selectors
}
