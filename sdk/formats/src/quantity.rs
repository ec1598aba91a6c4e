//! Parses Kubernetes resource quantities, such as `100m`, `1.5`, `128Mi`, `1k` and `2e3`.

use serde_json::Value;

/// The number of fractional digits that are parsed exactly. With this many, the largest quantity still fits into a
/// `u128`.
const EXACT_DIGITS: u8 = 16;

/// Parses a quantity into thousandths of its unit. As in Kubernetes, smaller fractions are rounded up, and values that
/// do not fit into an `i64` are capped. Returns `None` if the value is not a valid quantity.
#[must_use]
pub fn milli(quantity: &Value) -> Option<i64> {
    read(quantity).map(|(is_negative, milli)| signed(is_negative, milli))
}

/// Parses a quantity into whole units, rounded up.
#[must_use]
pub fn whole(quantity: &Value) -> Option<i64> {
    read(quantity).map(|(is_negative, milli)| signed(is_negative, milli.div_ceil(1000)))
}

fn signed(is_negative: bool, amount: u128) -> i64 {
    let amount = i64::try_from(amount).unwrap_or(i64::MAX);
    if is_negative { -amount } else { amount }
}

/// Returns whether the quantity is negative, and its magnitude in thousandths.
fn read(quantity: &Value) -> Option<(bool, u128)> {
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
    let (factor, exponent) = of_suffix(suffix)?;
    let width = usize::from(EXACT_DIGITS);
    let (fraction, beyond) = fraction.split_at(fraction.len().min(width));
    let digits = format!("{whole}{fraction:0<width$}");
    let is_more = beyond.contains(|c| c != '0');
    // A number that overflows `u128` is also too large for a quantity, so saturate.
    let amount = digits.parse::<u128>().unwrap_or(u128::MAX);
    let amount = amount.saturating_add(is_more.into()).saturating_mul(factor);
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
fn of_suffix(suffix: &str) -> Option<(u128, i32)> {
    let of_ten = |exponent| Some((1, exponent));
    let of_two = |exponent| Some((1_u128 << exponent, 0));
    match suffix {
        "n" => of_ten(-9),
        "u" => of_ten(-6),
        "m" => of_ten(-3),
        "" => of_ten(0),
        "k" => of_ten(3),
        "M" => of_ten(6),
        "G" => of_ten(9),
        "T" => of_ten(12),
        "P" => of_ten(15),
        "E" => of_ten(18),
        "Ki" => of_two(10),
        "Mi" => of_two(20),
        "Gi" => of_two(30),
        "Ti" => of_two(40),
        "Pi" => of_two(50),
        "Ei" => of_two(60),
        _ => of_ten(suffix.strip_prefix(['e', 'E'])?.parse().ok()?),
    }
}

#[cfg(test)]
mod tests;
