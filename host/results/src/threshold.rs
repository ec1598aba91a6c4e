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
//! STATISTIC = p50 … p99.99 | min | max | mean | count | missing    of latencies
//!           | ratio | count                                        of errors
//! OPERATOR  = <= | < | >= | > | ==
//! UNIT      = ns | us | ms | s | m | h | %
//! ```
//!
//! If several distributions, series or metrics match, the worst value is used.

use kperf_load::result::counter;
use kperf_report::{Distribution, Histogram, Phase, Report, Series, Threshold};

use self::{
    select::{Selector, is_same},
    unit::Unit,
};
use crate::{histogram, measured::WATCH_DELIVERY};

mod parse;
mod select;
mod server_errors;
mod unit;

pub use parse::ParseError;

/// Names of all metrics and counters of a load, except for the server's own metrics.
pub const OF_LOADS: [&str; 30] = [
    "achieved_rate",
    "received_rate",
    "cpu",
    "cpu_per_request",
    "shard_cpu",
    "shard_without_core",
    "send_lag_p50",
    "send_lag_p99",
    "send_lag_max",
    "stream_wait_p50",
    "stream_wait_p99",
    "stream_wait_max",
    "succeeded",
    "failed",
    counter::INTENDED,
    counter::SENT,
    counter::LATE,
    counter::DROPPED,
    counter::RETRIES,
    counter::STREAM_WAITS,
    counter::WATCH_EVENTS,
    counter::WATCHES_ENDED,
    counter::UNCOMPRESSED_BYTES,
    counter::GOAWAYS,
    counter::REDIALS,
    counter::RESENT,
    counter::FEED_STARVED,
    counter::UNANSWERED,
    counter::UNANSWERED_HALFWAY,
    counter::GIVEN_UP,
];

/// A parsed threshold expression.
#[derive(Clone, Debug, PartialEq)]
pub struct ThresholdSpec {
    expression: String,
    subject: Subject,
    statistic: Statistic,
    comparison: Comparison,
    /// In the base unit, which is `unit`.
    limit: f64,
    unit: Unit,
}

