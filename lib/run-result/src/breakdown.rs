//! Reads the latency breakdown of each load from the metrics of a report.

use std::collections::{BTreeMap, BTreeSet};

use kperf_formats::{latency_component::Component, report_names::MetricName};
use kperf_report::{Metric, Report};

use crate::names::metric;

/// The value of the label `load` for all requests of a run.
const OVERALL: &str = "overall";
/// A decrease below this fraction of the added latency is an error of the attribution, and no improvement.
const MIN_DECREASE: f64 = 0.02;

/// The mean latency of one load, by component.
#[derive(Clone, Debug, PartialEq)]
pub struct Breakdown<'a> {
    pub load: &'a str,
    /// The components that were measured, in display order.
    pub parts: Vec<Part>,
}

/// The mean time per request that one component takes, in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Part {
    pub component: Component,
    pub baseline: Option<f64>,
    /// The change from the baseline, or the whole time if there is no baseline.
    pub added: f64,
    /// The share of the added latency. `None` if the component added nothing, or if the total did not grow.
    pub share: Option<f64>,
    pub is_cause: bool,
    is_negligible_decrease: bool,
}

/// The values of one load, by metric name and component.
type Values<'a> = BTreeMap<(&'a str, Component), f64>;

impl<'a> Breakdown<'a> {
    /// Returns the breakdowns, the largest added latency first.
    ///
    /// Omits loads that an incident did not degrade, because their differences are noise, and loads for which a merged
    /// report has the values of several runs.
    pub fn from_report(report: &'a Report) -> Vec<Self> {
        let mut loads: BTreeMap<&str, Values<'_>> = BTreeMap::new();
        let mut omitted = BTreeSet::new();
        for metric in report.metrics.iter().filter(|metric| has_name(metric)) {
            let Some(load) = metric.label("load") else {
                continue;
            };
            if is_per_runner(metric)
                || metric.name == metric::INCIDENT_DEGRADED && metric.value == 0.0
            {
                omitted.insert(load);
            } else if let Some(component) = metric.label("component").and_then(Component::parse)
                && metric.value.is_finite()
            {
                let values = loads.entry(load).or_default();
                values.insert((metric.name.as_str(), component), metric.value);
            }
        }
        let mut breakdowns: Vec<Self> = loads
            .iter()
            .filter(|(load, _)| !omitted.contains(*load))
            .map(|(load, values)| Self::new(load, values))
            .filter(|breakdown| !breakdown.parts.is_empty())
            .collect();
        breakdowns.sort_by(|a, b| b.added().total_cmp(&a.added()));
        breakdowns
    }

    /// Returns true if the breakdowns cover the metric, so that a table of other metrics can omit it.
    pub fn covers(metric: &Metric) -> bool {
        has_name(metric) && metric.label("load").is_some() && !is_per_runner(metric)
    }

    fn new(load: &'a str, values: &Values<'_>) -> Self {
        let value = |name, component| values.get(&(name, component)).copied();
        let additions = Component::ALL
            .into_iter()
            .filter_map(|component| Some((component, value(metric::ADDED_LATENCY, component)?)));
        // Components that got faster are left out, so that no share exceeds 100%.
        let growth: f64 = additions.clone().map(|(_, added)| added.max(0.0)).sum();
        let has_grown = additions.clone().map(|(_, added)| added).sum::<f64>() > 0.0;
        let parts = additions.map(|(component, added)| {
            let cause = value(metric::LATENCY_CAUSE, component);
            Part {
                component,
                baseline: value(metric::BASELINE_LATENCY, component),
                added,
                share: cause.or((has_grown && added > 0.0).then_some(added / growth)),
                is_cause: cause.is_some(),
                is_negligible_decrease: added < 0.0 && -added < MIN_DECREASE * growth,
            }
        });
        Self {
            load,
            parts: parts.collect(),
        }
    }

    /// Returns the baseline's mean latency, if there is a baseline.
    pub fn baseline(&self) -> Option<f64> {
        let baselines = self.parts.iter().filter_map(|part| part.baseline);
        baselines.reduce(|sum, baseline| sum + baseline)
    }

    /// Returns the change of the mean latency, or the whole mean latency if there is no baseline.
    pub fn added(&self) -> f64 {
        self.parts.iter().map(|part| part.added).sum()
    }

    /// Returns true for the breakdown of a plain load, which describes the latency and diagnoses nothing.
    pub fn is_plain(&self) -> bool {
        self.load == OVERALL && self.baseline().is_none()
    }
}

