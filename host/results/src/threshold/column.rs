//! The left side of a threshold as a column of a table.

use kperf_report::Report;
use run_result::{experiment::Bound, workflow::Workflow};

use super::{Failures, Limit, ParseError, Statistic, Subject, ThresholdSpec, parse};
use crate::{
    compare::Measure,
    descriptor::MetricDescriptor,
    estimate::{Estimate, Uncertainty},
};

/// A latency is only a lower bound if the work without a latency could raise it by more than this factor.
pub(super) const MISSING_SAMPLES_MARGIN: f64 = 1.05;

/// The value of a column in one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnValue {
    pub(crate) value: f64,
    pub(crate) unit: String,
    pub(crate) bound: Option<Bound>,
    pub(crate) caveat: Option<String>,
    pub(crate) estimate: Estimate,
}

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

    /// Returns the worst matching value.
    pub(crate) fn column_value(&self, report: &Report) -> Option<ColumnValue> {
        let report = &*self.scope(report);
        let statistic = self.statistic_label();
        let metrics = report.metrics.iter().filter(|metric| {
            self.selector().matches_metric(metric)
                && metric.label("statistic").unwrap_or_default() == statistic
        });
        let is_on_components = self.applies_to_components(report);
        let measurements = |spec: &Self| match is_on_components {
            true => spec.component_measurements(report),
            false => spec.measurements(report, Failures::CountAsSlow),
        };
        let mut values = measurements(self);
        let matches = values.len();
        values.retain(|measurement| measurement.value().is_finite());
        let has_unknown = values.len() < matches;
        let sign = self
            .measure(&self.descriptor(report), &values.first()?.unit)
            .sign();
        let worst = values
            .into_iter()
            .max_by(|a, b| (sign * a.value()).total_cmp(&(sign * b.value())))?;
        let value = worst.value();
        // Whether timeouts hide a higher latency depends on the limit.
        let mut threshold = self.clone();
        threshold.limit = value * MISSING_SAMPLES_MARGIN;
        let mut estimate = Estimate::exact(value).within(worst.bucket);
        for other in measurements(&threshold) {
            for reason in &other.estimate.reasons {
                // Unlike a threshold, a column does not count missing work as slow.
                let (lower, upper) = match other.value().total_cmp(&value).is_eq() {
                    true => (other.estimate.lower, other.estimate.upper),
                    false if sign > 0.0 => (value, other.estimate.upper),
                    false => (other.estimate.lower, value),
                };
                estimate = estimate.widen(lower, upper, *reason);
                if !estimate.is_exact() && !estimate.reasons.contains(reason) {
                    estimate.reasons.push(*reason);
                }
            }
        }
        let mut unit = worst.unit;
        // Counters have no unit.
        if self.infer_measure(&unit) == Measure::Size && unit == "count" {
            "bytes".clone_into(&mut unit);
        }
        let bound = metrics.clone().find_map(|metric| {
            Bound::from_metric(metric)
                .filter(|bound| *bound != Bound::AtMost || metric.value == value)
        });
        let missing = (estimate.reasons.iter())
            .find(|reason| matches!(reason, Uncertainty::MissingSamples { .. }))
            .filter(|_| estimate.upper > threshold.limit)
            .map(|missing| format!("{missing}, so their latency is unknown"));
        Some(ColumnValue {
            value,
            unit,
            bound: bound.or((has_unknown || missing.is_some()).then_some(Bound::AtLeast)),
            caveat: missing.or_else(|| {
                (matches > 1)
                    .then(|| format!("the worst of {matches} matching values; labels select one"))
            }),
            estimate,
        })
    }
}
