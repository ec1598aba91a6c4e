//! The left side of a threshold as a column of a table.

use kperf_report::Report;
use run_result::experiment::Bound;

use super::{Failures, Limit, Measurement, ParseError, Statistic, ThresholdSpec, parse};
use crate::{compare::Measure, lower_bound::bound_of};

/// A latency is only a lower bound if the work without a latency could raise it by more than this factor.
const MISSING_SAMPLES_MARGIN: f64 = 1.05;

/// The value of a column in one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnValue {
    pub(crate) value: f64,
    pub(crate) unit: String,
    pub(crate) bound: Option<Bound>,
    pub(crate) caveat: Option<String>,
}

impl ThresholdSpec {
    /// Parses an expression that has neither a limit nor options.
    pub fn parse_column(expression: &str) -> Result<Self, ParseError> {
        parse::parse_expression(expression, Limit::Absent)
    }

    /// The measure that determines the direction and the tolerance of values in `unit`.
    pub(crate) fn measure(&self, unit: &str) -> Measure {
        let name = self.metric_name().unwrap_or_default();
        match (unit, self.statistic) {
            _ if self.is_error_ratio() || name.ends_with("error_ratio") => Measure::ErrorRatio,
            ("seconds", Statistic::Quantile(0.5)) => Measure::P50,
            ("seconds", Statistic::Quantile(0.99)) => Measure::P99,
            ("seconds", Statistic::Mean) => Measure::Mean,
            ("seconds", _) if name.contains("cpu") => Measure::Cpu,
            ("seconds" | "times", _) => Measure::OverallLatency,
            ("cores", _) => Measure::Cores,
            ("bytes", _) if name.contains("memory") => Measure::Memory,
            _ if unit == "bytes" || name.ends_with("bytes") => Measure::Size,
            _ if unit == "requests" || self.is_on_errors() || self.is_on_workflow_failures() => {
                Measure::Requests
            }
            ("requests-per-second" | "iterations-per-second", _) => Measure::Rate,
            ("objects-per-second" | "bits-per-second", _) => Measure::Throughput,
            _ if self.is_on(run_result::names::metric::HIGHEST_COUNT) => Measure::Throughput,
            _ => Measure::Value,
        }
    }

    /// Returns the worst matching value.
    pub(crate) fn column_value(&self, report: &Report) -> Option<ColumnValue> {
        let report = &*self.scope(report);
        let statistic = self.statistic_label();
        let metrics = report.metrics.iter().filter(|metric| {
            self.selector().matches_metric(metric)
                && metric.label("statistic").unwrap_or_default() == statistic
        });
        let mut values = match self.applies_to_components(report) {
            true => metrics.clone().map(Measurement::from).collect(),
            false => self.measurements(report),
        };
        let matches = values.len();
        values.retain(|measurement| measurement.value.is_finite());
        let has_unknown = values.len() < matches;
        let sign = self.measure(&values.first()?.unit).sign();
        let Measurement { value, mut unit } = values
            .into_iter()
            .max_by(|a, b| (sign * a.value).total_cmp(&(sign * b.value)))?;
        // Counters have no unit.
        if self.measure(&unit) == Measure::Size && unit == "count" {
            "bytes".clone_into(&mut unit);
        }
        let bound = metrics.clone().find_map(|metric| {
            bound_of(metric, report)
                .filter(|bound| *bound != Bound::AtMost || metric.value == value)
        });
        let mut threshold = self.clone();
        threshold.limit = value * MISSING_SAMPLES_MARGIN;
        let missing = threshold.missing_samples_reason(report, Failures::CountAsSlow);
        Some(ColumnValue {
            value,
            unit,
            bound: bound.or((has_unknown || missing.is_some()).then_some(Bound::AtLeast)),
            caveat: missing.or_else(|| {
                (matches > 1)
                    .then(|| format!("the worst of {matches} matching values; labels select one"))
            }),
        })
    }
}
