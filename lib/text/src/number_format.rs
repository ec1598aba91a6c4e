//! Formats numbers for display. All output uses these functions, so that values are formatted consistently.

use std::fmt;

const SIGNIFICANT_DIGITS: i32 = 3;
/// The maximum number of extra digits used to distinguish a value from its threshold.
const MAX_EXTRA_DIGITS: usize = 6;

/// The units of a quantity, largest first, each with its size in the base unit.
type Scale = &'static [(f64, &'static str)];

const DURATIONS: Scale = &[(1.0, "s"), (1e-3, "ms"), (1e-6, "us"), (1e-9, "ns")];
const BYTES: Scale = &[
    (1_073_741_824.0, "GiB"),
    (1_048_576.0, "MiB"),
    (1024.0, "KiB"),
    (1.0, "B"),
];
const BYTES_PER_SECOND: Scale = &[
    (1_073_741_824.0, "GiB/s"),
    (1_048_576.0, "MiB/s"),
    (1024.0, "KiB/s"),
    (1.0, "B/s"),
];
const BITS_PER_SECOND: Scale = &[
    (1e9, "Gbit/s"),
    (1e6, "Mbit/s"),
    (1e3, "kbit/s"),
    (1.0, "bit/s"),
];

/// A rounded number and its unit, such as `2.65s`. They are separate fields because HTML reports style them
/// differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Amount {
    /// For example `2.65`.
    pub digits: String,
    /// For example `ms` or `Gbit/s`; empty for a number without a unit.
    pub unit: String,
}

impl Amount {
    /// Formats `value` in one of the units that reports use, such as `seconds`, `bytes`, `ratio` or `bits-per-second`.
    pub fn new(value: f64, unit: &str) -> Self {
        Self::rounded(value, None, unit, 0)
    }

    /// Formats `value` with enough digits to distinguish it from `other`, because a threshold may fail by a tiny
    /// margin.
    pub fn distinct_from(value: f64, other: f64, unit: &str) -> Self {
        let with_digits = |value, extra_digits| Self::rounded(value, None, unit, extra_digits);
        let extra_digits = (0..=MAX_EXTRA_DIGITS).find(|extra_digits| {
            with_digits(value, *extra_digits) != with_digits(other, *extra_digits)
        });
        with_digits(value, extra_digits.unwrap_or(0))
    }

    /// Formats a value with the half-width of its confidence interval, such as `10.5 ±0.4 Gbit/s`. The larger of the
    /// two determines the unit, and at least one significant digit of the half-width is shown.
    pub fn with_interval(value: f64, half_width: Option<f64>, unit: &str) -> Self {
        Self::rounded(value, half_width, unit, 0)
    }