impl Part {
    /// Returns the time in the measured period.
    pub fn measured(&self) -> f64 {
        self.baseline.unwrap_or(0.0) + self.added
    }

    /// Formats the added time with `format`. A negligible decrease is `≈ 0`.
    pub fn added_text(&self, format: impl Fn(f64) -> String) -> String {
        match self.is_negligible_decrease {
            true => "≈ 0".to_owned(),
            false => format(self.added),
        }
    }

    /// Formats the share as a whole percentage. Empty if there is no share.
    pub fn share_text(&self) -> String {
        self.share
            .map_or_else(String::new, |share| format!("{:.0}%", share * 100.0))
    }
}

fn has_name(metric: &Metric) -> bool {
    matches!(
        &MetricName(&metric.name),
        metric::ADDED_LATENCY
            | metric::BASELINE_LATENCY
            | metric::LATENCY_CAUSE
            | metric::INCIDENT_DEGRADED
    )
}

/// Returns true for a metric of a merged report whose value differs between the runs.
pub(crate) fn is_per_runner(metric: &Metric) -> bool {
    metric.label("runner").is_some() || metric.label("of_runners").is_some()
}

#[cfg(test)]
mod tests {
    use kperf_report::labels;

    use super::*;

    fn metric(name: &str, load: &str, component: &str, value: f64) -> Metric {
        Metric {
            name: name.to_owned(),
            value,
            unit: String::new(),
            labels: labels([("load", load), ("component", component)]),
        }
    }

    fn report(metrics: Vec<Metric>) -> Report {
        Report {
            metrics,
            ..Report::default()
        }
    }

    #[test]
    fn shares_ignore_components_that_got_faster() {
        let report = report(vec![
            metric("added_latency", "reads", "etcd", 3.0),
            metric("added_latency", "reads", "client", 1.0),
            metric("added_latency", "reads", "apiserver", -2.0),
            metric("added_latency", "reads", "webhook", f64::NAN),
            metric("latency_cause", "reads", "etcd", 0.75),
        ]);
        let breakdowns = Breakdown::from_report(&report);
        let parts = breakdowns[0].parts.iter();
        let parts: Vec<_> = parts
            .map(|part| (part.component, part.share, part.is_cause))
            .collect();
        let expected = [
            (Component::Client, Some(0.25), false),
            (Component::Etcd, Some(0.75), true),
            (Component::ApiServer, None, false),
        ];
        assert_eq!(parts, expected);
        assert_eq!(breakdowns[0].added(), 2.0);
        assert_eq!(breakdowns[0].baseline(), None);
    }

    #[test]
    fn negligible_decrease_has_no_figure() {
        let report = report(vec![
            metric("added_latency", "reads", "network", -0.000_15),
            metric("added_latency", "reads", "etcd", -0.05),
            metric("added_latency", "reads", "apiserver", 0.111),
        ]);
        let breakdowns = Breakdown::from_report(&report);
        let texts = breakdowns[0]
            .parts
            .iter()
            .map(|part| part.added_text(|seconds| seconds.to_string()));
        assert_eq!(Vec::from_iter(texts), ["≈ 0", "-0.05", "0.111"]);
    }

    #[test]
    fn has_no_shares_if_the_total_fell() {
        let report = report(vec![
            metric("added_latency", "reads", "client", 1.0),
            metric("added_latency", "reads", "apiserver", -2.0),
        ]);
        let breakdowns = Breakdown::from_report(&report);
        assert!(breakdowns[0].parts.iter().all(|part| part.share.is_none()));
    }

    #[test]
    fn omits_unaffected_and_merged_loads_and_sorts_the_rest() {
        let mut per_runner = metric("added_latency", "merged", "etcd", 9.0);
        per_runner.labels.extend(labels([("runner", "1")]));
        assert!(!Breakdown::covers(&per_runner));
        let report = report(vec![
            metric("added_latency", "a", "etcd", 1.0),
            metric("added_latency", "b", "etcd", 2.0),
            metric("added_latency", "unaffected", "etcd", 3.0),
            metric(metric::INCIDENT_DEGRADED, "unaffected", "", 0.0),
            metric("added_latency", "merged", "webhook", 0.0),
            per_runner,
        ]);
        let breakdowns = Breakdown::from_report(&report);
        let loads: Vec<&str> = breakdowns.iter().map(|breakdown| breakdown.load).collect();
        assert_eq!(loads, ["b", "a"]);
    }
}
