//! Thresholds: pass/fail criteria such as `pod_startup p99 <= 5s`, `errors ratio <= 0.1%` or `achieved_rate >= 950`.
//!
//! - A threshold passes if every value within the bounds of its [estimate](crate::estimate) passes, and fails if every
//!   value fails. Otherwise it is inconclusive, as it is if its metric has neither samples nor failed work.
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

use kperf_report::{Histogram, Report, Series, Threshold};

use self::{
    evaluation::Evaluation, load_metric_names::status_of, missing_samples::Failures, parse::Limit,
    selector::Selector, unit::Unit,
};
use crate::descriptor::{
    Descriptors, MetricDescriptor,
    host_metrics::{self, Kind, Source},
};

mod api_slos;
mod column;
mod components;
mod evaluation;
mod failed_work;
mod live_results;
mod load_metric_names;
mod load_scope;
mod measurement;
mod missing_samples;
mod monitor;
mod omitted_metrics;
mod options;
mod parse;
mod selected_failures;
mod selector;
mod selector_inspection;
mod server_bounds;
mod server_errors;
mod server_events;
mod server_metric_names;
mod undelivered_work;
mod unit;
mod workflows;

pub use api_slos::{API_SLOS_PRESET, ApiCall, Scope, SeriesKind, add_api_calls};
pub use failed_work::{FailureLimit, add_implicit_results, max_failures};
pub(crate) use failed_work::{describe_exceeded_limits, is_replaced_by};
pub(crate) use live_results::remove_findings;
pub use live_results::{add_part_results, add_results};
pub use load_metric_names::{is_series_counter, is_workflow_result};
pub(crate) use load_scope::is_load_distribution;
pub use load_scope::{add_load_distributions, load_distributions};
pub(crate) use measurement::Measurement;
pub(crate) use missing_samples::{
    MissingKind, MissingWork, Population, missing_sample_documents, never_sent_ratio,
};
pub use monitor::{LoadId, Monitor, ObjectProgress, ObjectWindow, parse_counters};
pub(crate) use monitor::{evaluate_stored_intervals, planned_length, restore_intervals};
pub use options::Options;
pub use parse::ParseError;
pub(crate) use parse::quote;
pub use undelivered_work::record_undelivered_work;
pub(crate) use undelivered_work::{has_skipped_webhook, undelivered_load, undelivered_work};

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
        match &self.column {
            Some(column) => {
                kperf_text::line(&format!("the column `{column}` would be empty: {problem}"))
            }
            None => self.describe_error("can never pass", problem),
        }
    }

    /// Formats the error for a threshold whose options a run does not support.
    pub fn unsupported(&self, problem: &str) -> String {
        self.describe_error("is not supported", problem)
    }

    fn describe_error(&self, verdict: &str, problem: &str) -> String {
        let message = format!("the threshold `{}` {verdict}: {problem}", self.expression);
        kperf_text::line(&match &self.location {
            Some(location) => format!("{location}: {message}"),
            None => message,
        })
    }

    /// Formats an example for a [rejection](Self::rejection). A column has no `comparison`.
    pub fn example(&self, subject: &str, comparison: &str) -> String {
        match self.column {
            Some(_) => subject.to_owned(),
            None => format!("{subject} {comparison}"),
        }
    }

    /// Returns a warning if the threshold stands for a column that has no value in a completed run.
    pub fn empty_column_warning(&self, report: &Report) -> Option<String> {
        let column = self
            .column
            .as_ref()
            .filter(|_| report.is_completed() && self.worst_measurement(report).is_none())?;
        let reason = self
            .missing_load_reason(report)
            .unwrap_or_else(|| "no result matches it".to_owned());
        Some(format!(
            "the column `{column}` has no value in this run: {reason}; `report DIR --column` selects other columns afterwards"
        ))
    }

    fn is_kind(&self, kind: Kind) -> bool {
        self.metric_name()
            .is_some_and(|name| host_metrics::is_kind(kind, name))
    }

    /// The descriptor of the threshold's metric or distribution.
    pub(crate) fn descriptor(&self, report: &Report) -> MetricDescriptor {
        let name = self.metric_name();
        name.map(|name| Descriptors::from_report(report).get(name).clone())
            .unwrap_or_default()
    }

    /// True if the threshold refers to a server-side metric.
    pub fn is_server_threshold(&self) -> bool {
        self.metric_name().is_some_and(run_result::is_server_metric)
    }

    /// True if the threshold refers to a metric of a load, rather than to a server-side metric or a benchmark's
    /// objects.
    pub fn is_load_threshold(&self) -> bool {
        !self.is_server_threshold() && self.unknown_load_metric().is_none()
    }

    /// Returns the name that the threshold refers to if loads have no such metric or counter. The threshold could then
    /// never pass in a load test.
    pub fn unknown_load_metric(&self) -> Option<&str> {
        let name = self.metric_name()?;
        let is_known = match self.statistic {
            Statistic::Value => {
                self.is_server_threshold()
                    || status_of(name).is_some()
                    || host_metrics::has(Source::Load, name)
            }
            _ => host_metrics::has(Source::LoadDistribution, name),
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
}

/// Evaluates the thresholds on the whole run, in order. A preset yields one result for each of its thresholds.
pub fn evaluate(report: &Report, specs: &[ThresholdSpec]) -> Vec<Threshold> {
    let evaluations = evaluate_run(report, specs, &[]);
    evaluations.iter().map(Evaluation::to_threshold).collect()
}

/// The user's thresholds of which the report has results.
pub(crate) fn stored_specs(report: &Report) -> Vec<ThresholdSpec> {
    let thresholds = report.thresholds.iter();
    thresholds
        .filter(|threshold| !threshold.implicit)
        .filter_map(|threshold| ThresholdSpec::parse(&threshold.expression).ok())
        .collect()
}

/// `others` are evaluated elsewhere, but may limit the failures.
fn evaluate_run(
    report: &Report,
    specs: &[ThresholdSpec],
    others: &[ThresholdSpec],
) -> Vec<Evaluation> {
    // The report already has the thresholds that were evaluated during the load.
    let all = [&stored_specs(report), specs, others].concat();
    specs
        .iter()
        .flat_map(|spec| spec.expand(report))
        .map(|spec| {
            if spec.applies_to_components(report) {
                return spec.evaluate_components(report);
            }
            if let Some(reason) = spec.missing_load_reason(report) {
                return spec.without_value(Some(reason));
            }
            let scope = &*spec.scope(report);
            spec.evaluate_with(scope, spec.failures_among(&all, scope))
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

    fn is_upper_bound(self, limit: f64) -> bool {
        matches!(self, Self::AtMost | Self::Below) || (self == Self::Equal && limit == 0.0)
    }

    /// A value that fails `limit`, however wide its margin is.
    fn worst_value(self, limit: f64) -> f64 {
        match self.is_upper_bound(limit) {
            true => f64::INFINITY,
            false => f64::NEG_INFINITY,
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

#[cfg(test)]
mod tests;
