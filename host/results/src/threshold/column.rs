//! The left side of a threshold as a column of a table.

use kperf_report::Report;
use run_result::{experiment::Bound, names::metric, workflow::Workflow};

use super::{
    Failures, Limit, Measurement, ParseError, Population, Statistic, Subject, ThresholdSpec,
    missing_samples::NEGLIGIBLE_INCREASE, parse,
};
use crate::{
    compare::Measure,
    descriptor::MetricDescriptor,
    estimate::{Estimate, Uncertainty},
};

impl ThresholdSpec {
    /// Parses an expression that has neither a limit nor options.
    pub fn parse_column(expression: &str) -> Result<Self, ParseError> {
        parse::parse_expression(expression, Limit::Absent)
    }

    /// Returns `None` if the measure depends on the unit that a report gives to the metric.
    pub(crate) fn known_measure(&self) -> Option<Measure> {
        let is_duration = matches!(self.subject, Subject::Latency(..)) || self.is_on("workflow");
        match self.subject {
            Subject::Errors(_) if self.statistic != Statistic::Rate => Some(self.infer_measure("")),
            _ => (is_duration && self.is_latency()).then(|| self.infer_measure("seconds")),
        }
    }

    /// The measure that determines the direction and the tolerance of values in `unit`.
    pub(crate) fn measure(&self, descriptor: &MetricDescriptor, unit: &str) -> Measure {
        let described = descriptor.measure().filter(|_| !self.has_statistic());
        match (described, self.infer_measure(unit)) {
            // A column with a duration has the tolerance of the overall latency.
            (Some(Measure::Value | Measure::Mean), Measure::OverallLatency) => {
                Measure::OverallLatency
            }
            (described, inferred) => described.unwrap_or(inferred),
        }
    }

    /// For a metric without a direction, such as the result of a Prometheus query.
    fn infer_measure(&self, unit: &str) -> Measure {
        let name = self.metric_name().unwrap_or_default();
        let statistic = match self.label("quantile") {
            Some("mean") => Statistic::Mean,
            Some(quantile) => quantile.parse().map_or(self.statistic, Statistic::Quantile),
            None => self.statistic,
        };
        match (unit, statistic) {
            _ if self.is_error_ratio() || name.ends_with("error_ratio") => Measure::ErrorRatio,
            _ if self.is_on(metric::COMPONENT_GROWTH) => Measure::Growth,
            ("seconds", Statistic::Quantile(0.5)) => Measure::P50,
            ("seconds", Statistic::Quantile(0.99)) => Measure::P99,
            ("seconds", Statistic::Mean) => Measure::Mean,
            ("seconds", _) if name.contains("cpu") => Measure::Cpu,
            ("seconds", Statistic::Quantile(quantile)) => Measure::from_quantile(quantile),
            ("seconds", Statistic::Min) => Measure::from_quantile(0.0),
            ("seconds", Statistic::Max) => Measure::from_quantile(1.0),
            ("seconds" | "times", _) => Measure::OverallLatency,
            ("cores", _) => Measure::Cores,
            ("bytes", _) if name.contains("memory") => Measure::Memory,
            _ if unit == "bytes" || name.ends_with("bytes") => Measure::Size,
            _ if unit == "requests" || self.is_on_errors() || self.is_on_workflow_failures() => {
                Measure::Requests
            }
            ("requests-per-second" | "iterations-per-second", _) => Measure::Rate,
            ("objects-per-second" | "bits-per-second", _) => Measure::Throughput,
            _ => Measure::Value,
        }
    }

    /// The number of requests or iterations behind an error ratio. Of several matches, the smallest counts.
    pub(crate) fn trials(&self, report: &Report) -> Option<f64> {
        let report = &*self.scope(report);
        let counts: Vec<u64> = match &self.subject {
            _ if !self.is_error_ratio() => return None,
            Subject::Errors(selector) => selector
                .series(report)
                .iter()
                .map(|series| series.sent)
                .collect(),
            _ => Workflow::from_metrics(&report.metrics)
                .iter()
                .map(Workflow::finished)
                .collect(),
        };
        counts
            .into_iter()
            .filter(|count| *count > 0)
            .min()
            .map(|count| count as f64)
    }

