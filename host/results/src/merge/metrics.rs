//! Merges metrics, with an aggregation from the descriptor of each metric.
//!
//! CPU time and counts are summed. Quantiles, such as those of the send lag, cannot be summed, so the maximum is reported with its
//! runner. Rates and ratios are recomputed from the sums.
//!
//! Metrics without an aggregation are not summed; for example, several runners may report the memory of the
//! same API server. A value that all runners report is reported once. A few different values are all reported, each
//! with the label `runner`. Many different values are reduced to the minimum, mean and maximum, with the label
//! `of_runners`.

use kperf_report::{Labels, Metric};

use crate::{
    descriptor::{Aggregation, Descriptors, host_metrics},
    ordered_map::OrderedMap,
};

/// Maximum number of individual values to store per metric.
const MAX_VALUES: usize = 16;
/// Maximum number of distinct metrics; further metrics are only counted.
const MAX_METRICS: usize = 20_000;

/// All metrics of a run or a phase.
#[derive(Debug, Default)]
pub(super) struct Metrics {
    /// Keyed by the name, unit and labels of the metric.
    by_key: OrderedMap<(String, String, Labels), Values>,
    pub(super) dropped: u64,
}

/// The values of one metric from all runners.
#[derive(Debug, Default)]
struct Values {
    sum: f64,
    count: usize,
    /// Values with their runners. If there are too many, values near the median are dropped, but never the minimum or
    /// maximum.
    per_runner: Vec<(f64, String)>,
}

impl Metrics {
    pub(super) fn add(&mut self, runner: &str, metrics: Vec<Metric>) {
        for metric in metrics {
            if metric.value.is_nan() || host_metrics::is_derived(&metric.name) {
                continue;
            }
            let key = (metric.name, metric.unit, metric.labels);
            match self.by_key.entry(key, MAX_METRICS) {
                Some(values) => values.add(runner, metric.value),
                None => self.dropped += 1,
            }
        }
    }

    /// The sum of an additive metric.
    pub(super) fn sum(&self, name: &str) -> Option<f64> {
        let entry = self
            .by_key
            .entries
            .iter()
            .find(|((metric_name, ..), _)| metric_name == name);
        entry.map(|(_, values)| values.sum)
    }

    /// The merged metrics, except for those that are computed from sums. `runners` is the number of reports.
    pub(super) fn finish(
        self,
        runners: usize,
        descriptors: &Descriptors,
    ) -> impl Iterator<Item = Metric> {
        self.by_key
            .entries
            .into_iter()
            .flat_map(move |((name, unit, labels), values)| {
                let mut sum = Metric::new(&name, values.sum, &unit);
                sum.labels = labels;
                values.finish(&sum, runners, descriptors.get(&name).merge)
            })
    }
}

impl Values {
    fn add(&mut self, runner: &str, value: f64) {
        self.sum += value;
        self.count += 1;
        self.per_runner.push((value, runner.to_owned()));
        if self.per_runner.len() > MAX_VALUES {
            self.per_runner.sort_by(|a, b| a.0.total_cmp(&b.0));
            self.per_runner.remove(MAX_VALUES / 2);
        }
    }

    fn finish(&self, sum: &Metric, runners: usize, aggregation: Aggregation) -> Vec<Metric> {
        let with_value = |value: f64, labels: &[(&str, &str)]| {
            let mut metric = sum.clone();
            metric.value = value;
            let labels = labels
                .iter()
                .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
            metric.labels.extend(labels);
            metric
        };
        let for_runner = |(value, runner): &(f64, String), extra_labels: &[(&str, &str)]| {
            // Metrics of a merged report already have a `runner` label. Prefix it with the name of that report:
            // `monday/pod-3`.
            let inner = sum.label("runner").map(|inner| format!("{runner}/{inner}"));
            let runner = ("runner", inner.as_ref().unwrap_or(runner).as_str());
            with_value(*value, &[&[runner][..], extra_labels].concat())
        };
        let values = self.per_runner.iter();
        let min = values.clone().min_by(|a, b| a.0.total_cmp(&b.0));
        let max = values.min_by(|a, b| b.0.total_cmp(&a.0));
        let (Some(min), Some(max)) = (min, max) else {
            return Vec::new();
        };
        match aggregation {
            Aggregation::Sum => vec![sum.clone()],
            Aggregation::Max if runners > 1 => vec![for_runner(max, &[])],
            Aggregation::Min if runners > 1 => vec![for_runner(min, &[])],
            _ if min.0 == max.0 && self.count >= runners => vec![with_value(min.0, &[])],
            _ if self.count <= MAX_VALUES => self
                .per_runner
                .iter()
                .map(|entry| for_runner(entry, &[]))
                .collect(),
            _ => vec![
                for_runner(min, &[("of_runners", "least")]),
                with_value(self.sum / self.count as f64, &[("of_runners", "mean")]),
                for_runner(max, &[("of_runners", "greatest")]),
            ],
        }
    }
}

#[cfg(test)]
mod tests;
