//! Thresholds: pass/fail criteria such as `pod_startup p99 <= 5s`, `errors ratio <= 0.1%` or `achieved_rate >= 950`.
//!
//! - A threshold on a metric with no samples does not pass, so a run without measurements passes no threshold.
//! - NaN, as from 0/0, counts as no sample. Infinity counts as a sample, and exceeds any limit.
//! - Requests, iterations and objects without a latency count as slower than the limit (`missing_samples`).
//! - Scheduled requests that were never sent count as errors, and unfinished iterations as failed.
//!
//! ```text
//! THRESHOLD = SUBJECT [STATISTIC] OPERATOR NUMBER[UNIT] OPTIONS | kubernetes-api-slos OPTIONS
//! SUBJECT   = [NAME[LABELS]] response | [NAME[LABELS]] service     request latency; of all requests without a name
//!           | [NAME[LABELS]] errors                                failed requests
//!           | NAME[LABELS]                                         a distribution, a metric, or a counter
//! NAME      = word | "any text"
//! LABELS    = {key="value", …}
//!                                                                  the label `name` (or `series`) is a series' name
//! STATISTIC = p50 … p99.99 | min | max | mean | count | missing    of latencies
//!           | ratio | count                                        of errors
//!           | mean | max | count | rate | p50 | p90 | p99          of observed components
//! OPERATOR  = <= | < | >= | > | ==
//! UNIT      = ns | us | ms | s | m | h | % | Ki[B] | Mi[B] | Gi[B]   for cores, `m` is millicores
//! OPTIONS   = [over DURATION] [abort [after DURATION]]             evaluated during the run, by a `Monitor`
//!             [in "NAME"]                                          only for the load (phase) of this name
//! ```
//!
//! If several distributions, series or metrics match, the worst value is used.

use kperf_report::{Histogram, Metric, Report, Series, Threshold};

use self::{
    load_metric_names::status_of,
    missing_samples::{Failures, never_sent_ratio},
    parse::Limit,
    selector::{Selector, names_match},
    unit::Unit,
};
use crate::{histogram, names::metric};

pub(crate) mod advice;
mod api_slos;
mod column;
mod components;
mod errors_under_saturation;
mod load_metric_names;
mod load_scope;
mod missing_samples;
mod monitor;
mod options;
mod parse;
mod peaks;
mod selector;
mod selector_inspection;
mod server_metric_names;
mod unit;
mod workflows;

pub use api_slos::{API_SLOS_PRESET, ApiCall, Scope, SeriesKind, add_api_calls};
pub(crate) use column::ColumnValue;
pub use load_metric_names::{
    LOAD_DISTRIBUTIONS, LOAD_METRICS, is_series_counter, is_workflow_result,
};
pub use load_scope::{add_load_distributions, load_distributions};
pub(crate) use monitor::evaluate_stored_intervals;
pub use monitor::{LoadId, Monitor, ObjectProgress, parse_counters};
pub use options::Options;
pub use parse::ParseError;
pub(crate) use parse::quote;
pub use server_metric_names::{SERVER_LABELS, SERVER_METRICS};

