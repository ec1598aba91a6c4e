//! Reads the results of a network benchmark for each pair of workers.

use std::collections::BTreeMap;

use kperf_formats::report_names::MetricName;
use kperf_report::{Labels, Metric, Report, more_is_better};

use crate::names::metric;

/// Key in the report's environment that names the main metric, without [`PREFIX`].
pub const MAIN_METRIC_KEY: &str = "main_metric";
pub const PREFIX: &str = "network_";
const CI_SUFFIX: &str = "_ci95";
pub const CLIENT: &str = "client_worker";
pub const SERVER: &str = "server_worker";
pub const PATH: &str = "traffic_path";
pub const VARIANT: &str = "variant";

/// Two workers, measured over one path with one set of parameters.
#[derive(Clone, Debug)]
pub struct Pair<'a> {
    pub labels: &'a Labels,
    pub metrics: Vec<&'a Metric>,
    /// The mean of the main metric.
    pub mean: Option<f64>,
    pub unit: &'a str,
    /// Half-width of the confidence interval of the mean.
    pub ci_half_width: Option<f64>,
    pub samples: f64,
    pub error: Option<&'a str>,
    pub has_cancelled_samples: bool,
}

impl<'a> Pair<'a> {
    /// Returns the pairs in the order of the report.
    pub fn from_report(report: &'a Report) -> Vec<Self> {
        Self::with_main_metric(
            report,
            main_metric(report).map_or("", |metric| &metric.name),
        )
    }

    /// Like [`Self::from_report`], with another metric as the main metric.
    pub fn with_main_metric(report: &'a Report, main_metric: &str) -> Vec<Self> {
        let key = |metric: &'a Metric| {
            ["benchmark", CLIENT, SERVER, PATH, VARIANT].map(|label| metric.label(label))
        };
        let mut by_pair: BTreeMap<_, Vec<&Metric>> = BTreeMap::new();
        let all = report
            .metrics
            .iter()
            .filter(|metric| covers(report, metric));
        for metric in all.clone() {
            by_pair.entry(key(metric)).or_default().push(metric);
        }
        // Only the first metric of a pair finds its group, which keeps the order of the report.
        let pairs = all.filter_map(|first| {
            let metrics = by_pair.remove(&key(first))?;
            let find = |name: &str| metrics.iter().copied().find(|metric| metric.name == name);
            // A tool may report the metric several times, with different labels. The first is the main value.
            let mean = find(main_metric);
            let interval = find(&format!("{main_metric}{CI_SUFFIX}"))
                .filter(|interval| mean.is_some_and(|mean| mean.labels == interval.labels));
            let samples = find(metric::NETWORK_SAMPLES);
            Some(Self {
                labels: &samples.unwrap_or(first).labels,
                mean: mean.map(|mean| mean.value),
                unit: mean.map_or("", |mean| &mean.unit),
                ci_half_width: interval.map(|interval| interval.value),
                samples: samples.map_or(0.0, |samples| samples.value),
                error: find(metric::NETWORK_ERROR).and_then(|error| error.label("class")),
                has_cancelled_samples: find(metric::NETWORK_CANCELLED_SAMPLES).is_some(),
                metrics,
            })
        });
        pairs.collect()
    }

    /// Returns the pairs that could not be measured, followed by the others from slowest to fastest.
    pub fn slowest_first(report: &'a Report) -> Vec<Self> {
        let speed = |pair: &Self| match pair.mean {
            None => f64::NEG_INFINITY,
            Some(mean) if more_is_better(pair.unit) => mean,
            Some(mean) => -mean,
        };
        let mut pairs = Self::from_report(report);
        pairs.sort_by(|a, b| speed(a).total_cmp(&speed(b)));
        pairs
    }

    pub fn label(&self, key: &str) -> &'a str {
        self.labels.get(key).map_or("", String::as_str)
    }

    /// Returns the reason why samples are missing.
    pub fn problem(&self) -> Option<&'a str> {
        let cancelled = self.has_cancelled_samples.then_some("cancelled");
        self.error.or(cancelled)
    }
}

/// Returns true for a metric of a pair.
pub fn covers(report: &Report, metric: &Metric) -> bool {
    metric.name.starts_with(PREFIX) && report.environment.contains_key(MAIN_METRIC_KEY)
}

/// Returns the first value of the main metric.
pub fn main_metric(report: &Report) -> Option<&Metric> {
    let name = report.environment.get(MAIN_METRIC_KEY)?;
    tool_metrics(report).find(|metric| metric.name.strip_prefix(PREFIX) == Some(name.as_str()))
}

/// Returns the means of the values that the tool measured.
pub fn tool_metrics(report: &Report) -> impl Iterator<Item = &Metric> {
    report.metrics.iter().filter(move |metric| {
        let is_status = matches!(
            &MetricName(&metric.name),
            metric::NETWORK_SAMPLES
                | metric::NETWORK_SUCCESS
                | metric::NETWORK_ERROR
                | metric::NETWORK_CANCELLED_SAMPLES
        );
        covers(report, metric) && !metric.name.ends_with(CI_SUFFIX) && !is_status
    })
}
