//! States what a comparison or a history found. The metrics that the test measures come before its side effects.

use kperf_report::Outcome;
use kperf_text::count;
use run_result::comparison::{MAX_FACTOR, RowKind};

use super::{
    Cause, Measure, Row, Verdict, describe_ruled_out, metric_extraction::is_capacity,
    tolerances::format_margin,
};

/// Ordered from most to least relevant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Relevance {
    /// The latency, errors and throughput of a load or a benchmark.
    Main,
    /// Single request types, and resource usage.
    Secondary,
    /// Latencies within a server or a controller, such as those of etcd operations.
    SideEffect,
    Informational,
}

pub(super) fn is_main(is_primary: bool, measure: Measure) -> bool {
    is_primary
        || matches!(
            measure,
            Measure::Throughput | Measure::Cost | Measure::Score
        )
}

impl Row {
    pub(super) fn relevance(&self) -> Relevance {
        match self.measure {
            _ if self.is_informational => Relevance::Informational,
            _ if self.is_main() => Relevance::Main,
            Measure::Mean => Relevance::SideEffect,
            _ => Relevance::Secondary,
        }
    }

    /// True for the metrics that the test itself measures.
    pub fn is_main(&self) -> bool {
        is_main(self.is_primary, self.measure)
    }

    /// Names the row in the result line, which must be short and must not quote reports.
    fn quantity(&self) -> &'static str {
        match self.measure {
            measure if measure.quantile().is_some() && !self.is_primary => "a request latency",
            _ if is_capacity(&self.name) => "capacity",
            _ if self.name == RowKind::RECONCILE_ERRORS.in_scope("controller") => {
                "reconcile error ratio"
            }
            measure => measure.quantity(),
        }
    }
}

impl Measure {
    /// Names the measure in the result line.
    pub(crate) fn quantity(self) -> &'static str {
        match self {
            Self::OverallLatency => "overall latency",
            Self::P50 => "p50 latency",
            Self::P99 => "p99 latency",
            Self::Percentile(_) => "a latency percentile",
            Self::Mean => "an internal latency",
            Self::ErrorRatio => "error ratio",
            Self::Rate | Self::Throughput => "throughput",
            Self::Cpu | Self::Cores | Self::EtcdCpu => "CPU usage",
            Self::Memory => "memory usage",
            Self::Requests => "requests per object",
            Self::Size => "size",
            Self::Growth => "growth",
            Self::Value | Self::Cost | Self::Score => "a metric",
        }
    }
}

/// The rows that decide the result, most relevant first.
#[derive(Debug)]
pub(super) struct Conclusion<'a>(Vec<&'a Row>);

impl<'a> Conclusion<'a> {
    /// Equally relevant rows keep their order.
    pub(super) fn from_rows(rows: impl IntoIterator<Item = &'a Row>) -> Self {
        let mut rows = Vec::from_iter(rows.into_iter().filter(|row| !row.is_informational));
        rows.sort_by_key(|row| (row.relevance(), !row.is_regression()));
        Self(rows)
    }

    /// For example `improvement: overall latency 32× lower and 2 more; no regression`. `since` dates a change.
    pub(super) fn describe(&self, since: impl Fn(&Row) -> Option<String>) -> String {
        let mut parts = Vec::new();
        // If only secondary metrics have changed, the text starts with the overall latency, which has not.
        if self.changes().next().is_some_and(|row| !row.is_main()) {
            let is_overall = |row: &&&Row| row.measure == Measure::OverallLatency;
            parts.extend(self.0.iter().find(is_overall).map(|row| {
                let verdict = if row.is_inconclusive() {
                    "inconclusive"
                } else {
                    "equivalent"
                };
                format!("{} {} ({verdict})", row.title(), row.change_text())
            }));
        }
        for (is_regression, rows) in
            run_result::group_by(self.changes(), |row| Some(row.is_regression()))
        {
            let [first, others @ ..] = rows.as_slice() else {
                continue;
            };
            let kind = if is_regression {
                "regression"
            } else {
                "improvement"
            };
            let since = since(first).map_or_else(String::new, |run| format!(" since {run}"));
            let more = match others.len() {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let (title, change) = (first.title(), describe_change(first));
            parts.push(format!("{kind}{since}: {title} {change}{more}"));
        }
        if !self.changes().any(Row::is_regression) {
            parts.push(match self.inconclusive_suffix() {
                Some(suffix) => format!("no significant regression{suffix}"),
                None => "no regression".to_owned(),
            });
        }
        parts.join("; ")
    }

    /// States what runs without a regression have ruled out, or else the largest regression that they could have missed.
    pub(super) fn describe_sensitivity(&self) -> Option<String> {
        let undecided = self.0.iter().filter(|row| row.may_hide_regression);
        // The worse end of each confidence interval, as a positive regression.
        let missed = undecided.filter_map(|row| {
            let (low, high) = row.interval?;
            Some((row, if row.measure.sign() < 0.0 { -low } else { high }))
        });
        if let Some((row, size)) = missed.max_by(|a, b| a.1.total_cmp(&b.1)) {
            let size = match 1.0 + size <= MAX_FACTOR {
                true => format!(
                    "up to {}",
                    format_margin((size * 100.0).ceil() / 100.0, row.measure)
                ),
                false => "any size".to_owned(),
            };
            return Some(format!(
                "the runs could have missed a regression of {size} in {}",
                row.title()
            ));
        }
        let rows = self.0.iter();
        describe_ruled_out(
            rows.filter_map(|row| Some((row.pass_margin?, row.measure, row.quantity()))),
        )
    }

    /// The reason in the result line: `overall latency 32× lower, but 1 regression`.
    pub(super) fn result_reason(&self, outcome: Outcome, has_enough_runs: bool) -> String {
        if !has_enough_runs {
            return "too few valid runs".to_owned();
        }
        if outcome == Outcome::Inconclusive {
            return "a regression cannot be ruled out".to_owned();
        }
        let is_headline = |row: &&Row| row.is_regression() || row.relevance() == Relevance::Main;
        let suffix = self.inconclusive_suffix().unwrap_or_default();
        let Some(first) = self.changes().find(is_headline) else {
            return format!("no significant regression{suffix}");
        };
        let headline = format!("{} {}", first.quantity(), describe_change(first));
        let separator = if first.is_regression() { ";" } else { ", but" };
        match self.changes().filter(|row| row.is_regression()).count() {
            0 => headline + &suffix,
            number => format!("{headline}{separator} {}", count(number, "regression")),
        }
    }

    fn changes(&self) -> impl Iterator<Item = &'a Row> {
        let rows = self.0.iter().copied();
        rows.filter(|row| row.is_regression() || row.verdict == Verdict::Improvement)
    }

    fn inconclusive_suffix(&self) -> Option<String> {
        let mut causes = self.0.iter().filter_map(|row| row.verdict.cause());
        if causes.any(|cause| cause == Cause::Outliers) {
            return Some(format!(", but {}", Cause::Outliers));
        }
        let inconclusive = self.0.iter().filter(|row| row.is_inconclusive()).count();
        let total = count(self.0.len(), "metric");
        (inconclusive > 0).then(|| format!("; {inconclusive} of {total} inconclusive"))
    }
}

fn describe_change(row: &Row) -> String {
    match row.verdict {
        Verdict::Missing => "is missing".to_owned(),
        _ => row.change_text(),
    }
}