/// A parsed threshold expression.
#[derive(Clone, Debug, PartialEq)]
pub struct ThresholdSpec {
    expression: String,
    subject: Subject,
    statistic: Statistic,
    operator: Operator,
    /// In the base unit, which is `unit`.
    limit: f64,
    unit: Unit,
    options: Options,
    /// The name of the only phase that the threshold applies to.
    load: Option<String>,
    /// True for [`API_SLOS_PRESET`], which stands for one threshold per kind of API call.
    is_preset: bool,
    /// The file, line and key of the threshold, for error messages.
    location: Option<String>,
    /// The expression of the table column that this threshold stands for.
    pub(crate) column: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
enum Subject {
    Latency(Selector, LatencyKind),
    Errors(Selector),
    /// A distribution, metric or counter: the first of these that the report has under this name.
    Named(Selector),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum LatencyKind {
    Response,
    Service,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Statistic {
    /// The quantile, from 0 to 1.
    Quantile(f64),
    Min,
    Max,
    Mean,
    Count,
    Missing,
    Ratio,
    Rate,
    /// The value of a metric or counter, which have no other statistics.
    Value,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Operator {
    AtMost,
    Below,
    AtLeast,
    Above,
    Equal,
}

struct Measurement {
    value: f64,
    unit: String,
}

impl From<&Metric> for Measurement {
    fn from(metric: &Metric) -> Self {
        Self {
            value: metric.value,
            unit: metric.unit.clone(),
        }
    }
}

impl Measurement {
    fn seconds(ns: f64) -> Self {
        Self {
            value: ns / 1e9,
            unit: "seconds".to_owned(),
        }
    }

    fn count(value: u64) -> Self {
        Self {
            value: value as f64,
            unit: "count".to_owned(),
        }
    }
}

impl ThresholdSpec {
    /// Parses a threshold. The caller must reject the options that its kind of run cannot evaluate.
    pub fn parse(expression: &str) -> Result<Self, ParseError> {
        parse::parse_expression(expression, Limit::Required)
    }

    /// Parses a threshold, or an expression without a comparison, such as `response p99`. Every value passes such an
    /// expression, and the largest of several matching values is used.
    pub fn parse_with_optional_limit(expression: &str) -> Result<Self, ParseError> {
        parse::parse_expression(expression, Limit::Optional)
    }

    /// The expression as the user wrote it.
    pub fn expression(&self) -> &str {
        &self.expression
    }

    /// Records the file, line and key of the threshold.
    #[must_use]
    pub fn with_location(mut self, location: String) -> Self {
        self.location = Some(location);
        self
    }

    /// Formats the error for a threshold that matches no result of a run.
    pub fn rejection(&self, problem: &str) -> String {
        let location = self
            .location()
            .map_or_else(String::new, |location| format!("{location}: "));
        kperf_text::line(&match &self.column {
            Some(column) => {
                // The examples in `problem` are thresholds, but a column has no limit.
                let parts = problem
                    .split('`')
                    .filter_map(|part| part.split(" <").next()?.split(" >").next());
                let problem = Vec::from_iter(parts).join("`");
                format!("the column `{column}` would be empty: {problem}")
            }
            None => format!(
                "{location}the threshold `{}` can never pass: {problem}",
                self.expression
            ),
        })
    }

    /// Returns a warning if the threshold stands for a column that has no value in a completed run.
    pub fn empty_column_warning(&self, report: &Report) -> Option<String> {
        let column = self
            .column
            .as_ref()
            .filter(|_| report.is_completed() && self.column_value(report).is_none())?;
        let reason = self
            .missing_load_reason(report)
            .unwrap_or_else(|| "no result matches it".to_owned());
        Some(format!(
            "the column `{column}` has no value in this run: {reason}; `report DIR --column` selects other columns afterwards"
        ))
    }

    pub fn location(&self) -> Option<&str> {
        self.location.as_deref()
    }

    /// True if the threshold refers to a server-side metric.
    pub fn is_server_threshold(&self) -> bool {
        let Subject::Named(Selector {
            name: Some(name), ..
        }) = &self.subject
        else {
            return false;
        };
        name.starts_with("server_") || name.starts_with("server-")
    }

    /// True if the threshold refers to a metric of a load, rather than to a server-side metric or a benchmark's
    /// objects.
    pub fn is_load_threshold(&self) -> bool {
        match &self.subject {
            Subject::Latency(..) | Subject::Errors(_) => true,
            Subject::Named(_) => {
                !self.is_server_threshold() && self.unknown_load_metric().is_none()
            }
        }
    }

    /// Returns the name that the threshold refers to if loads have no such metric or counter. The threshold could then
    /// never pass in a load test.
    pub fn unknown_load_metric(&self) -> Option<&str> {
        let Subject::Named(Selector {
            name: Some(name), ..
        }) = &self.subject
        else {
            return None;
        };
        let is_known = match self.statistic {
            Statistic::Value => {
                self.is_server_threshold()
                    || status_of(name).is_some()
                    || LOAD_METRICS.iter().any(|known| names_match(known, name))
            }
            _ => LOAD_DISTRIBUTIONS
                .iter()
                .any(|known| names_match(known, name)),
        };
        (!is_known).then_some(name)
    }

    /// Returns the threshold's unit if values in `unit` cannot be converted to it.
    pub fn unit_mismatch(&self, unit: &str) -> Option<&'static str> {
        let is_convertible = self.unit.divisor_for(unit).is_some();
        (!is_convertible).then(|| self.unit.as_str())
    }

    /// True if `value` is worse than `other` with respect to the limit.
    pub fn is_worse(&self, value: f64, other: f64) -> bool {
        self.operator.is_worse(value, other, self.limit)
    }

    /// Evaluates a part of a run, such as a window. Failures count against the result for the whole run.
    fn evaluate(&self, report: &Report) -> Threshold {
        self.evaluate_with(report, Failures::EvaluatedElsewhere)
    }

    fn evaluate_with(&self, report: &Report, failures: Failures) -> Threshold {
        let values = self.measurements(report);
        // For a plugin's latency with the name of a component's metric, `m` stands for minutes.
        if self.unit == Unit::Cores && !values.is_empty() {
            let mut spec = self.clone();
            (spec.limit, spec.unit) = (self.limit * 1e3 * 60.0, Unit::Seconds);
            return spec.evaluate_values(values, report, failures);
        }
        self.evaluate_values(values, report, failures)
    }

    fn evaluate_values(
        &self,
        values: Vec<Measurement>,
        report: &Report,
        failures: Failures,
    ) -> Threshold {
        let mut other_unit = None;
        let measured = values
            .into_iter()
            .filter(|measurement| !measurement.value.is_nan())
            .filter_map(|measurement| {
                let converted = self.unit.convert(&measurement);
                if converted.is_none() {
                    other_unit = Some(measurement.unit);
                }
                converted
            })
            .reduce(|worst, measurement| {
                if self.is_worse(measurement.value, worst.value) {
                    measurement
                } else {
                    worst
                }
            });
        let passed = measured
            .as_ref()
            .is_some_and(|measurement| self.operator.holds(measurement.value, self.limit));
        let reason = match (&measured, other_unit) {
            (None, Some(other)) => {
                format!(
                    "the metric's unit is {other}, but the threshold's unit is {}",
                    self.unit.as_str()
                )
            }
            (None, None) if self.is_preset => api_slos::NO_CALLS.to_owned(),
            (None, None) if self.needs_api_calls() => self
                .missing_samples_reason(report, failures)
                .unwrap_or_default(),
            (Some(_), _) if passed => self
                .missing_samples_reason(report, failures)
                .unwrap_or_default(),
            _ => String::new(),
        };
        let (value, unit) = match measured {
            Some(Measurement { value, unit }) => (Some(value), unit),
            None => (None, self.unit.as_str().to_owned()),
        };
        Threshold {
            expression: self.expression.clone(),
            measured: value,
            limit: self.limit,
            unit,
            passed: passed && reason.is_empty(),
            reason,
        }
    }

    /// All values that the threshold applies to.
    fn measurements(&self, report: &Report) -> Vec<Measurement> {
        match &self.subject {
            // A load that never ran has no counts, rather than counts of 0.
            _ if self.load.is_some() && report.phases.is_empty() => Vec::new(),
            Subject::Latency(selector, kind) => selector
                .series(report)
                .into_iter()
                .filter_map(|series| self.latency_statistic(kind.histogram(series)))
                .collect(),
            Subject::Errors(selector) => selector
                .series(report)
                .into_iter()
                .filter_map(|series| {
                    self.error_statistic(series, never_sent_ratio(report, &[series]))
                })
                .collect(),
            Subject::Named(selector)
                if self.is_on(metric::WORKFLOW_FAILED) && !self.has_statistic() =>
            {
                workflows::failures(selector, report)
            }
            Subject::Named(selector)
                if self.is_on(metric::WORKFLOW_ERROR_RATIO) && !self.has_statistic() =>
            {
                workflows::error_ratios(selector, report)
            }
            Subject::Named(selector) if self.statistic == Statistic::Value => {
                let metrics = selector.metrics(report);
                if metrics.is_empty() {
                    selector.counter(report).into_iter().collect()
                } else {
                    metrics
                }
            }
            Subject::Named(selector) => selector
                .distributions(report)
                .filter_map(|distribution| match self.statistic {
                    Statistic::Missing => Some(Measurement::count(distribution.missing)),
                    _ => self.latency_statistic(&distribution.times),
                })
                .collect(),
        }
    }

    fn latency_statistic(&self, times: &Histogram) -> Option<Measurement> {
        if self.statistic == Statistic::Count {
            return Some(Measurement::count(times.count));
        }
        if times.count == 0 {
            return None;
        }
        let ns = match self.statistic {
            Statistic::Quantile(q) => quantile_ns(times, q)? as f64,
            Statistic::Min => times.min_ns as f64,
            Statistic::Max => times.max_ns as f64,
            Statistic::Mean => times.mean_ns,
            // The parser rejects these statistics for latencies.
            _ => return None,
        };
        Some(Measurement::seconds(ns))
    }

    /// The error count or ratio of a series. `never_sent` is the fraction of the scheduled requests that were never
    /// sent, in all phases with this series. Their series is unknown, so the same fraction is assumed for each series.
    fn error_statistic(&self, series: &Series, never_sent: f64) -> Option<Measurement> {
        let arrivals = series.sent as f64 / (1.0 - never_sent);
        let errors = series.failed as f64 + (arrivals - series.sent as f64);
        if self.statistic == Statistic::Count {
            return Some(Measurement::count(errors.round() as u64));
        }
        (series.sent > 0).then(|| Measurement {
            value: errors / arrivals,
            unit: "ratio".to_owned(),
        })
    }
}

/// Evaluates the thresholds on the whole run, in order. A preset yields one result for each of its thresholds.
pub fn evaluate(report: &Report, specs: &[ThresholdSpec]) -> Vec<Threshold> {
    // The report already has the thresholds that were evaluated during the load.
    let all: Vec<ThresholdSpec> = report
        .thresholds
        .iter()
        .filter_map(|threshold| ThresholdSpec::parse(&threshold.expression).ok())
        .chain(specs.iter().cloned())
        .collect();
    specs
        .iter()
        .flat_map(|spec| spec.expand(report))
        .map(|spec| {
            if spec.applies_to_components(report) {
                return spec.evaluate_components(&report.metrics);
            }
            let scope = &*spec.scope(report);
            let mut threshold = spec.evaluate_with(scope, spec.failures_among(&all, scope));
            if let Some(reason) = spec.missing_load_reason(report) {
                (threshold.passed, threshold.reason) = (false, reason);
            }
            spec.check_lower_bound(threshold, scope)
        })
        .collect()
}

impl LatencyKind {
    fn histogram(self, series: &Series) -> &Histogram {
        match self {
            Self::Response => &series.response_time,
            Self::Service => &series.service_time,
        }
    }
}

impl Operator {
    fn holds(self, value: f64, limit: f64) -> bool {
        match self {
            Self::AtMost => value <= limit,
            Self::Below => value < limit,
            Self::AtLeast => value >= limit,
            Self::Above => value > limit,
            Self::Equal => value == limit,
        }
    }

    /// True if `value` is worse than `other` with respect to `limit`.
    fn is_worse(self, value: f64, other: f64, limit: f64) -> bool {
        match self {
            Self::AtMost | Self::Below => value > other,
            Self::AtLeast | Self::Above => value < other,
            Self::Equal => (value - limit).abs() > (other - limit).abs(),
        }
    }
}

/// Returns the quantile stored in the report, which may be exact. Otherwise computes it from the histogram.
fn quantile_ns(times: &Histogram, q: f64) -> Option<u64> {
    times.quantile_ns(q).or_else(|| {
        let buckets = histogram::decode(times).ok()?;
        buckets.quantile(q)
    })
}

#[cfg(test)]
mod tests;
