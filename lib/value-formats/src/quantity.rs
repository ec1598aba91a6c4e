//! Parses Kubernetes resource quantities, such as `100m`, `1.5`, `128Mi`, `1k` and `2e3`.

use serde_json::Value;

/// The number of fractional digits that are parsed exactly. With this many, the largest quantity still fits into a
/// `u128`.
const EXACT_DIGITS: u8 = 16;

/// Parses a quantity into thousandths of its unit. As in Kubernetes, smaller fractions are rounded up, and values that
/// do not fit into an `i64` are capped. Returns `None` if the value is not a valid quantity.
#[must_use]
pub fn parse_milli(quantity: &Value) -> Option<i64> {
    parse_value(quantity).map(|(is_negative, milli)| signed(is_negative, milli))
}

/// Parses a quantity into whole units, rounded up.
#[must_use]
pub fn parse_units(quantity: &Value) -> Option<i64> {
    parse_value(quantity).map(|(is_negative, milli)| signed(is_negative, milli.div_ceil(1000)))
}

fn signed(is_negative: bool, amount: u128) -> i64 {
    let amount = i64::try_from(amount).unwrap_or(i64::MAX);
    if is_negative { -amount } else { amount }
}

/// Returns whether the quantity is negative, and its magnitude in thousandths.
fn parse_value(quantity: &Value) -> Option<(bool, u128)> {
    match quantity {
        Value::String(text) => parse(text),
        Value::Number(number) => parse(&number.to_string()),
        _ => None,
    }
}

fn parse(text: &str) -> Option<(bool, u128)> {
    let (is_negative, text) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, suffix) = text.split_at(end.unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
        return None;
    }
    let (factor, exponent) = parse_suffix(suffix)?;
    let width = usize::from(EXACT_DIGITS);
    let (fraction, excess_digits) = fraction.split_at(fraction.len().min(width));
    let digits = format!("{whole}{fraction:0<width$}");
    let rounds_up = excess_digits.contains(|c| c != '0');
    // A number that overflows `u128` is also too large for a quantity, so saturate.
    let amount = digits.parse::<u128>().unwrap_or(u128::MAX);
    let amount = amount
        .saturating_add(rounds_up.into())
        .saturating_mul(factor);
    // `amount` is scaled by 10^EXACT_DIGITS, and the result by 10^3.
    let exponent = exponent.saturating_add(3 - i32::from(EXACT_DIGITS));
    let power = 10_u128.checked_pow(exponent.unsigned_abs());
    let milli = match (amount, power) {
        (0, _) => 0,
        (_, Some(power)) if exponent < 0 => amount.div_ceil(power),
        (_, None) if exponent < 0 => 1,
        (_, power) => amount.saturating_mul(power.unwrap_or(u128::MAX)),
    };
    Some((is_negative, milli))
}

/// Returns the multiplier of a suffix as a binary factor and a decimal exponent.
fn parse_suffix(suffix: &str) -> Option<(u128, i32)> {
    let decimal = |exponent| Some((1, exponent));
    let binary = |exponent| Some((1_u128 << exponent, 0));
    match suffix {
        "n" => decimal(-9),
        "u" => decimal(-6),
        "m" => decimal(-3),
        "" => decimal(0),
        "k" => decimal(3),
        "M" => decimal(6),
        "G" => decimal(9),
        "T" => decimal(12),
        "P" => decimal(15),
        "E" => decimal(18),
        "Ki" => binary(10),
        "Mi" => binary(20),
        "Gi" => binary(30),
        "Ti" => binary(40),
        "Pi" => binary(50),
        "Ei" => binary(60),
        _ => decimal(suffix.strip_prefix(['e', 'E'])?.parse().ok()?),
    }
}

#[cfg(test)]
mod tests;
