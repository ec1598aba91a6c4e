//! Formats values for the HTML report, with the project's standard rounding and typographic spaces.

use kperf_text::Amount;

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
    ns.map_or_else(|| "–".to_owned(), |ns| format_seconds(ns as f64 / 1e9))
}

pub(crate) fn format_number(value: f64) -> String {
    format_value(value, "")
}

pub(crate) fn format_percent(ratio: f64) -> String {
    format_value(ratio, "ratio")
}

pub(crate) fn capitalise(text: &str) -> String {
    let mut text = text.to_owned();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}

/// Separates thousands with thin spaces, and joins the unit to the number with a non-breaking space.
fn typeset(amount: &Amount) -> String {
    let (sign, digits) = match amount.digits.strip_prefix('-') {
        Some(digits) => ("−", digits),
        None => ("", &*amount.digits),
    };
    let integer_digits = digits.bytes().take_while(u8::is_ascii_digit).count();
    let mut text = sign.to_owned();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && index < integer_digits && (integer_digits - index).is_multiple_of(3) {
            text.push('\u{202f}');
        }
        text.push(if digit == ' ' { '\u{a0}' } else { digit });
    }
    let unit = match &*amount.unit {
        "" => return text,
        "us" => "µs",
        "requests-per-second" | "objects-per-second" | "/s" => "per second",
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
        assert_eq!(format_number(1_234_567.8), "1\u{202f}234\u{202f}568");
        assert_eq!(format_number(-1234.0), "−1\u{202f}234");
        assert_eq!(format_percent(0.001), "0.1\u{a0}%");
        assert_eq!(format_value(2.0, "cores"), "2\u{a0}cores");
        let interval = format_with_interval(10.5e9, Some(0.35e9), "bits-per-second");
        assert_eq!(interval, "10.5\u{a0}±0.4\u{a0}Gbit/s");
    }
}
