//! Thresholds: pass/fail criteria such as `pod_startup p99 <= 5s`, `errors ratio <= 0.1%` or `achieved_rate >= 950`.
//!
//! - A threshold on a metric with no samples does not pass, so a run without measurements passes no threshold.
//! - NaN, as from 0/0, counts as no sample. Infinity counts as a sample, and exceeds any limit.
//! - A latency threshold does not pass if most requests failed, because failed requests have no latency.
//! - Scheduled requests that were never sent count as errors, and as slower than any percentile.
//! - A threshold on object latencies does not pass if most objects have no measured latency.
//!
//! ```text
//! THRESHOLD = SUBJECT [STATISTIC] OPERATOR NUMBER[UNIT]
//! SUBJECT   = [NAME[LABELS]] response | [NAME[LABELS]] service     request latency; of all requests without a name
//!           | [NAME[LABELS]] errors                                failed requests
//!           | NAME[LABELS]                                         a distribution, a metric, or a counter
//! NAME      = word | "any text"
//! LABELS    = {key="value", …}
//!                                                                  the label `series` of a series is its name
//! STATISTIC = p50 … p99.99 | min | max | mean | count | missing    of latencies
//!           | ratio | count                                        of errors
//! OPERATOR  = <= | < | >= | > | ==
//! UNIT      = ns | us | ms | s | m | h | %
//! ```
//!
//! If several distributions, series or metrics match, the worst value is used.

use kperf_engine::phase_result::counter;
use kperf_formats::latency_component::ADDED_LATENCY;
use kperf_report::{Distribution, Histogram, Phase, Report, Series, Threshold};

use self::{
    selector::{Selector, names_match},
    unit::Unit,
};
use crate::{
    histogram,
    report_builder::WATCH_DELIVERY,
    user_results::{USER_FAILED, USER_REJECTED, USER_RESPONSE, USER_SENT},
    workflow_results,
};

mod errors_under_saturation;
mod parse;
mod selector;
mod selector_inspection;
mod server_metric_names;
mod unit;
mod workflows;

pub use parse::ParseError;
pub use server_metric_names::{SERVER_LABELS, SERVER_METRICS};

