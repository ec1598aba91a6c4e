//! Reads the results of observed components.

use kperf_formats::report_names::MetricName;
use kperf_report::{Labels, Metric, Report};

use crate::{applies_to_run, group_by, names::metric, run_of};

/// The header of a table column, and the name and the statistic of its metric.
pub type Column = (
    &'static str,
    &'static MetricName<'static>,
    Option<&'static str>,
);

pub const COLUMNS: [Column; 13] = [
    ("CPU mean", metric::COMPONENT_CPU, Some("mean")),
    ("CPU peak", metric::COMPONENT_CPU, Some("max")),
    ("CPU limit", metric::COMPONENT_CPU_LIMIT, None),
    ("Memory mean", metric::COMPONENT_MEMORY, Some("mean")),
    ("Memory peak", metric::COMPONENT_MEMORY, Some("max")),
    ("Memory limit", metric::COMPONENT_MEMORY_LIMIT, None),
    ("CPU per request", metric::COMPONENT_CPU_PER_REQUEST, None),
    ("CPU per object", metric::COMPONENT_CPU_PER_OBJECT, None),
    (
        "Memory per object",
        metric::COMPONENT_MEMORY_PER_OBJECT,
        None,
    ),
    ("Instances", metric::COMPONENT_INSTANCES, None),
    ("Restarts", metric::COMPONENT_RESTARTS, None),
    ("OOM kills", metric::COMPONENT_OOM_KILLS, None),
    ("Resolution", metric::COMPONENT_RESOLUTION, None),
];
const OTHER_METRICS: [&MetricName<'_>; 6] = [
    metric::COMPONENT_BUCKET_BOUNDARY,
    metric::COMPONENT_CPU_TIME,
    metric::COMPONENT_INSTANCE_CPU,
    metric::COMPONENT_INSTANCE_MEMORY,
    metric::COMPONENT_LEADER,
    metric::COMPONENT_METRIC,
];
/// The statistics of the metrics that the user named.
pub const STATISTICS: [&str; 7] = ["count", "rate", "mean", "p50", "p90", "p99", "max"];

#[derive(Clone, Debug)]
pub struct Component<'a> {
    pub name: &'a str,
    /// The step of a search, or `None` for the whole run.
    pub part: Option<&'a str>,
    /// The run of a merged report, if the values of its runs differ.
    run: Option<&'a str>,
    metrics: Vec<&'a Metric>,
}

impl<'a> Component<'a> {
    /// Returns the results of the whole run first.
    pub fn from_report(report: &'a Report) -> Vec<Self> {
        let mut groups = group_by(&report.metrics, |metric| {
            Some((name_of(&metric.name, &metric.labels)?, metric.label("part")))
        });
        groups.sort_by_key(|((_, part), _)| part.is_some());
        let mut components = Vec::new();
        for ((name, part), metrics) in groups {
            // The labels of the metrics that the user named come from the component.
            let own = metrics
                .iter()
                .filter(|metric| metric.name != metric::COMPONENT_METRIC);
            let by_run = group_by(own.copied(), |metric| run_of(metric));
            let mut runs: Vec<_> = by_run.into_iter().map(|(run, _)| Some(run)).collect();
            if runs.is_empty() {
                runs.push(None);
            }
            for run in runs {
                let mut metrics = metrics.clone();
                metrics.retain(|metric| run.is_none() || applies_to_run(metric, run));
                components.push(Self {
                    name,
                    part,
                    run,
                    metrics,
                });
            }
        }
        components
    }

    pub fn title(&self) -> String {
        let qualifiers: Vec<&str> = self.part.into_iter().chain(self.run).collect();
        match qualifiers.as_slice() {
            [] => self.name.to_owned(),
            _ => format!("{} ({})", self.name, qualifiers.join(", ")),
        }
    }

    pub fn metric(&self, name: &str, statistic: Option<&str>) -> Option<&'a Metric> {
        let mut metrics = self.metrics.iter().copied();
        metrics.find(|metric| metric.name == name && metric.label("statistic") == statistic)
    }

    /// Returns the instances that were the leader at some time.
    pub fn leaders(&self) -> impl Iterator<Item = &'a str> {
        self.metrics
            .iter()
            .filter(|metric| metric.name == metric::COMPONENT_LEADER && metric.value > 0.0)
            .filter_map(|metric| metric.label("instance"))
    }

    /// Returns the selector and the [`STATISTICS`] of each metric that the user named.
    pub fn named_metrics(&self) -> impl Iterator<Item = (String, [Option<&'a Metric>; 7])> {
        let groups = group_by(self.metrics.clone(), |metric| {
            selector(&metric.labels).filter(|_| metric.name == metric::COMPONENT_METRIC)
        });
        groups.into_iter().map(|(selector, metrics)| {
            let find = |name| {
                let mut metrics = metrics.iter().copied();
                metrics.find(|metric| metric.label("statistic") == Some(name))
            };
            (selector, STATISTICS.map(find))
        })
    }
}

/// Returns the observed component that a metric or a time series describes.
pub fn name_of<'a>(metric: &str, labels: &'a Labels) -> Option<&'a str> {
    let mut names = COLUMNS.iter().map(|column| column.1).chain(OTHER_METRICS);
    let component = labels.get("component")?.as_str();
    names.any(|name| metric == name).then_some(component)
}

pub fn covers(metric: &Metric) -> bool {
    name_of(&metric.name, &metric.labels).is_some()
}

/// Formats the labels of `component_metric` as the user's selector: `workqueue_depth{name="widget"}`.
pub fn selector(labels: &Labels) -> Option<String> {
    const RESERVED: [&str; 5] = ["component", "metric", "statistic", "bound", "part"];
    let name = labels.get("metric")?;
    let matchers: Vec<String> = labels
        .iter()
        .filter(|(label, _)| !RESERVED.contains(&label.as_str()))
        .map(|(label, value)| format!("{label}={value:?}"))
        .collect();
    Some(match matchers.is_empty() {
        true => name.clone(),
        false => format!("{name}{{{}}}", matchers.join(",")),
    })
}
