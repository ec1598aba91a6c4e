//! Formats the text and the numbers of a report as inline Markdown of a bounded length.

use kperf_sdk::report::{Histogram, Labels};
use kperf_text::Amount;

const MAX_NAME_BYTES: usize = 200;
const MAX_MESSAGE_BYTES: usize = 1_500;

/// The cell of a value that was not measured.
pub(crate) const NO_VALUE: &str = "-";

/// Formats a name or an expression as code.
pub(crate) fn code(text: &str) -> String {
    kperf_text::markdown_code(&truncate(text, MAX_NAME_BYTES))
}

/// Formats a sentence. Text between backticks remains code. The result must not start a line, where `1.` or `-` would
/// start a list.
pub(crate) fn message(text: &str) -> String {
    kperf_text::markdown_message(&truncate(text, MAX_MESSAGE_BYTES))
}

fn truncate(text: &str, max_bytes: usize) -> String {
    // Every escaped word gets a fence that is longer than the longest run of backticks, so limit these runs.
    kperf_text::one_line(text, max_bytes).replace("```", "'''")
}

/// Formats a name with the labels that are not empty and for which `is_relevant` returns true.
pub(crate) fn labelled(
    name: &str,
    labels: &Labels,
    is_relevant: &dyn Fn(&str, &str) -> bool,
) -> String {
    let labels: Vec<String> = labels
        .iter()
        .filter(|(key, value)| !value.is_empty() && is_relevant(key, value))
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    if labels.is_empty() {
        code(name)
    } else {
        format!("{} {}", code(name), code(&labels.join(", ")))
    }
}

/// Formats a count with thousands separators: `2,400`.
pub(crate) fn count(count: u64) -> String {
    match count {
        ..1000 => count.to_string(),
        _ => format!("{},{:03}", self::count(count / 1000), count % 1000),
    }
}

/// Formats a value in one of the report's units: `21.3 ms`.
pub(crate) fn value(value: f64, unit: &str) -> String {
    if value.is_nan() {
        NO_VALUE.to_owned()
    } else {
        amount(&Amount::new(value, unit))
    }
}

pub(crate) fn amount(Amount { digits, unit }: &Amount) -> String {
    let unit = unit
        .replace("requests-per-second", "req/s")
        .replace("-per-second", "/s");
    // A plugin may report any text as a unit.
    let is_plain =
        unit.len() <= MAX_NAME_BYTES && unit.chars().all(|c| c.is_ascii_alphabetic() || c == '/');
    match unit.as_str() {
        "" | "%" | "/s" => format!("{digits}{unit}"),
        _ if is_plain => format!("{digits} {unit}"),
        _ => format!("{digits} {}", code(&unit)),
    }
}

pub(crate) fn duration(ns: u64) -> String {
    value(ns as f64 / 1e9, "seconds")
}

/// Formats a quantile, such as 0.99.
pub(crate) fn quantile(histogram: &Histogram, q: f64) -> String {
    histogram
        .quantile_ns(q)
        .map_or_else(|| NO_VALUE.to_owned(), duration)
}
