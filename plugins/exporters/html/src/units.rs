//! Formats values for the HTML report, with the project's standard rounding and typography.

use kperf_sdk::report::Histogram;
use kperf_text::Amount;

/// Stands for a value that was not measured.
pub(crate) const MISSING: &str = "–";

/// Rounds to three significant digits, but keeps all integer digits.
pub(crate) fn format_value(value: f64, unit: &str) -> String {
    typeset(&Amount::new(value, unit))
}

/// Formats a value with enough digits to distinguish it from its threshold.
pub(crate) fn format_against_threshold(value: f64, threshold: f64, unit: &str) -> String {
    typeset(&Amount::distinct_from(value, threshold, unit))
}

/// Formats a value with the half-width of its confidence interval.
pub(crate) fn format_with_interval(value: f64, half_width: Option<f64>, unit: &str) -> String {
    typeset(&Amount::with_interval(value, half_width, unit))
}

pub(crate) fn format_seconds(seconds: f64) -> String {
    format_value(seconds, "seconds")
}

/// Formats a duration in nanoseconds, or a dash for `None`.
pub(crate) fn format_nanos(ns: Option<u64>) -> String {
    ns.map_or_else(|| MISSING.to_owned(), |ns| format_seconds(ns as f64 / 1e9))
}

pub(crate) fn format_number(value: f64) -> String {
    format_value(value, "")
}

pub(crate) fn format_count(count: u64) -> String {
    format_number(count as f64)
}

/// Formats the value of an axis tick, without trailing zeros.
pub(crate) fn format_tick(value: f64, unit: &str) -> String {
    let mut amount = Amount::new(value, unit);
    if amount.digits.contains('.') {
        let digits = amount.digits.trim_end_matches('0').trim_end_matches('.');
        amount.digits.truncate(digits.len());
    }
    typeset(&amount)
}

/// Formats the duration of a run: `12.5 s`, or `5 min 30 s` from one minute.
pub(crate) fn format_duration(seconds: f64) -> String {
    if seconds < 60.0 {
        format_tick(seconds, "seconds")
    } else {
        format_elapsed(seconds)
    }
}

/// Formats whole seconds with at most two units, such as `1 h 30 min`.
pub(crate) fn format_elapsed(seconds: f64) -> String {
    let seconds = seconds.round() as u64;
    match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
        (0, 0, seconds) => format!("{seconds}\u{a0}s"),
        (0, minutes, 0) => format!("{minutes}\u{a0}min"),
        (0, minutes, seconds) => format!("{minutes}\u{a0}min {seconds}\u{a0}s"),
        (hours, 0, _) => format!("{hours}\u{a0}h"),
        (hours, minutes, _) => format!("{hours}\u{a0}h {minutes}\u{a0}min"),
    }
}

/// Formats the time of day in UTC, such as `14:05:09`.
pub(crate) fn format_clock(unix_us: u64) -> String {
    let seconds = unix_us / 1_000_000;
    let (hours, minutes) = (seconds / 3600 % 24, seconds / 60 % 60);
    format!("{hours:02}:{minutes:02}:{:02}", seconds % 60)
}

pub(crate) fn quantile_seconds(times: &Histogram, q: f64) -> Option<f64> {
    Some(times.quantile_ns(q)? as f64 / 1e9)
}

pub(crate) fn format_percent(ratio: f64) -> String {
    format_value(ratio, "ratio")
}

/// Returns `create to ready` for `create_to_ready`.
pub(crate) fn plain_name(name: &str) -> String {
    name.replace('_', " ")
}

/// Separates thousands with commas, and joins the unit to the number with a non-breaking space.
fn typeset(amount: &Amount) -> String {
    let (sign, digits) = match amount.digits.strip_prefix('-') {
        Some(digits) => ("−", digits),
        None => ("", &*amount.digits),
    };
    let integer_digits = digits.bytes().take_while(u8::is_ascii_digit).count();
    let mut text = sign.to_owned();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && index < integer_digits && (integer_digits - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(if digit == ' ' { '\u{a0}' } else { digit });
    }
    let unit = match &*amount.unit {
        "" => return text,
        "times" => return format!("{text}×"),
        "us" => "µs",
        unit @ ("%" | "/s") => return format!("{text}{unit}"),
        "requests-per-second" => "req/s",
        "iterations-per-second" => "iterations/s",
        "objects-per-second" => "objects/s",
        unit => unit,
    };
    format!("{text}\u{a0}{unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_values_with_units_and_thousands_separators() {
        assert_eq!(format_seconds(0.012_345), "12.3\u{a0}ms");
        assert_eq!(format_seconds(12e-6), "12.0\u{a0}µs");
        assert_eq!(format_nanos(None), "–");
        assert_eq!(format_number(1_234_567.8), "1,234,568");
        assert_eq!(format_number(-1234.0), "−1,234");
        assert_eq!(format_percent(0.001), "0.1%");
        assert_eq!(format_value(2.0, "cores"), "2\u{a0}cores");
        assert_eq!(format_value(0.1916, "times"), "0.192×");
        assert_eq!(format_value(81.61, "per-second"), "81.6/s");
        let interval = format_with_interval(10.5e9, Some(0.35e9), "bits-per-second");
        assert_eq!(interval, "10.5\u{a0}±0.4\u{a0}Gbit/s");
    }

    #[test]
    fn formats_axis_labels() {
        assert_eq!(format_tick(0.01, "seconds"), "10\u{a0}ms");
        assert_eq!(format_tick(100.0, ""), "100");
        assert_eq!(format_elapsed(5400.0), "1\u{a0}h 30\u{a0}min");
        assert_eq!(format_clock(1_767_323_045_900_000), "03:04:05");
    }
}
