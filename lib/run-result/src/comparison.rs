//! Reads the changes from the report of a comparison, and formats changes and row names for all outputs.

mod row_kind;

use kperf_report::{Report, Threshold};

pub use self::row_kind::{RowKind, apf_queue_row, row_title};
use crate::{experiment::Bound, named, names::metric};

/// Larger factors are not shown exactly.
pub const MAX_FACTOR: f64 = 10_000.0;
/// A confidence interval is uninformative if its ends are further apart than this factor.
pub(crate) const MAX_INTERVAL_SPAN: f64 = 10.0;
/// Stands for an uninformative confidence interval.
pub const TOO_FEW_RUNS: &str = "too few runs";
/// The measure whose changes are absolute differences.
pub(crate) const ERROR_RATIO: &str = "failed";

/// The change of one metric. `change` and its confidence interval from `low` to `high` are relative to `before`.
#[derive(Clone, Debug)]
pub struct Change<'a> {
    pub name: String,
    /// True for a row of a whole load or distribution, and for a throughput.
    is_main: bool,
    /// The label `measure`: the compared quantity, such as `mean`, `rate` or `failed`.
    pub measure: &'a str,
    /// The label `verdict`.
    pub verdict: &'a str,
    pub unit: &'a str,
    pub before: Option<f64>,
    pub after: Option<f64>,
    pub change: Option<f64>,
    pub low: Option<f64>,
    pub high: Option<f64>,
    /// True if the metric does not affect the result.
    pub is_informational: bool,
    /// True if the values are only bounds of the true values.
    is_bound: bool,
}

impl<'a> Change<'a> {
    /// Returns the regressions, then the metrics that the test measures, and then the others.
    pub fn from_report(report: &'a Report) -> impl Iterator<Item = Self> {
        // The metrics of a compared value are adjacent, and have the same labels.
        let groups = report.metrics.chunk_by(|a, b| a.labels == b.labels);
        let changes = groups.filter_map(|metrics| {
            let find = |name: &str| metrics.iter().find(|metric| metric.name == name);
            let value = |name| find(name).map(|metric| metric.value);
            let first = find(metric::BEFORE).or(find(metric::AFTER))?;
            let bound = Bound::from_metric(first);
            let suffix = bound.map_or("", Bound::title_suffix);
            let (number, measure) = (first.label("number")?, first.label("measure")?);
            Some(Self {
                name: row_title(number, measure) + suffix,
                is_main: !row_kind::has_subject(number) || matches!(measure, "rate" | "throughput"),
                measure,
                verdict: first.label("verdict").unwrap_or_default(),
                unit: &first.unit,
                before: value(metric::BEFORE),
                after: value(metric::AFTER),
                change: value(metric::CHANGE),
                low: value(metric::CHANGE_LOW),
                high: value(metric::CHANGE_HIGH),
                is_informational: first.label("informational").is_some(),
                is_bound: bound.is_some(),
            })
        });
        let mut changes = Vec::from_iter(changes);
        changes.sort_by_key(|change| {
            let is_regression = matches!(change.verdict, "worse" | "gone");
            (!is_regression, change.is_informational, !change.is_main)
        });
        changes.into_iter()
    }

    pub fn interval_text(&self) -> Option<String> {
        format_cell_interval(self.low.zip(self.high)?, self.measure, self.is_bound)
    }
}

/// Returns true for the report of a comparison or a history.
pub fn is_comparison(report: &Report) -> bool {
    named(report, metric::BEFORE).any(|metric| metric.label("verdict").is_some())
}

/// Returns the expression of a threshold or, in a comparison, the display name of its row.
pub fn threshold_title(threshold: &Threshold, report: &Report) -> String {
    let mut rows = named(report, metric::BEFORE)
        .filter_map(|metric| metric.label("number").zip(metric.label("measure")));
    rows.find(|(number, measure)| threshold.expression == format!("{number} {measure}"))
        .map_or_else(
            || threshold.expression.clone(),
            |(number, measure)| row_title(number, measure),
        )
}

/// Formats a relative change: `+12%`, `-3.1%` and, from a factor of two, `2.5× higher` or `32× lower`. NaN is `-`.
pub fn format_change(change: f64) -> String {
    match as_factor(change) {
        Some((factor, direction)) => format!("{factor} {direction}"),
        None => format_hundredths(change, "%"),
    }
}

/// Formats the change of a row. The error ratio changes by percentage points.
pub fn format_row_change(change: f64, measure: &str) -> String {
    match measure {
        ERROR_RATIO => format_hundredths(change, " pp"),
        _ => format_change(change),
    }
}

/// Returns true if the confidence interval of a change shows neither its direction nor its order of magnitude.
pub fn is_uninformative((low, high): (f64, f64), measure: &str) -> bool {
    let is_wide = match measure {
        ERROR_RATIO => high - low >= 1.0,
        _ => 1.0 + high > MAX_INTERVAL_SPAN * (1.0 + low),
    };
    is_wide && low < 0.0 && high > 0.0 && !is_open_ended((low, high))
}

/// A value that is only a lower bound leaves the upper end open, however many runs there are. JSON has the largest
/// number in place of infinity.
fn is_open_ended((low, high): (f64, f64)) -> bool {
    low > -1.0 && high >= f64::MAX
}

/// Formats the confidence interval of a row's change: `-1.6% to +0.8%`, `30× to 34× lower`, or `too few runs`.
pub fn format_interval((low, high): (f64, f64), measure: &str) -> String {
    if is_uninformative((low, high), measure) {
        return TOO_FEW_RUNS.to_owned();
    }
    if is_open_ended((low, high)) {
        return format!("{} or more", format_row_change(low, measure));
    }
    // Two factors in one direction share the word `higher` or `lower`, and the smaller factor comes first.
    let (from, to) = match (as_factor(low), as_factor(high)) {
        _ if measure == ERROR_RATIO => (format_hundredths(low, ""), high),
        (Some((factor, _)), _) if low > 0.0 => (factor, high),
        (Some(_), Some((factor, _))) if high < 0.0 => (factor, low),
        _ => (format_hundredths(low, "%"), high),
    };
    format!("{from} to {}", format_row_change(to, measure))
}

/// Like [`format_interval`], but omits an uninformative interval of values with bounds, which more runs do not narrow.
pub fn format_cell_interval(
    interval: (f64, f64),
    measure: &str,
    has_bounds: bool,
) -> Option<String> {
    let is_omitted = has_bounds && is_uninformative(interval, measure);
    (!is_omitted).then(|| format_interval(interval, measure))
}

/// Returns the factor and the direction of a change by a factor of at least two.
fn as_factor(change: f64) -> Option<(String, &'static str)> {
    let (factor, direction) = match 1.0 + change {
        ratio if ratio >= 2.0 => (ratio, "higher"),
        ratio if ratio > 0.0 && ratio <= 0.5 => (ratio.recip(), "lower"),
        _ => return None,
    };
    let text = match factor > MAX_FACTOR {
        true => format!(">{MAX_FACTOR}×"),
        false => format!("{factor:.*}×", decimals(factor)),
    };
    Some((text, direction))
}

fn format_hundredths(fraction: f64, unit: &str) -> String {
    match fraction * 100.0 {
        value if value.is_nan() => "-".to_owned(),
        value => format!("{value:+.*}{unit}", decimals(value)),
    }
}

/// One decimal place for values that round to less than 10.
fn decimals(value: f64) -> usize {
    usize::from(value.abs() < 9.95)
}

#[cfg(test)]
mod tests;
