//! Reads the results of observed components.

use kperf_formats::report_names::MetricName;
use kperf_report::{Labels, Metric, Report};

use crate::{Step, applies_to_run, group_by, names::metric, run_of, time_series::Timeline};

/// Starts the entry of a report's `environment` that names the process behind a benchmark's name for it.
pub const ALIAS_PREFIX: &str = "sameProcess/";

/// Starts the entry of a report's `environment` that lists, as JSON, the metrics of a component that the user has named. The
/// benchmark has scraped the component's other metrics only to derive its results.
pub const NAMED_METRICS_PREFIX: &str = "namedMetrics/";

/// Starts the entry of a report's `environment` with the version of a component of the local control plane.
pub const CONTROL_PLANE_PREFIX: &str = "controlPlane/";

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
const OTHER_METRICS: [&MetricName<'_>; 13] = [
    metric::COMPONENT_BUCKET_BOUNDARY,
    metric::COMPONENT_CPU_TIME,
    metric::COMPONENT_GROWTH,
    metric::COMPONENT_GROWTH_HIGH,
    metric::COMPONENT_GROWTH_LOW,
    metric::COMPONENT_INSTANCE_CPU,
    metric::COMPONENT_INSTANCE_MEMORY,
    metric::COMPONENT_LEADER,
    metric::COMPONENT_METRIC,
    metric::COMPONENT_REQUESTS,
    metric::COMPONENT_REQUEST_TIME,
    metric::COMPONENT_SCRAPES,
    metric::COMPONENT_SCRAPE_CPU_TIME,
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
    /// Returns the results of the whole run first. A process with two names is one component, under its own name.
    pub fn from_report(report: &'a Report) -> Vec<Self> {
        let mut groups = group_by(&report.metrics, |metric| {
            let name = name_of(&metric.name, &metric.labels)?;
            Some((process_name(report, name), metric.label("part")))
        });
        groups.sort_by_key(|((_, part), _)| part.is_some());
        let mut components = Vec::new();
        for ((name, part), mut metrics) in groups {
            metrics.sort_by_key(|metric| metric.label("component") != Some(name));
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

    /// Returns the components of the default views. They omit the scraped metrics that only a benchmark has asked for, and a
    /// search's other steps. The mean over all steps describes none of them, so it yields to the figures of the steps,
    /// and that of the local control plane is omitted with it. It remains for the user's metrics.
    pub fn listed(report: &'a Report) -> Vec<Self> {
        let is_listed = Step::listed_parts(report);
        let mut components = Self::from_report(report);
        components.retain(|component| is_listed(component.part));
        for component in &mut components {
            let metrics = &mut component.metrics;
            metrics.retain(|metric| !is_raw_metric(report, &metric.labels));
        }
        let is_search = report.metrics.iter().any(Step::covers);
        let of_steps = components
            .iter()
            .filter(|component| is_search && component.part.is_some());
        let of_steps = Vec::from_iter(of_steps.map(|component| component.name));
        components.retain(|component| {
            let version_key = format!("{CONTROL_PLANE_PREFIX}{}", component.name);
            let is_superseded = of_steps.contains(&component.name)
                || !of_steps.is_empty() && report.environment.contains_key(&version_key);
            component.part.is_some() || !is_superseded || component.named_metrics().next().is_some()
        });
        let bounds = Step::bounds(report);
        components
            .sort_by_key(|component| bounds.iter().position(|step| component.part == Some(*step)));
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

    /// Returns the selector and the [`STATISTICS`] of each scraped metric.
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

/// Returns true for the labels of a scraped metric that the user has not named.
fn is_raw_metric(report: &Report, labels: &Labels) -> bool {
    let (Some(component), Some(name)) = (labels.get("component"), labels.get("metric")) else {
        return false;
    };
    let named = report
        .environment
        .get(&format!("{NAMED_METRICS_PREFIX}{component}"));
    named
        .and_then(|names| serde_json::from_str::<Vec<String>>(names).ok())
        .is_some_and(|names| !names.contains(name))
}

/// Returns the process that a benchmark has observed under this name, or else the name itself.
pub fn process_name<'a>(report: &'a Report, name: &'a str) -> &'a str {
    let process = report.environment.get(&format!("{ALIAS_PREFIX}{name}"));
    process.map_or(name, String::as_str)
}

/// Returns the time series of a report, in which a process with two names occurs once, under its own name. It omits the
/// counters that the user has not named.
pub fn distinct_timeline(report: &Report) -> Timeline {
    let mut timeline = Timeline::from_report(report);
    timeline.series.retain(|series| {
        !(series.unit.ends_with("per-second") && is_raw_metric(report, &series.labels))
    });
    let is_alias = |name: &str| process_name(report, name) != name;
    timeline.events.retain(|event| !is_alias(&event.component));
    let aliased = Vec::from_iter(timeline.series.extract_if(.., |series| {
        name_of(&series.name, &series.labels).is_some_and(is_alias)
    }));
    let own = timeline.series.len();
    for mut series in aliased {
        if let Some(name) = series.labels.get_mut("component") {
            *name = process_name(report, name).to_owned();
        }
        let mut others = timeline.series[..own].iter();
        if !others.any(|other| other.name == series.name && other.labels == series.labels) {
            timeline.series.push(series);
        }
    }
    timeline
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
