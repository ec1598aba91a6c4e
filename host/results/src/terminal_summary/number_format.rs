//! Formats the values in a summary: `2,400`, `21.3 ms`, `1.67%`.

use kperf_report::{Histogram, Labels};
use kperf_text::Amount;

/// Shown instead of a value that was not measured.
pub(super) const NO_VALUE: &str = "-";

/// Formats a value in one of the units that reports use.
pub fn value(value: f64, unit: &str) -> String {
    amount(&Amount::new(value, unit))
}

pub(crate) fn amount(amount: &Amount) -> String {
    let digits = group_digits(&amount.digits);
    match amount.unit.as_str() {
        unit @ ("" | "%" | "/s") => format!("{digits}{unit}"),
        "requests-per-second" => format!("{digits} req/s"),
        "objects" if digits == "1" => "1 object".to_owned(),
        unit => format!("{digits} {}", unit.replace("-per-second", "/s")),
    }
}

pub(crate) fn count(count: u64) -> String {
    group_digits(&count.to_string())
}

/// Formats a rate per second, without its unit.
pub(crate) fn rate(rate: f64) -> String {
    if rate > 0.0 && rate < 1.0 {
        return value(rate, "");
    }
    let decimals = usize::from(rate < 99.95);
    group_digits(&format!("{rate:.decimals$}"))
}

pub(super) fn seconds(seconds: f64) -> String {
    value(seconds, "seconds")
}

pub(crate) fn nanoseconds(ns: u64) -> String {
    seconds(ns as f64 / 1e9)
}

/// Formats one cell for each quantile.
pub(super) fn quantiles(histogram: &Histogram, quantiles: &[f64]) -> Vec<String> {
    let values = quantiles.iter().map(|q| histogram.quantile_ns(*q));
    values
        .map(|ns| ns.map_or_else(|| NO_VALUE.to_owned(), nanoseconds))
        .collect()
}

/// Formats labels as ` {a=b, c=d}`; empty if there are none.
pub(crate) fn labels(labels: &Labels) -> String {
    let labels: Vec<String> = labels
        .iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(name, text)| format!("{name}={text}"))
        .collect();
    if labels.is_empty() {
        String::new()
    } else {
        format!(" {{{}}}", labels.join(", "))
    }
}

/// Inserts thousands separators into the digits at the start of `number`.
pub(super) fn group_digits(number: &str) -> String {
    let digits = number.chars().take_while(char::is_ascii_digit).count();
    let mut text = String::new();
    for (index, c) in number.chars().enumerate() {
        if (1..digits).contains(&index) && (digits - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(c);
    }
    text
}
