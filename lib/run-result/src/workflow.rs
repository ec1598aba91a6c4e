//! The names under which a report has the results of workflows, and their reader.

use std::collections::BTreeMap;

use kperf_formats::report_names::MetricName;
use kperf_report::{Counts, Histogram, Metric, Report};

use crate::names::metric;

pub const NAME_LABEL: &str = "name";
pub const REASON_LABEL: &str = "reason";

/// The iterations of one workflow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Workflow {
    pub name: String,
    pub started: u64,
    pub succeeded: u64,
    /// The number of failed iterations by reason.
    pub failures: Counts,
}

impl Workflow {
    /// Reads the workflows, sorted by name. Metrics that repeat, such as those of several phases, are added up.
    pub fn from_metrics<'a>(metrics: impl IntoIterator<Item = &'a Metric>) -> Vec<Self> {
        let mut workflows: BTreeMap<&str, Self> = BTreeMap::new();
        for metric in metrics.into_iter().filter(|metric| is_count(&metric.name)) {
            let Some(name) = metric.label(NAME_LABEL) else {
                continue;
            };
            let workflow = workflows.entry(name).or_insert_with(|| Self {
                name: name.to_owned(),
                ..Self::default()
            });
            let count = match &MetricName(&metric.name) {
                metric::WORKFLOW_STARTED => &mut workflow.started,
                metric::WORKFLOW_SUCCEEDED => &mut workflow.succeeded,
                _ => {
                    let reason = metric.label(REASON_LABEL).unwrap_or_default();
                    workflow.failures.entry(reason.to_owned()).or_default()
                }
            };
            *count = count.saturating_add(metric.value as u64);
        }
        workflows.into_values().collect()
    }

    pub fn failed(&self) -> u64 {
        self.failures.values().copied().fold(0, u64::saturating_add)
    }

    /// The iterations that succeeded or failed.
    pub fn finished(&self) -> u64 {
        self.succeeded.saturating_add(self.failed())
    }

    /// The iterations that the end of the load cut short. They neither succeeded nor failed.
    pub fn unfinished(&self) -> u64 {
        self.started.saturating_sub(self.finished())
    }

    /// The fraction of the finished iterations that failed; `None` if no iteration finished.
    pub fn error_ratio(&self) -> Option<f64> {
        (self.finished() > 0).then(|| self.failed() as f64 / self.finished() as f64)
    }

    /// The reasons for failures with their counts, the most frequent first.
    pub fn reasons(&self) -> Vec<(&str, u64)> {
        let failures = self.failures.iter();
        let mut reasons: Vec<_> = failures
            .map(|(reason, count)| (reason.as_str(), *count))
            .collect();
        reasons.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        reasons
    }

    pub fn latency<'a>(&self, report: &'a Report) -> Option<&'a Histogram> {
        let distribution = report.distributions.iter().find(|distribution| {
            distribution.name == metric::WORKFLOW
                && distribution.label(NAME_LABEL) == Some(&self.name)
        });
        distribution.map(|distribution| &distribution.times)
    }
}

/// Returns true for the metrics that count iterations.
pub fn is_count(name: &str) -> bool {
    matches!(
        &MetricName(name),
        metric::WORKFLOW_STARTED | metric::WORKFLOW_SUCCEEDED | metric::WORKFLOW_FAILED
    )
}

/// Returns true if a table of workflows shows the metric or distribution with this name, so that other tables can omit
/// it.
pub fn covers(name: &str) -> bool {
    is_count(name) || name == metric::WORKFLOW || name == metric::WORKFLOW_ERROR_RATIO
}

/// Reads the counters of generator plugins. Metrics that repeat are added up.
pub fn generator_counters<'a>(metrics: impl IntoIterator<Item = &'a Metric>) -> Counts {
    let mut counters = Counts::new();
    for metric in metrics {
        if metric.name == metric::GENERATOR_COUNTER
            && let Some(name) = metric.label(NAME_LABEL)
        {
            let count = counters.entry(name.to_owned()).or_default();
            *count = count.saturating_add(metric.value as u64);
        }
    }
    counters
}