/// Names of all metrics and counters of a load, except for the server's own metrics.
pub const LOAD_METRICS: [&str; 39] = [
    "achieved_rate",
    "received_rate",
    "cpu",
    "cpu_per_request",
    "shard_cpu",
    "shard_without_core",
    "send_lag_p50",
    "send_lag_p99",
    "send_lag_max",
    "send_lag_mean",
    "stream_wait_p50",
    "stream_wait_p99",
    "stream_wait_max",
    "stream_wait_mean",
    "longest_gap",
    ADDED_LATENCY,
    USER_SENT,
    USER_FAILED,
    USER_REJECTED,
    "succeeded",
    "failed",
    counter::SCHEDULED,
    counter::SENT,
    counter::LATE,
    counter::DROPPED,
    counter::RETRIES,
    counter::STREAM_WAITS,
    counter::WATCH_EVENTS,
    counter::WATCHES_ENDED,
    counter::UNCOMPRESSED_BYTES,
    counter::EXTRA_PAGES,
    counter::FAILED_SERVICE_US,
    counter::GOAWAYS,
    counter::REDIALS,
    counter::RESENT,
    counter::FEED_STARVED,
    counter::IN_FLIGHT_AT_END,
    counter::IN_FLIGHT_HALFWAY,
    counter::ABANDONED,
];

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
    pub fn parse(expression: &str) -> Result<Self, ParseError> {
        parse::parse_expression(expression, false)
    }

    /// Parses a threshold, or an expression without a comparison, such as `response p99`. Every value passes such an
    /// expression, and the largest of several matching values is used.
    pub fn parse_with_optional_limit(expression: &str) -> Result<Self, ParseError> {
        parse::parse_expression(expression, true)
    }

    /// The expression as the user wrote it.
    pub fn expression(&self) -> &str {
        &self.expression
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
                    || LOAD_METRICS.iter().any(|known| names_match(known, name))
            }
            _ => names_match(WATCH_DELIVERY, name) || names_match(USER_RESPONSE, name),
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

    fn evaluate(&self, report: &Report) -> Threshold {
        let mut other_unit = None;
        let measured = self
            .measurements(report)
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
            (Some(_), _) if passed => self.missing_samples_reason(report).unwrap_or_default(),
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

    /// Returns the reason why the threshold cannot pass, if too many requests or objects have no latency sample.
    fn missing_samples_reason(&self, report: &Report) -> Option<String> {
        // A threshold on p99 ignores the slowest 1 %, so up to 1 % of the samples may be missing.
        let allowed_missing = match self.statistic {
            // Floating-point numbers are not exact: 1 - 0.9 is a little less than 0.1.
            Statistic::Quantile(q) => 1.0 - q + 1e-9,
            Statistic::Max => 0.0,
            Statistic::Min | Statistic::Mean => 0.5,
            Statistic::Count | Statistic::Missing | Statistic::Ratio | Statistic::Value => {
                return None;
            }
        };
        let selector = match &self.subject {
            Subject::Latency(selector, _) => selector,
            Subject::Named(selector) => {
                return workflows::missing_iterations_reason(selector, report, allowed_missing)
                    .or_else(|| missing_objects_reason(selector.distributions(report)));
            }
            Subject::Errors(_) => return None,
        };
        let series = selector.series(report);
        let failed: u64 = series.iter().map(|series| series.failed).sum();
        let succeeded: u64 = series.iter().map(|series| series.succeeded).sum();
        let (ratio, cause) = if failed > succeeded {
            (
                failed as f64 / (failed + succeeded) as f64,
                "requests failed",
            )
        } else {
            let ratio = never_sent_ratio(report, &series);
            (ratio > allowed_missing).then_some((ratio, "scheduled requests were never sent"))?
        };
        Some(format!(
            "{:.0} % of the {cause} and are not included in the measured value",
            ratio * 100.0
        ))
    }

    /// All values that the threshold applies to.
    fn measurements(&self, report: &Report) -> Vec<Measurement> {
        match &self.subject {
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
            Statistic::Count | Statistic::Missing | Statistic::Ratio | Statistic::Value => {
                return None;
            }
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

/// Returns a reason if most objects of a distribution have no measured latency. A few missing samples are normal: the
/// start and end of a very fast object are reported together.
fn missing_objects_reason<'a>(
    mut distributions: impl Iterator<Item = &'a Distribution>,
) -> Option<String> {
    let count = |distribution: &Distribution| distribution.times.count + distribution.missing;
    let incomplete =
        distributions.find(|distribution| distribution.missing > distribution.times.count)?;
    Some(format!(
        "the latency is missing for {} of {} objects",
        incomplete.missing,
        count(incomplete)
    ))
}

/// Fraction of the scheduled iterations that were never started because the server was too slow or unreachable, in the
/// phases with any of these series. Always below 1; a very small fraction counts as 0.
fn never_sent_ratio(report: &Report, series: &[&Series]) -> f64 {
    /// Up to this fraction may be dropped at the end of a phase if the load generator's machine is busy, so it is not
    /// attributed to the server.
    const NEGLIGIBLE: f64 = 0.01;
    let phase_has_series = |phase: &Phase, wanted: &Series| {
        let mut phase_series = phase.series.iter();
        std::ptr::eq(wanted, &report.overall)
            || phase_series
                .any(|candidate| candidate.name == wanted.name && candidate.labels == wanted.labels)
    };
    let (dropped, sent) = report
        .phases
        .iter()
        .filter(|phase| series.iter().any(|wanted| phase_has_series(phase, wanted)))
        .fold((0, 0), |(dropped, sent), phase| {
            let never_sent = phase.counter(counter::DROPPED);
            (
                dropped + never_sent,
                sent + workflow_results::iterations(phase),
            )
        });
    let ratio = dropped as f64 / (dropped + sent).max(1) as f64;
    if ratio > NEGLIGIBLE && sent > 0 {
        ratio
    } else {
        0.0
    }
}

/// Evaluates the thresholds, in order.
pub fn evaluate(report: &Report, specs: &[ThresholdSpec]) -> Vec<Threshold> {
    specs.iter().map(|spec| spec.evaluate(report)).collect()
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
