//! A measured value with a lower and an upper bound, and the one rule that evaluates it.
//!
//! Thresholds, aborts and the steps of a search use [`Estimate::decide`]. Tables and comparisons widen their confidence
//! intervals by the same bounds.

mod credential_waits;
mod generator;
mod idle_time;
mod open_loop;
mod uncertainty;

use kperf_report::{Metric, Report};
use run_result::{Bucket, experiment::Bound, growth};

pub(crate) use self::{
    generator::MIN_LAG,
    open_loop::{served_rate, steady_rate},
};
pub use self::{
    generator::{GeneratorEffect, Latencies, LatencyStatistic},
    idle_time::idle_time_note,
    uncertainty::{MissingCause, Uncertainty},
};
use crate::{
    descriptor::{Descriptors, MetricRole},
    growth::{Resource, resource_of},
    lower_bound::{has_restarted, lacks_time_before_restart},
};

/// A measured value, and the bounds of the true value. Most values are exact.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Estimate {
    pub value: f64,
    /// May be infinite.
    pub lower: f64,
    /// May be infinite.
    pub upper: f64,
    /// Why the bounds differ from the value.
    pub reasons: Vec<Uncertainty>,
}

/// Ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Decision {
    Fail,
    Inconclusive,
    Pass,
}

impl Estimate {
    pub fn exact(value: f64) -> Self {
        Self {
            value,
            lower: value,
            upper: value,
            reasons: Vec::new(),
        }
    }

    /// Has the bounds of the metric's label `bound`, of the bucket of a quantile, of a confidence interval, of idle time, and of
    /// a server's restart.
    pub(crate) fn from_metric(metric: &Metric, report: &Report) -> Self {
        let mut estimate = Self::from_bound_label(metric, report).without_idle_time(metric, report);
        // A bucket excludes its lower boundary.
        if let Some(Bucket { lower, upper }) = Bucket::of(metric, &report.metrics) {
            estimate = estimate.widen(lower.next_up(), upper, Uncertainty::HistogramBucket);
        } else if Bucket::is_overflow(metric) {
            estimate.lower = metric.value.next_up();
        }
        if let Some([low, high]) = growth::interval(metric, report) {
            let is_heap = resource_of(metric) == Some(Resource::Heap);
            estimate = estimate.widen(low, high, Uncertainty::ConfidenceInterval { is_heap });
        }
        if lacks_time_before_restart(metric, report) {
            estimate = estimate.widen(metric.value, f64::INFINITY, Uncertainty::Restart);
        }
        estimate
    }

    fn from_bound_label(metric: &Metric, report: &Report) -> Self {
        let (value, estimate) = (metric.value, Self::exact(metric.value));
        let restart_or = |reason| match has_restarted(metric, report) {
            true => Uncertainty::Restart,
            false => reason,
        };
        let Some(bound) = Bound::from_metric(metric) else {
            return estimate;
        };
        let descriptors = Descriptors::from_report(report);
        let descriptor = descriptors.get(&metric.name);
        match bound {
            _ if descriptor.role == Some(MetricRole::Degraded) => {
                estimate.widen(0.0, 1.0, Uncertainty::UncertainImpact)
            }
            Bound::AtLeast if Bucket::is_overflow(metric) => {
                estimate.widen(value, f64::INFINITY, Uncertainty::HistogramBucket)
            }
            Bound::AtLeast if descriptor.role == Some(MetricRole::RecoveryTime) => {
                estimate.widen(value, f64::INFINITY, Uncertainty::RecoveryNotObserved)
            }
            Bound::AtLeast => {
                estimate.widen(value, f64::INFINITY, restart_or(Uncertainty::ScrapeGap))
            }
            Bound::AtMost if Bucket::is_quantile(metric) => {
                estimate.widen(0.0, value, Uncertainty::HistogramBucket)
            }
            Bound::AtMost if descriptor.role == Some(MetricRole::ObjectThroughput) => {
                estimate.widen(0.0, value, Uncertainty::UnfinishedObjects)
            }
            Bound::AtMost if descriptor.overstated_by.is_some() => {
                let pause = report.metrics.iter().find(|pause| {
                    descriptor.overstated_by.as_ref() == Some(&pause.name)
                        && pause.label("load") == metric.label("load")
                });
                let lower = pause.map_or(0.0, |pause| (value - pause.value).max(0.0));
                estimate.widen(lower, value, Uncertainty::PausedLoad)
            }
            Bound::AtMost => estimate.widen(0.0, value, Uncertainty::ScrapeGap),
            Bound::Partial => estimate.widen(
                f64::NEG_INFINITY,
                f64::INFINITY,
                restart_or(Uncertainty::PartialPeriod),
            ),
        }
    }

    /// Extends the bounds to include `lower` and `upper`. Records the reason only if that changes a bound.
    #[must_use]
    pub fn widen(mut self, lower: f64, upper: f64, reason: Uncertainty) -> Self {
        if lower < self.lower || upper > self.upper {
            self.lower = self.lower.min(lower);
            self.upper = self.upper.max(upper);
            self.reasons.push(reason);
        }
        self
    }

    /// Widens a latency that is the difference of two timestamps in whole seconds.
    #[must_use]
    pub(crate) fn within_a_second(self, measured: f64) -> Self {
        let (lower, upper) = ((measured - 1.0).next_up(), (measured + 1.0).next_down());
        self.widen(lower.max(0.0), upper, Uncertainty::TimestampResolution)
    }

    /// Converts the estimate to a unit that is `divisor` times as large.
    #[must_use]
    pub(crate) fn divide(self, divisor: f64) -> Self {
        Self {
            value: self.value / divisor,
            lower: self.lower / divisor,
            upper: self.upper / divisor,
            reasons: self.reasons,
        }
    }

    pub fn is_exact(&self) -> bool {
        self.reasons.is_empty()
    }

    /// Passes if every value within the bounds passes, and fails if every value fails. `passes` must be monotonic.
    pub fn decide(&self, passes: impl Fn(f64) -> bool) -> Decision {
        match (passes(self.lower), passes(self.upper)) {
            (true, true) => Decision::Pass,
            (false, false) => Decision::Fail,
            _ => Decision::Inconclusive,
        }
    }
}