#[derive(Clone, Debug, PartialEq)]
enum Subject {
    Times(Selector, Clock),
    Errors(Selector),
    /// A distribution, metric or counter: the first of these that the report has under this name.
    Named(Selector),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Clock {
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
enum Comparison {
    AtMost,
    Below,
    AtLeast,
    Above,
    Equal,
}

struct Measured {
    value: f64,
    unit: String,
}

impl Measured {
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
        parse::spec(expression, false)
    }

    /// Parses a threshold, or an expression without a comparison, such as `response p99`. Every value passes such an
    /// expression, and the largest of several matching values is used.
    pub fn parse_or_measure(expression: &str) -> Result<Self, ParseError> {
        parse::spec(expression, true)
    }

    /// The expression as the user wrote it.
    pub fn expression(&self) -> &str {
        &self.expression
    }

    /// True if the threshold refers to a server-side metric.
    pub fn is_of_server(&self) -> bool {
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
    pub fn is_of_loads(&self) -> bool {
        match &self.subject {
            Subject::Times(..) | Subject::Errors(_) => true,
            Subject::Named(_) => !self.is_of_server() && self.unknown_to_loads().is_none(),
        }
    }

    /// Returns the name that the threshold refers to if loads have no such metric or counter. The threshold could then
    /// never pass in a load test.
    pub fn unknown_to_loads(&self) -> Option<&str> {
        let Subject::Named(Selector {
            name: Some(name), ..
        }) = &self.subject
        else {
            return None;
        };
        let is_known = match self.statistic {
            Statistic::Value => {
                self.is_of_server() || OF_LOADS.iter().any(|known| is_same(known, name))
            }
            _ => is_same(WATCH_DELIVERY, name),
        };
        (!is_known).then_some(name)
    }

    /// Returns the threshold's unit if values in `unit` cannot be converted to it.
    pub fn unlike(&self, unit: &str) -> Option<&'static str> {
        let is_same = self.unit.parts(unit).is_some();
        (!is_same).then(|| self.unit.word())
    }

    /// True if `value` is worse than `other` with respect to the limit.
    pub fn is_worse(&self, one: f64, other: f64) -> bool {
        self.comparison.is_worse(one, other, self.limit)
    }

    fn judge(&self, whole: &Report) -> Threshold {
        let mut other_unit = None;
        let measured = self
            .measured(whole)
            .into_iter()
            .filter(|one| !one.value.is_nan())
            .filter_map(|one| {
                let converted = self.unit.convert(&one);
                if converted.is_none() {
                    other_unit = Some(one.unit);
                }
                converted
            })
            .reduce(|worst, one| {
                if self.is_worse(one.value, worst.value) {
                    one
                } else {
                    worst
                }
            });
        let passed = measured
            .as_ref()
            .is_some_and(|one| self.comparison.holds(one.value, self.limit));
        let reason = match (&measured, other_unit) {
            (None, Some(other)) => {
                format!("the metric's unit is {other}, not {}", self.unit.word())
            }
            (Some(_), _) if passed => self.unknown_times(whole).unwrap_or_default(),
            _ => String::new(),
        };
        let (value, unit) = match measured {
            Some(Measured { value, unit }) => (Some(value), unit),
            None => (None, self.unit.word().to_owned()),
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
    fn unknown_times(&self, whole: &Report) -> Option<String> {
        // A threshold on p99 ignores the slowest 1 %, so up to 1 % of the samples may be missing.
        let room = match self.statistic {
            // Floating-point numbers are not exact: 1 - 0.9 is a little less than 0.1.
            Statistic::Quantile(q) => 1.0 - q + 1e-9,
            Statistic::Max => 0.0,
            Statistic::Min | Statistic::Mean => 0.5,
            Statistic::Count | Statistic::Missing | Statistic::Ratio | Statistic::Value => {
                return None;
            }
        };
        let selector = match &self.subject {
            Subject::Times(selector, _) => selector,
            Subject::Named(selector) => return without_times(selector.distributions(whole)),
            Subject::Errors(_) => return None,
        };
        let series = selector.series(whole);
        let failed: u64 = series.iter().map(|one| one.failed).sum();
        let succeeded: u64 = series.iter().map(|one| one.succeeded).sum();
        let (share, what) = if failed > succeeded {
            (
                failed as f64 / (failed + succeeded) as f64,
                "requests failed",
            )
        } else {
            let share = never_sent_share(whole, &series);
            (share > room).then_some((share, "scheduled requests were never sent"))?
        };
        Some(format!(
            "{:.0} % of the {what} and are not included in the measured value",
            share * 100.0
        ))
    }

    /// All values that the threshold applies to.
    fn measured(&self, whole: &Report) -> Vec<Measured> {
        match &self.subject {
            Subject::Times(selector, clock) => selector
                .series(whole)
                .into_iter()
                .filter_map(|series| self.of_times(clock.times(series)))
                .collect(),
            Subject::Errors(selector) => selector
                .series(whole)
                .into_iter()
                .filter_map(|series| self.of_errors(series, never_sent_share(whole, &[series])))
                .collect(),
            Subject::Named(selector) if self.statistic == Statistic::Value => {
                let metrics = selector.metrics(whole);
                if metrics.is_empty() {
                    selector.counter(whole).into_iter().collect()
                } else {
                    metrics
                }
            }
            Subject::Named(selector) => selector
                .distributions(whole)
                .filter_map(|one| match self.statistic {
                    Statistic::Missing => Some(Measured::count(one.missing)),
                    _ => self.of_times(&one.times),
                })
                .collect(),
        }
    }

    fn of_times(&self, times: &Histogram) -> Option<Measured> {
        if self.statistic == Statistic::Count {
            return Some(Measured::count(times.count));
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
        Some(Measured::seconds(ns))
    }

    /// The error count or ratio of a series. `never_sent` is the fraction of the scheduled requests that were never
    /// sent, in all phases with this series. Their series is unknown, so the same fraction is assumed for each series.
    fn of_errors(&self, series: &Series, never_sent: f64) -> Option<Measured> {
        let arrivals = series.sent as f64 / (1.0 - never_sent);
        let errors = series.failed as f64 + (arrivals - series.sent as f64);
        if self.statistic == Statistic::Count {
            return Some(Measured::count(errors.round() as u64));
        }
        (series.sent > 0).then(|| Measured {
            value: errors / arrivals,
            unit: "ratio".to_owned(),
        })
    }
}

/// Returns a reason if most objects of a distribution have no measured latency. A few missing samples are normal: the
/// start and end of a very fast object are reported together.
fn without_times<'a>(mut all: impl Iterator<Item = &'a Distribution>) -> Option<String> {
    let count = |one: &Distribution| one.times.count + one.missing;
    let found = all.find(|one| one.missing > one.times.count)?;
    Some(format!(
        "the latency is missing for {} of {} objects",
        found.missing,
        count(found)
    ))
}

/// Fraction of the scheduled requests that were never sent because the server was too slow or unreachable, in the
/// phases with any of these series. Always below 1; a very small fraction counts as 0.
fn never_sent_share(whole: &Report, series: &[&Series]) -> f64 {
    /// Up to this fraction may be dropped at the end of a phase if the load generator's machine is busy, so it is not
    /// attributed to the server.
    const FEW: f64 = 0.01;
    let is_in = |phase: &Phase, one: &Series| {
        let mut own = phase.series.iter();
        std::ptr::eq(one, &whole.overall)
            || own.any(|own| own.name == one.name && own.labels == one.labels)
    };
    let phases = whole.phases.iter();
    let (dropped, sent) = phases
        .filter(|phase| series.iter().any(|one| is_in(phase, one)))
        .fold((0, 0), |(dropped, sent), phase| {
            let never_sent = phase.counter(counter::DROPPED);
            (dropped + never_sent, sent + phase.overall.sent)
        });
    let share = dropped as f64 / (dropped + sent).max(1) as f64;
    if share > FEW && sent > 0 { share } else { 0.0 }
}

/// Evaluates the thresholds, in order.
pub fn evaluate(whole: &Report, specs: &[ThresholdSpec]) -> Vec<Threshold> {
    specs.iter().map(|spec| spec.judge(whole)).collect()
}

impl Clock {
    fn times(self, series: &Series) -> &Histogram {
        match self {
            Self::Response => &series.response_time,
            Self::Service => &series.service_time,
        }
    }
}

impl Comparison {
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
    fn is_worse(self, one: f64, other: f64, limit: f64) -> bool {
        match self {
            Self::AtMost | Self::Below => one > other,
            Self::AtLeast | Self::Above => one < other,
            Self::Equal => (one - limit).abs() > (other - limit).abs(),
        }
    }
}

/// Returns the quantile stored in the report, which may be exact. Otherwise computes it from the histogram.
fn quantile_ns(times: &Histogram, q: f64) -> Option<u64> {
    times.quantile_ns(q).or_else(|| {
        let whole = histogram::decoded(times).ok()?;
        whole.quantile(q)
    })
}

#[cfg(test)]
mod tests;
