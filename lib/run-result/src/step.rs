//! Reads the steps of a search, or of another benchmark.

use kperf_report::{Histogram, Metric, Report};

use crate::names::metric;

/// The result of one step: a metric with the labels `step` and `result`, which is `pass` or `fail`.
#[derive(Clone, Copy, Debug)]
pub struct Step<'a> {
    /// Also the name of the step's phase.
    pub name: &'a str,
    /// The rate or count.
    pub value: f64,
    pub passed: bool,
    /// The step did not pass, although nothing in it failed.
    pub is_inconclusive: bool,
    /// May explain a failure.
    pub reason: &'a str,
}

impl<'a> Step<'a> {
    /// Returns the steps in the order in which they ran.
    pub fn from_report(report: &'a Report) -> Vec<Self> {
        let metrics = report.metrics.iter();
        metrics.filter_map(Self::from_metric).collect()
    }

    /// Returns the names of the last tries of the highest passing step and of the lowest failing step.
    pub fn bounds(steps: &[Self]) -> Vec<&'a str> {
        // Among equal values, `max_by` returns the last and `min_by` the first, so the failed steps are reversed.
        let by_value = |a: &&Self, b: &&Self| a.value.total_cmp(&b.value);
        let passed = steps.iter().filter(|step| step.passed).max_by(by_value);
        let is_above =
            |step: &&Self| !step.passed && passed.is_none_or(|passed| step.value > passed.value);
        let failed = steps.iter().rev().filter(is_above).min_by(by_value);
        passed
            .into_iter()
            .chain(failed)
            .map(|step| step.name)
            .collect()
    }

    /// Returns the name of the distribution that represents the steps, or `None` for the response time of their requests.
    /// It is the subject of the first latency threshold that failed a step, or else of the first latency threshold.
    pub fn latency_name(report: &'a Report) -> Option<&'a str> {
        let steps = Self::from_report(report);
        let mut names = report
            .distributions
            .iter()
            .filter(|distribution| distribution.label("part").is_some())
            .map(|distribution| &*distribution.name);
        let subject = |expression: &str| {
            names
                .clone()
                .find(|name| expression.trim_start().replace('-', "_").starts_with(name))
        };
        let has_failed_a_step =
            |expression: &str| steps.iter().any(|step| step.reason.contains(expression));
        let deciding = report
            .metrics
            .iter()
            .filter(|threshold| threshold.name == metric::LATENCY_THRESHOLD)
            .filter_map(|threshold| threshold.label("expression"))
            .filter(|expression| {
                expression.starts_with("response") || subject(expression).is_some()
            })
            .min_by_key(|expression| !has_failed_a_step(expression));
        match deciding {
            Some(expression) => subject(expression),
            None if report.phases.iter().any(|phase| !phase.is_bulk()) => None,
            None => names.next(),
        }
    }

    /// Returns the step's latencies, or those of its slowest class. `name` comes from [`Self::latency_name`].
    pub fn latency<'r>(&self, report: &'r Report, name: Option<&str>) -> Option<&'r Histogram> {
        let Some(name) = name else {
            let phase = report.phases.iter().find(|phase| phase.name == self.name)?;
            return Some(&phase.overall.response_time);
        };
        report
            .distributions
            .iter()
            .filter(|distribution| {
                distribution.name == name && distribution.label("part") == Some(self.name)
            })
            .map(|distribution| &distribution.times)
            .max_by_key(|times| times.quantile_ns(0.99))
    }

    /// Returns the number of scheduled requests that the step never sent. Thresholds count them as errors.
    pub fn dropped(&self, report: &Report) -> u64 {
        let phases = report.phases.iter().filter(|phase| phase.name == self.name);
        phases
            .map(|phase| phase.counter("dropped"))
            .fold(0, u64::saturating_add)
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
            is_inconclusive: metric.label("inconclusive") == Some("true"),
            reason: metric.label("reason").unwrap_or_default(),
        })
    }
}
