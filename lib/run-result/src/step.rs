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

    /// Returns the names of the last passing step at the lower bound of a search, and of the last failing step at its upper
    /// bound. Higher steps may have passed on a burst.
    pub fn bounds(report: &'a Report) -> Vec<&'a str> {
        let steps = Self::from_report(report);
        let value = |names: &[&str]| {
            let mut metrics = report.metrics.iter();
            Some(metrics.find(|metric| names.contains(&&*metric.name))?.value)
        };
        let reported = (
            value(&[metric::HIGHEST_RATE, metric::HIGHEST_COUNT]),
            value(&[metric::LOWEST_RATE_MISSED, metric::LOWEST_COUNT_MISSED]),
        );
        let (lower, upper) = match reported {
            (None, None) => Self::infer_bounds(&steps),
            reported => reported,
        };
        let last_try = |value: Option<f64>, passed: bool| {
            (steps.iter()).rfind(|step| Some(step.value) == value && step.passed == passed)
        };
        let bounds = [last_try(lower, true), last_try(upper, false)];
        bounds.into_iter().flatten().map(|step| step.name).collect()
    }

    /// For an interrupted search, returns the highest pass below the lowest value whose last try failed, and that value.
    fn infer_bounds(steps: &[Self]) -> (Option<f64>, Option<f64>) {
        let is_failing = |value: &f64| {
            let last_try = steps.iter().rfind(|step| step.value == *value);
            last_try.is_some_and(|step| !step.passed)
        };
        let values = steps.iter().map(|step| step.value);
        let upper = values.clone().filter(is_failing).reduce(f64::min);
        let lower = values
            .filter(|value| upper.is_none_or(|upper| *value < upper))
            .reduce(f64::max);
        (lower, upper)
    }

    /// Returns a test for the label `part` of a result. Of a search, the default views list only the steps of [`Self::bounds`].
    pub fn listed_parts(report: &'a Report) -> impl Fn(Option<&str>) -> bool {
        let bounds = Self::bounds(report);
        move |part: Option<&str>| {
            bounds.is_empty() || part.is_none() || bounds.iter().any(|step| Some(*step) == part)
        }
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