    /// Returns the worst matching value, and the number of matching values. A match without a value makes the worst value
    /// a lower bound.
    pub(crate) fn worst_measurement(&self, report: &Report) -> Option<(Measurement, usize)> {
        let report = &*self.scope(report);
        let values = if self.applies_to_components(report) {
            self.component_measurements(report)
        } else if self.is_latency() {
            return self.worst_latency(report);
        } else {
            self.measurements(report, Failures::CountAsSlow)
        };
        let known = || values.iter().filter(|other| other.value().is_finite());
        let sign = (self.measure(&self.descriptor(report), &known().next()?.unit)).sign();
        let worst = known().max_by(|a, b| (sign * a.value()).total_cmp(&(sign * b.value())))?;
        let value = worst.value();
        let is_higher_worse = sign > 0.0;
        let estimate = bounds_of_worst(worst, &values, is_higher_worse);
        // "At most" applies only to the worst value itself, whereas any other kind of bound carries over.
        let bound = values.iter().find_map(|other| {
            (other.bound).filter(|bound| *bound != Bound::AtMost || other.value() == value)
        });
        let is_incomplete = known().count() < values.len() || missing_samples(&estimate).is_some();
        let mut worst = Measurement {
            estimate,
            bound: bound.or(is_incomplete.then_some(Bound::AtLeast)),
            ..worst.clone()
        };
        // Counters have no unit.
        if worst.unit == "count" && self.infer_measure(&worst.unit) == Measure::Size {
            "bytes".clone_into(&mut worst.unit);
        }
        Some((worst, values.len()))
    }

    fn worst_latency(&self, report: &Report) -> Option<(Measurement, usize)> {
        let mut populations = self.populations(report);
        populations.retain(Population::has_work);
        let generator = self.generator_effect(report);
        let mut worst =
            Measurement::from_latencies(&populations, self.statistic, generator.as_ref())?;
        let with_failures = self.bound_by_failures(Estimate::exact(worst.value()), report);
        if let Some(missing) = &mut worst.missing {
            missing.reason = missing_samples(&with_failures).or(missing.reason);
            worst.bound = missing.reason.map(|_| Bound::AtLeast);
        }
        Some((worst, populations.len()))
    }
}

/// Widens the estimate of the worst of `values`, because within their bounds the other values may be worse.
fn bounds_of_worst(worst: &Measurement, values: &[Measurement], is_higher_worse: bool) -> Estimate {
    let value = worst.value();
    // Unlike a threshold, a column does not count missing work as failed, so its bounds include the value.
    let mut estimate = Estimate {
        lower: worst.estimate.lower.min(value),
        upper: worst.estimate.upper.max(value),
        ..worst.estimate.clone()
    };
    for other in values.iter().map(|other| &other.estimate) {
        let (lower, upper) = match is_higher_worse {
            true => (value, other.upper),
            false => (other.lower, value),
        };
        for reason in &other.reasons {
            estimate = estimate.widen(lower, upper, *reason);
            // `widen` records only the first of these reasons, because the others change no bound.
            if !estimate.is_exact() && !estimate.reasons.contains(reason) {
                estimate.reasons.push(*reason);
            }
        }
    }
    estimate
}

/// Returns the reason if missing samples make the value only a lower bound.
fn missing_samples(estimate: &Estimate) -> Option<Uncertainty> {
    (estimate.reasons.iter().copied())
        .find(|reason| matches!(reason, Uncertainty::MissingSamples { .. }))
        .filter(|_| estimate.upper > estimate.value * (1.0 + NEGLIGIBLE_INCREASE))
}
