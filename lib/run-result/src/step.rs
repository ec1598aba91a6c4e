//! Reads the steps of a search, or of another benchmark.

use kperf_report::{Metric, Report};

/// The result of one step: a metric with the labels `step` and `result`, which is `pass` or `fail`.
#[derive(Clone, Copy, Debug)]
pub struct Step<'a> {
    /// Also the name of the step's phase.
    pub name: &'a str,
    /// The rate or count.
    pub value: f64,
    pub passed: bool,
    /// May explain a failure.
    pub reason: &'a str,
}

impl<'a> Step<'a> {
    /// Returns the steps in the order in which they ran.
    pub fn from_report(report: &'a Report) -> Vec<Self> {
        let metrics = report.metrics.iter();
        metrics.filter_map(Self::from_metric).collect()
    }

    /// Returns true if a table of steps shows the metric.
    pub fn covers(metric: &Metric) -> bool {
        Step::from_metric(metric).is_some()
    }

    fn from_metric(metric: &'a Metric) -> Option<Self> {
        Some(Self {
            name: metric.label("step")?,
            value: metric.value,
            passed: match metric.label("result")? {
                "pass" => true,
                "fail" => false,
                _ => return None,
            },
            reason: metric.label("reason").unwrap_or_default(),
        })
    }
}