    fn rounded(value: f64, half_width: Option<f64>, unit: &str, extra_digits: usize) -> Self {
        let larger = half_width.map_or(value, |half_width| value.abs().max(half_width));
        let (divisor, symbol, value_decimals) = match unit {
            _ if !value.is_finite() => (1.0, "", 0),
            "seconds" => select_unit(larger, DURATIONS),
            "bytes" => select_unit(larger, BYTES),
            "bytes-per-second" => select_unit(larger, BYTES_PER_SECOND),
            "bits-per-second" => select_unit(larger, BITS_PER_SECOND),
            "ratio" => (
                0.01,
                "%",
                decimal_places(larger * 100.0, SIGNIFICANT_DIGITS),
            ),
            "percent" => (1.0, "%", decimal_places(larger, SIGNIFICANT_DIGITS)),
            "per-second" => (1.0, "/s", decimal_places(larger, SIGNIFICANT_DIGITS)),
            "" | "count" => (1.0, "", decimal_places(larger, SIGNIFICANT_DIGITS)),
            unit => (1.0, unit, decimal_places(larger, SIGNIFICANT_DIGITS)),
        };
        let interval_decimals =
            half_width.map_or(0, |half_width| decimal_places(half_width / divisor, 1));
        // Identical samples give a tiny interval through rounding errors, which must not add digits.
        let interval_decimals = if interval_decimals > MAX_EXTRA_DIGITS {
            0
        } else {
            interval_decimals
        };
        let decimals = value_decimals.max(interval_decimals) + extra_digits;
        let mut digits = format_fixed(value / divisor, decimals);
        let has_scale = matches!(
            unit,
            "seconds" | "bytes" | "bytes-per-second" | "bits-per-second"
        );
        if let Some(half_width) = half_width {
            digits.push_str(&format!(
                " ±{}",
                format_fixed(half_width / divisor, decimals)
            ));
        } else if !has_scale && digits.contains('.') {
            // Keep trailing zeros in scaled units such as durations, so that columns align. Remove them from other
            // numbers.
            digits.truncate(digits.trim_end_matches('0').trim_end_matches('.').len());
        }
        Self {
            digits,
            unit: symbol.to_owned(),
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { digits, unit } = self;
        let is_this_unit = |(_, symbol): &(f64, &str)| symbol == unit;
        match &**unit {
            "" | "%" | "/s" => write!(f, "{digits}{unit}"),
            _ if DURATIONS.iter().chain(BYTES).any(is_this_unit) => write!(f, "{digits}{unit}"),
            _ => write!(f, "{digits} {unit}"),
        }
    }
}

/// Formats a duration in nanoseconds, such as `2.65s`.
pub fn time(ns: u64) -> String {
    seconds(ns as f64 / 1e9)
}

/// Formats a duration in seconds, such as `2.65s`.
pub fn seconds(seconds: f64) -> String {
    Amount::new(seconds, "seconds").to_string()
}

/// Formats bytes with a binary unit, such as `1.50KiB`.
pub fn bytes(bytes: u64) -> String {
    Amount::new(bytes as f64, "bytes").to_string()
}

/// Selects the unit for `value`. Returns the unit's size, its symbol, and the number of decimal places.
fn select_unit(value: f64, scale: Scale) -> (f64, &'static str, usize) {
    let (smallest, symbol) = scale.last().copied().unwrap_or((1.0, ""));
    // If a value is rounded up to the next unit, use that unit: 999.9 ms becomes 1 s.
    let unit = scale
        .iter()
        .find(|(divisor, _)| decimal_exponent(value / divisor, SIGNIFICANT_DIGITS) >= 0);
    match unit {
        // Zero is shown as `0s` for times, but as `0B` for bytes.
        Some(_) if value == 0.0 && smallest >= 1.0 => (smallest, symbol, 0),
        Some((divisor, symbol)) if *divisor > smallest => (
            *divisor,
            symbol,
            decimal_places(value / divisor, SIGNIFICANT_DIGITS),
        ),
        // The smallest unit has no decimal places.
        _ => (smallest, symbol, 0),
    }
}

/// Returns the number of decimal places that shows `digits` significant digits of `value`.
fn decimal_places(value: f64, digits: i32) -> usize {
    usize::try_from(digits - 1 - decimal_exponent(value, digits)).unwrap_or(0)
}

/// Returns the decimal exponent of `value` after rounding to `digits` significant digits: 9.999 becomes 10, so its
/// exponent is 1.
fn decimal_exponent(value: f64, digits: i32) -> i32 {
    let decimals = usize::try_from(digits - 1).unwrap_or(0);
    let text = format!("{:.decimals$e}", bias_for_rounding(value));
    let exponent = text
        .split_once('e')
        .and_then(|(_, exponent)| exponent.parse().ok());
    // Very small numbers get no more decimal places than 1e-9.
    exponent.filter(|_| value != 0.0).unwrap_or(0).max(-9)
}

fn format_fixed(value: f64, decimals: usize) -> String {
    match value {
        _ if value == f64::INFINITY => "+Inf".to_owned(),
        _ if value == f64::NEG_INFINITY => "-Inf".to_owned(),
        // Also matches -0, which is the sum of an empty sequence.
        0.0 => "0".to_owned(),
        _ => format!("{:.decimals$}", bias_for_rounding(value)),
    }
}

/// Compensates for binary representation before rounding: 2.645 should round to 2.65, although its binary value is
/// slightly smaller.
fn bias_for_rounding(value: f64) -> f64 {
    value * (1.0 + 1e-12)
}

#[cfg(test)]
mod tests;
