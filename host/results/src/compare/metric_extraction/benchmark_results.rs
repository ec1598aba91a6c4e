//! Extracts the throughputs, percentiles and recovery times that a benchmark has computed itself.
//!
//! Their resolution is unknown: a value may be interpolated in a bucket, or counted in whole intervals. Runs that happen
//! to fall on either side of such a step do not vary, so a test would take the step for a regression. Only a large change
//! therefore counts.

use kperf_report::{Metric, Report};
use run_result::names::metric::{INCIDENT_RECOVERY, TIMER};

use super::{Collector, HALF_A_SECOND, Role, is_search, percentiles};
use crate::{
    compare::Measure, names::metric, terminal_summary::number_format::labels as format_labels,
    threshold::ThresholdSpec,
};

/// The usual ratio of the boundaries of a histogram's bucket.
const MIN_FACTOR: f64 = 2.0;
/// Up to this latency in seconds, the buckets of Kubernetes components are wider than [`MIN_FACTOR`].
const MIN_LATENCY_CHANGE: f64 = 0.025;
/// Each of two recovery times is known only to a second.
const MIN_RECOVERY_CHANGE: f64 = 2.0;

/// True for a metric that a benchmark has reported, as opposed to those of loads, servers and components.
pub(crate) fn is_benchmark_metric(metric: &Metric) -> bool {
    !metric.name.ends_with("_ci95")
        && ThresholdSpec::parse_column(&metric.name)
            .is_ok_and(|spec| spec.unknown_load_metric().is_some() && !spec.is_on_components())
}

impl Collector {
    pub(super) fn add_benchmark_results(&mut self, report: &Report) {
        // Searches, phases and controllers have rows of their own.
        if is_search(report) {
            return;
        }
        let mut results = Vec::from_iter(report.metrics.iter().filter(|result| {
            result.name != metric::RECONCILE_THROUGHPUT
                && result.label("phase").or(result.label("part")).is_none()
        }));
        // The first value of a row counts. A row for each series would widen all other intervals, and a low percentile of
        // a throughput falls if the same work is done in bursts.
        results.sort_by(|a, b| a.name.cmp(&b.name).then(b.value.total_cmp(&a.value)));
        let groups = results.chunk_by(|a, b| a.name == b.name);
        let groups = groups.filter(|group| is_benchmark_metric(group[0]));
        for result in groups.flatten() {
            self.add_benchmark_result(result);
        }
    }

    /// Returns `None` unless it is known which direction is better.
    fn add_benchmark_result(&mut self, result: &Metric) -> Option<()> {
        let is_recovery = result.name == INCIDENT_RECOVERY;
        let (measure, min_change) = match result.unit.as_str() {
            "objects-per-second" => (Measure::Throughput, 0.0),
            "seconds" if is_recovery => (Measure::Value, MIN_RECOVERY_CHANGE),
            "seconds" if result.name == TIMER => (Measure::Value, MIN_LATENCY_CHANGE),
            "seconds" => {
                let quantile: f64 = result.label("quantile")?.parse().ok()?;
                let (measure, _) = percentiles(&[]).into_iter().find(|(_, q)| *q == quantile)?;
                (measure, MIN_LATENCY_CHANGE)
            }
            _ => return None,
        };
        let name = match measure == Measure::Value {
            true => format!("{}{}", result.name, format_labels(&result.labels)),
            false => format!("highest {}", result.name),
        };
        let substituted = (is_recovery && result.value < HALF_A_SECOND).then_some(result.value);
        let value = substituted.map_or(result.value, |_| HALF_A_SECOND);
        let observation = self.add(&name, measure, value, false)?;
        observation.set_unit(&result.unit);
        observation.role = Role::BenchmarkResult;
        // A load that does not recover has no recovery time, and a throughput of 0 has no row.
        observation.is_expected = true;
        observation.details.substituted = substituted;
        observation.details.min_effect = (1.0 + min_change / value).max(MIN_FACTOR).ln();
        Some(())
    }
}
