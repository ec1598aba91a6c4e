//! Formats values as Go does: `%v`, and the float verbs.

use std::fmt::Write as _;

use serde_json::Value;

/// Printing stopped because the output exceeded its size limit.
pub(crate) struct TooLong;

/// Appends a value formatted like `%v`. Stops early once `out` exceeds `max_bytes`.
pub(crate) fn print(out: &mut String, value: &Value, max_bytes: usize) -> Result<(), TooLong> {
    match value {
        Value::Null => out.push_str("<nil>"),
        Value::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Value::String(text) => out.push_str(text),
        Value::Number(number) => match number.as_f64().filter(|_| number.is_f64()) {
            Some(float) => out.push_str(&shortest(float)),
            None => out.push_str(&number.to_string()),
        },
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(' ');
                }
                print(out, item, max_bytes)?;
            }
            out.push(']');
        }
        Value::Object(entries) => {
            out.push_str("map[");
            for (index, (key, item)) in sorted(entries).into_iter().enumerate() {
                if index > 0 {
                    out.push(' ');
                }
                out.push_str(key);
                out.push(':');
                print(out, item, max_bytes)?;
            }
            out.push(']');
        }
    }
    if out.len() > max_bytes {
        return Err(TooLong);
    }
    Ok(())
}

/// Returns the entries of a map, sorted by key.
pub(crate) fn sorted(entries: &serde_json::Map<String, Value>) -> Vec<(&String, &Value)> {
    let mut entries: Vec<_> = entries.iter().collect();
    entries.sort_by_key(|(key, _)| *key);
    entries
}

/// Formats a float like `%v`: the shortest representation that round-trips, with an exponent from one million upwards.
pub(crate) fn shortest(value: f64) -> String {
    let (negative, digits, exponent) = decompose(value);
    format_general(negative, &digits, exponent, 6)
}

/// Returns the sign, the shortest digits and the decimal exponent of a value: 12.5 gives `125` and 1.
fn decompose(value: f64) -> (bool, String, i32) {
    let text = format!("{:e}", value.abs());
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let digits = mantissa.replace('.', "");
    (
        value.is_sign_negative(),
        digits,
        exponent.parse().unwrap_or(0),
    )
}

/// Formats digits like `%g`: uses an exponent if it is below -4 or at least `limit`.
fn format_general(negative: bool, digits: &str, exponent: i32, limit: i32) -> String {
    let sign = if negative { "-" } else { "" };
    if exponent < -4 || exponent >= limit {
        let (first, rest) = digits.split_at(digits.len().min(1));
        let point = if rest.is_empty() { "" } else { "." };
        return format!("{sign}{first}{point}{rest}{}", exponent_text(exponent, 'e'));
    }
    let mut text = sign.to_owned();
    if exponent < 0 {
        text.push_str("0.");
        for _ in exponent..-1 {
            text.push('0');
        }
        text.push_str(digits);
        return text;
    }
    let integer_digits = usize::try_from(exponent).unwrap_or(0) + 1;
    if digits.len() <= integer_digits {
        text.push_str(digits);
        text.extend(std::iter::repeat_n('0', integer_digits - digits.len()));
    } else {
        text.push_str(&digits[..integer_digits]);
        text.push('.');
        text.push_str(&digits[integer_digits..]);
    }
    text
}

/// Formats a float like `%g` with `precision` significant digits, of which trailing zeros are dropped.
fn general_with_precision(value: f64, precision: usize) -> String {
    let text = format!("{:.*e}", precision - 1, value.abs());
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let digits = mantissa.replace('.', "");
    let significant = match digits.trim_end_matches('0') {
        "" => "0",
        significant => significant,
    };
    let precision = i32::try_from(precision).unwrap_or(i32::MAX);
    let digit_count = i32::try_from(significant.len()).unwrap_or(i32::MAX);
    // As in Go's `strconv`, the dropped zeros count towards the limit only if some of them precede the decimal point.
    let covers_integer_part = digit_count > exponent;
    let limit = if covers_integer_part {
        precision.min(digit_count)
    } else {
        precision
    };
    format_general(value.is_sign_negative(), significant, exponent, limit)
}

fn exponent_text(exponent: i32, letter: char) -> String {
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{letter}{sign}{:02}", exponent.unsigned_abs())
}

/// Formats a float like `%e`, `%f`, `%g` and their upper-case forms, without a sign for positive values.
pub(crate) fn float(value: f64, verb: char, precision: Option<usize>) -> String {
    let lower = verb.to_ascii_lowercase();
    let text = match (lower, precision) {
        ('f', precision) => format!("{value:.*}", precision.unwrap_or(6)),
        ('e', precision) => {
            let text = format!("{value:.*e}", precision.unwrap_or(6));
            let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
            let mut formatted = mantissa.to_owned();
            let _ = write!(
                formatted,
                "{}",
                exponent_text(exponent.parse().unwrap_or(0), 'e')
            );
            formatted
        }
        (_, None) => {
            let (negative, digits, exponent) = decompose(value);
            format_general(negative, &digits, exponent, 6)
        }
        (_, Some(precision)) => general_with_precision(value, precision.max(1)),
    };
    if verb.is_ascii_uppercase() {
        return text.to_ascii_uppercase();
    }
    text
}
