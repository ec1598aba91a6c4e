//! Parses and formats durations in Go's syntax. Values are in nanoseconds.

/// The length of a unit in nanoseconds, or `None` if the unit is unknown.
pub fn unit_ns(unit: &str) -> Option<u64> {
    match unit {
        "ns" => Some(1),
        "us" | "µs" => Some(1_000),
        "ms" => Some(1_000_000),
        "s" => Some(1_000_000_000),
        "m" => Some(60_000_000_000),
        "h" => Some(3_600_000_000_000),
        _ => None,
    }
}

/// Splits an unsigned duration into numbers and their units, either of which may be empty.
fn terms(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut rest = text;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c)).unwrap_or(rest.len()));
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        rest = tail;
        Some((number, unit))
    })
}

/// Parses a duration into nanoseconds, as Go's `time.ParseDuration` does. Fails with Go's error message if the text is
/// invalid or the duration exceeds 292 years.
pub fn parse(text: &str) -> Result<i64, String> {
    let invalid = || format!("invalid duration {text:?}");
    let (negative, rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Ok(0);
    }
    if rest.is_empty() {
        return Err(invalid());
    }
    let mut total_ns = 0_u64;
    for (number, unit) in terms(rest) {
        let mut parts = number.split('.');
        let whole = parts.next().unwrap_or_default();
        let fraction = parts.next().unwrap_or_default();
        if whole.is_empty() && fraction.is_empty() {
            return Err(invalid());
        }
        // Go reads a second decimal point as the start of the next term.
        if unit.is_empty() || parts.next().is_some() {
            return Err(format!("missing unit in duration {text:?}"));
        }
        // Go accepts the Greek letter mu (U+03BC) as well as the micro sign (U+00B5).
        let unit_ns = unit_ns(if unit == "\u{3bc}s" { "us" } else { unit })
            .ok_or_else(|| format!("unknown unit {unit:?} in duration {text:?}"))?;
        let whole: u64 = if whole.is_empty() {
            0
        } else {
            whole.parse().map_err(|_| invalid())?
        };
        total_ns = whole
            .checked_mul(unit_ns)
            .and_then(|ns| ns.checked_add(fraction_ns(fraction, unit_ns)))
            .and_then(|ns| ns.checked_add(total_ns))
            .ok_or_else(invalid)?;
    }
    if negative {
        0_i64.checked_sub_unsigned(total_ns).ok_or_else(invalid)
    } else {
        i64::try_from(total_ns).map_err(|_| invalid())
    }
}

/// Returns `0.<fraction>` units in nanoseconds, rounded down.
fn fraction_ns(fraction: &str, unit_ns: u64) -> u64 {
    let (mut value, mut scale) = (0_u128, 1_u128);
    // The largest unit is an hour (3.6e12 ns), so digits beyond the 18th cannot affect the result.
    for digit in fraction.chars().take(18).filter_map(|c| c.to_digit(10)) {
        value = value * 10 + u128::from(digit);
        scale *= 10;
    }
    u64::try_from(value * u128::from(unit_ns) / scale).unwrap_or(0)
}

/// Formats nanoseconds as Go's `time.Duration.String` does: `1m40.072897445s`, `367.139837ms`, `0s`.
pub fn format(ns: u64) -> String {
    match ns {
        0 => "0s".to_owned(),
        1..1_000 => format!("{ns}ns"),
        1_000..1_000_000 => format!("{}µs", format_decimal(ns, 3)),
        1_000_000..1_000_000_000 => format!("{}ms", format_decimal(ns, 6)),
        _ => {
            let minutes = ns / 60_000_000_000;
            let seconds = format_decimal(ns % 60_000_000_000, 9);
            match (minutes / 60, minutes % 60) {
                (0, 0) => format!("{seconds}s"),
                (0, minutes) => format!("{minutes}m{seconds}s"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
            }
        }
    }
}

/// Formats `value` / 10^`places` without trailing zeros.
fn format_decimal(value: u64, places: u32) -> String {
    let unit = 10_u64.pow(places);
    let (whole, fraction) = (value / unit, value % unit);
    if fraction == 0 {
        return whole.to_string();
    }
    let digits = format!("{fraction:0width$}", width = places as usize);
    format!("{whole}.{}", digits.trim_end_matches('0'))
}

#[cfg(test)]
mod tests;
