//! Parses numbers in the formats that the tools print.

use kperf_formats::go_duration;

/// Parses a plain decimal number: digits, at most one point and an optional exponent. Signs, commas and `nan` are
/// rejected: tools print `-1` or `-nan` for values that they did not measure.
pub fn decimal(text: &str) -> Option<f64> {
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (text, None),
    };
    let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let exponent_ok = exponent
        .is_none_or(|exponent| is_digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent)));
    if !is_digits(integer) || !is_digits(fraction) || !exponent_ok {
        return None;
    }
    text.parse().ok().filter(|value: &f64| value.is_finite())
}

/// Parses an integer with optional thousands separators (`17,032`).
pub fn grouped_count(text: &str) -> Option<u64> {
    let mut groups = text.split(',');
    let first = groups.next()?;
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let has_commas = text.contains(',');
    if first.is_empty() || !is_digits(first) || (has_commas && first.len() > 3) {
        return None;
    }
    if !groups.all(|group| group.len() == 3 && is_digits(group)) {
        return None;
    }
    text.replace(',', "").parse().ok()
}

/// Parses a Go duration (`1m40.5s`, `300ms`, `2h0m0s`) into seconds.
pub fn go_duration_seconds(text: &str) -> Option<f64> {
    let ns = go_duration::parse(text).ok()?;
    Some(ns as f64 / 1e9)
}

#[cfg(test)]
mod tests;
