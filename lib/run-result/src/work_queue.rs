//! Reads the figures of a controller's work queues.

use kperf_formats::report_names::MetricName;
use kperf_report::{Metric, Report};

use crate::{Step, controller_bottleneck, group_by, names::metric, run_of};

pub const HEADERS: [&str; 4] = ["adds/s", "queued", "working", "workers busy"];

const METRICS: [&MetricName<'static>; 5] = [
    metric::QUEUE_ADDS,
    metric::QUEUE_WAIT,
    metric::QUEUE_WORK,
    metric::QUEUE_BUSY_WORKERS,
    metric::QUEUE_MAX_WORKERS,
];

/// One queue in one measurement.
pub struct WorkQueue<'a> {
    pub name: &'a str,
    /// The step of a search, or the run of a merged report.
    pub scope: Option<&'a str>,
    metrics: Vec<&'a Metric>,
}

impl<'a> WorkQueue<'a> {
    /// Of a search, returns only the highest passing step and the lowest failing step.
    pub fn from_report(report: &'a Report) -> Vec<Self> {
        let bounds = Step::bounds(report);
        let metrics = report.metrics.iter().filter(|metric| is_figure(metric));
        let groups = group_by(metrics, |&metric| {
            Some((metric.label("queue")?, metric.label("part"), run_of(metric)))
        });
        let mut queues = Vec::from_iter(groups.into_iter().filter_map(|(key, metrics)| {
            let (name, step, run) = key;
            let is_shown = step.is_none_or(|step| bounds.contains(&step));
            is_shown.then_some(Self {
                name,
                scope: step.or(run),
                metrics,
            })
        }));
        queues.sort_by_key(|queue| bounds.iter().position(|step| queue.scope == Some(*step)));
        queues
    }

    /// For example `widget at 12/s`.
    pub fn title(&self) -> String {
        match self.scope {
            Some(scope) => format!("{} at {scope}", self.name),
            None => self.name.to_owned(),
        }
    }

    /// Returns the value and the text for each of [`HEADERS`]. `format` takes a value and its unit.
    pub fn cells(&self, format: impl Fn(f64, &str) -> String) -> [(f64, String); 4] {
        let [adds, wait, work, busy, max] = METRICS.map(|name| {
            let mut metrics = self.metrics.iter();
            metrics
                .find(|metric| metric.name == name)
                .map(|metric| metric.value)
        });
        let cell = |value: Option<f64>, unit: &str| match value {
            Some(value) => (value, format(value, unit)),
            None => (0.0, "-".to_owned()),
        };
        let workers = match (busy, max) {
            (Some(busy), Some(max)) => (busy, format!("{busy:.2} of {max}")),
            (Some(busy), None) => (busy, format!("{busy:.2}")),
            (None, _) => cell(None, ""),
        };
        [
            cell(adds, ""),
            cell(wait, "seconds"),
            cell(work, "seconds"),
            workers,
        ]
    }
}

fn is_figure(metric: &Metric) -> bool {
    METRICS.iter().any(|name| metric.name == *name) && metric.label("queue").is_some()
}

/// Returns true if the table of the queues or the conclusion shows the metric.
pub fn covers(metric: &Metric) -> bool {
    is_figure(metric) || controller_bottleneck::covers(metric)
}
