//! Merges metrics, with an aggregation that depends on the metric.
//!
//! CPU time is summed. Quantiles, such as those of the send lag, cannot be summed, so the maximum is reported with its
//! runner. Rates are recomputed from the sums.
//!
//! Other metrics have unknown semantics and are not summed; for example, several runners may report the memory of the
//! same API server. A value that all runners report is reported once. A few different values are all reported, each
//! with the label `runner`. Many different values are reduced to the minimum, mean and maximum, with the label
//! `of_runners`.

use kperf_report::{Labels, Metric};

use super::periods::{LONGEST, START_SKEW};
use crate::in_order::InOrder;

/// Maximum number of individual values to store per metric.
const EACH: usize = 16;
/// Maximum number of distinct metrics; further metrics are only counted.
const MOST: usize = 20_000;

/// How a metric is merged.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Rule {
    Sum,
    Worst,
    Keep,
    /// Recomputed from the merged data.
    Derived,
}

fn rule(name: &str) -> Rule {
    match name {
        "cpu" => Rule::Sum,
        "send_lag_p50" | "send_lag_p99" | "send_lag_max" | "shard_cpu" | "shard_without_core" => {
            Rule::Worst
        }
        "stream_wait_p50" | "stream_wait_p99" | "stream_wait_max" => Rule::Worst,
        "achieved_rate" | "received_rate" | "cpu_per_request" | START_SKEW | LONGEST => {
            Rule::Derived
        }
        _ if name.starts_with("runner_") => Rule::Derived,
        _ => Rule::Keep,
    }
}

/// All metrics of a run or a phase.
#[derive(Debug, Default)]
pub(super) struct Metrics {
    /// Keyed by the name, unit and labels of the metric.
    all: InOrder<(String, String, Labels), Values>,
    pub(super) left_out: u64,
}

/// The values of one metric from all runners.
#[derive(Debug, Default)]
struct Values {
    sum: f64,
    count: usize,
    /// Values with their runners. If there are too many, values near the median are dropped, but never the minimum or
    /// maximum.
    each: Vec<(f64, String)>,
}

impl Metrics {
    pub(super) fn add(&mut self, runner: &str, metrics: Vec<Metric>) {
        for metric in metrics {
            if metric.value.is_nan() || rule(&metric.name) == Rule::Derived {
                continue;
            }
            let key = (metric.name, metric.unit, metric.labels);
            match self.all.entry(key, MOST) {
                Some(values) => values.add(runner, metric.value),
                None => self.left_out += 1,
            }
        }
    }

    /// The sum of an additive metric.
    pub(super) fn sum(&self, name: &str) -> Option<f64> {
        let mut all = self.all.entries.iter();
        let found = all.find(|((known, ..), _)| known == name);
        found.map(|(_, values)| values.sum)
    }

    /// The merged metrics, except for those that are computed from sums. `runners` is the number of reports.
    pub(super) fn finish(self, runners: usize) -> impl Iterator<Item = Metric> {
        self.all
            .entries
            .into_iter()
            .flat_map(move |((name, unit, labels), values)| {
                let mut sum = Metric::new(&name, values.sum, &unit);
                sum.labels = labels;
                values.finish(&sum, runners)
            })
    }
}

impl Values {
    fn add(&mut self, runner: &str, value: f64) {
        self.sum += value;
        self.count += 1;
        self.each.push((value, runner.to_owned()));
        if self.each.len() > EACH {
            self.each.sort_by(|one, other| one.0.total_cmp(&other.0));
            self.each.remove(EACH / 2);
        }
    }

    fn finish(&self, sum: &Metric, runners: usize) -> Vec<Metric> {
        let with = |value: f64, labels: &[(&str, &str)]| {
            let mut metric = sum.clone();
            metric.value = value;
            let labels = labels.iter();
            let labels = labels.map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
            metric.labels.extend(labels);
            metric
        };
        let own = |(value, runner): &(f64, String), more: &[(&str, &str)]| {
            // Metrics of a merged report already have a `runner` label. Prefix it with the name of that report:
            // `monday/pod-3`.
            let inner = sum.label("runner").map(|inner| format!("{runner}/{inner}"));
            let runner = ("runner", inner.as_ref().unwrap_or(runner).as_str());
            with(*value, &[&[runner][..], more].concat())
        };
        let each = self.each.iter();
        let least = each.clone().min_by(|one, other| one.0.total_cmp(&other.0));
        let greatest = each.min_by(|one, other| other.0.total_cmp(&one.0));
        let (Some(least), Some(greatest)) = (least, greatest) else {
            return Vec::new();
        };
        match rule(&sum.name) {
            Rule::Sum => vec![sum.clone()],
            Rule::Worst if runners > 1 => vec![own(greatest, &[])],
            _ if least.0 == greatest.0 && self.count >= runners => vec![with(least.0, &[])],
            _ if self.count <= EACH => self.each.iter().map(|one| own(one, &[])).collect(),
            _ => vec![
                own(least, &[("of_runners", "least")]),
                with(self.sum / self.count as f64, &[("of_runners", "mean")]),
                own(greatest, &[("of_runners", "greatest")]),
            ],
        }
    }
}

#[cfg(test)]
mod tests;
