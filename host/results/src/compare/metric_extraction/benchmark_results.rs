//! Extracts the metrics that a benchmark has computed itself.
//!
//! The resolution of a throughput or a percentile without a descriptor is unknown: a value may be interpolated in a bucket,
//! or counted in whole intervals. Runs that happen to fall on either side of such a step do not vary, so a test would take
//! the step for a regression. Only a large change therefore counts.

use kperf_report::{Metric, Report};

use super::{Collector, Observation, Role, SECONDARY, percentiles};
use crate::{
    compare::Measure,
    descriptor::{Aggregation, Descriptors, MetricDescriptor, is_search},
    lower_bound::BOUND_LABEL,
    terminal_summary::number_format::labels as format_labels,
    threshold::{Measurement, ThresholdSpec},
};

/// The usual ratio of the boundaries of a histogram's bucket.
const MIN_FACTOR: f64 = 2.0;
/// Up to this latency in seconds, the buckets of Kubernetes components are wider than [`MIN_FACTOR`].
const MIN_LATENCY_CHANGE: f64 = 0.025;
/// Stands for 0, so that a cost that appears or a score that disappears is a regression.
const DEFAULT_FLOOR: f64 = 1e-9;

/// True for a metric that a benchmark has reported, as opposed to those of loads, servers and components.
pub(crate) fn is_benchmark_metric(metric: &Metric) -> bool {
    !metric.name.ends_with("_ci95")
        && ThresholdSpec::parse_column(&metric.name)
            .is_ok_and(|spec| spec.unknown_load_metric().is_some() && !spec.is_on_components())
}

/// True if the report has a metric whose descriptor makes it comparable.
pub fn has_described_results(report: &Report) -> bool {
    let descriptors = Descriptors::from_report(report);
    let mut metrics = report.metrics.iter();
    metrics.any(|metric| descriptors.get(&metric.name).measure().is_some())
}

impl Collector {
    /// Adds the metrics whose descriptors name a row, such as those of a controller.
    pub(super) fn add_named_rows(&mut self, report: &Report, descriptors: &Descriptors) {
        // The steps of a search have different rates in each run.
        let metrics = || {
            report
                .metrics
                .iter()
                .filter(|metric| metric.label("part").is_none())
        };
        for metric in metrics() {
            let descriptor = descriptors.get(&metric.name);
            if let Some(row) = &descriptor.row
                && let Some(observation) =
                    self.add_described(&row_name(row, metric), metric, descriptor)
            {
                observation.set_bounds(Measurement::from_metric(metric, report));
            }
        }
        let totals = || metrics().filter(|metric| metric.labels.is_empty());
        for failed in totals() {
            let descriptor = descriptors.get(&failed.name);
            if let Some((row, name)) = descriptor.row.as_ref().zip(descriptor.out_of.as_ref())
                && let Some(all) = totals().find(|metric| metric.name == *name)
            {
                let all = all.value as u64;
                self.add_error_ratio(row, all.min(failed.value as u64), all, SECONDARY);
            }
        }
    }

    pub(super) fn add_benchmark_results(&mut self, report: &Report) {
        // Searches and phases have rows of their own.
        if is_search(report) {
            return;
        }
        let descriptors = Descriptors::from_report(report);
        let results = report.metrics.iter();
        let mut results = Vec::from_iter(
            results.filter(|result| result.label("phase").or(result.label("part")).is_none()),
        );
        // Values with the same row name yield one row, which keeps the first value: after this sort, the highest. A row for
        // each value would widen all other intervals, and a low percentile of a throughput falls if the same work is done
        // in bursts.
        results.sort_by(|a, b| a.name.cmp(&b.name).then(b.value.total_cmp(&a.value)));
        let groups = results.chunk_by(|a, b| a.name == b.name);
        let groups = groups.filter(|group| is_benchmark_metric(group[0]));
        for result in groups.flatten() {
            let descriptor = descriptors.get(&result.name);
            let observation = match descriptor.measure() {
                _ if descriptor.row.is_some() || descriptor.lowest_failing.is_some() => None,
                Some(_) => {
                    self.add_described(&default_row_name(result, descriptor), result, descriptor)
                }
                None if descriptor.ungated => None,
                None => self.add_undescribed(result),
            };
            if let Some(observation) = observation {
                observation.set_bounds(Measurement::from_metric(result, report));
                observation.role = Role::BenchmarkResult;
                // The absence of a result is a regression: a load that does not recover has no recovery time, and a
                // throughput of 0 has no row.
                observation.is_expected = true;
            }
        }
    }

    fn add_described(
        &mut self,
        name: &str,
        result: &Metric,
        descriptor: &MetricDescriptor,
    ) -> Option<&mut Observation> {
        let measure = descriptor.measure()?;
        let default_floor =
            matches!(measure, Measure::Cost | Measure::Score).then_some(DEFAULT_FLOOR);
        let floor = descriptor
            .floor
            .or(default_floor)
            .filter(|floor| result.value < *floor);
        let observation = self.add(name, measure, floor.unwrap_or(result.value), SECONDARY)?;
        observation.set_unit(&result.unit);
        observation.set_min_effect(descriptor.min_change, descriptor.min_factor);
        observation.details.substituted = floor.and(Some(result.value));
        Some(observation)
    }

    /// Returns `None` unless the unit shows which direction is better.
    fn add_undescribed(&mut self, result: &Metric) -> Option<&mut Observation> {
        let (measure, min_change) = match result.unit.as_str() {
            "objects-per-second" => (Measure::Throughput, 0.0),
            "seconds" => {
                let quantile: f64 = result.label("quantile")?.parse().ok()?;
                let (measure, _) = percentiles(&[]).into_iter().find(|(_, q)| *q == quantile)?;
                (measure, MIN_LATENCY_CHANGE)
            }
            _ => return None,
        };
        let observation = self.add(
            &format!("highest {}", result.name),
            measure,
            result.value,
            SECONDARY,
        )?;
        observation.set_min_effect(min_change, MIN_FACTOR);
        Some(observation)
    }
}

impl Observation {
    /// Ignores changes below the absolute `min_change` or below the ratio `min_factor`, whichever is larger.
    fn set_min_effect(&mut self, min_change: f64, min_factor: f64) {
        self.details.min_effect = (1.0 + min_change / self.estimate.value)
            .max(min_factor)
            .ln();
    }
}

/// Replaces each `{KEY}` with the value of that label, or with `all` if the metric lacks the label.
fn row_name(template: &str, metric: &Metric) -> String {
    let substitute = |part: &str| match part.split_once('}') {
        Some((key, rest)) => [metric.label(key).unwrap_or("all"), rest].concat(),
        None => part.to_owned(),
    };
    template.split('{').map(substitute).collect()
}

fn default_row_name(metric: &Metric, descriptor: &MetricDescriptor) -> String {
    let mut labels = metric.labels.clone();
    labels.remove(BOUND_LABEL);
    // The label names the runner with the extreme value, which differs between merged reports.
    if descriptor.merge != Aggregation::PerRun {
        labels.remove("runner");
    }
    format!("{}{}", metric.name, format_labels(&labels))
}
