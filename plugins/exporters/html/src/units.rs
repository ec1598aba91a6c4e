//! Formats values for the HTML report, with the project's standard rounding and typographic spaces.

use kperf_text::Amount;

pub(crate) fn in_unit(value: f64, unit: &str) -> String {
    set(&Amount::new(value, unit))
}

/// Formats a value with enough digits to distinguish it from its threshold.
pub(crate) fn beside(value: f64, limit: f64, unit: &str) -> String {
    set(&Amount::beside(value, limit, unit))
}

/// Formats a value with the half-width of its confidence interval.
pub(crate) fn with_interval(value: f64, half: Option<f64>, unit: &str) -> String {
    set(&Amount::with_interval(value, half, unit))
}

pub(crate) fn time(seconds: f64) -> String {
    in_unit(seconds, "seconds")
}

/// Formats a duration in nanoseconds, or a dash for `None`.
pub(crate) fn time_ns(ns: Option<u64>) -> String {
    ns.map_or_else(|| "–".to_owned(), |ns| time(ns as f64 / 1e9))
}

pub(crate) fn number(value: f64) -> String {
    in_unit(value, "")
}

pub(crate) fn percent(share: f64) -> String {
    in_unit(share, "ratio")
}

pub(crate) fn capital(text: &str) -> String {
    let mut text = text.to_owned();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}

/// Separates thousands with thin spaces, and joins the unit to the number with a non-breaking space.
fn set(amount: &Amount) -> String {
    let (sign, digits) = match amount.digits.strip_prefix('-') {
        Some(digits) => ("−", digits),
        None => ("", &*amount.digits),
    };
    let whole = digits.bytes().take_while(u8::is_ascii_digit).count();
    let mut text = sign.to_owned();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && at < whole && (whole - at).is_multiple_of(3) {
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
    fn numbers_are_set_as_print_has_them() {
        assert_eq!(time(0.012_345), "12.3\u{a0}ms");
        assert_eq!(time(12e-6), "12.0\u{a0}µs");
        assert_eq!(time_ns(None), "–");
        assert_eq!(number(1_234_567.8), "1\u{202f}234\u{202f}568");
        assert_eq!(number(-1234.0), "−1\u{202f}234");
        assert_eq!(percent(0.001), "0.1\u{a0}%");
        assert_eq!(in_unit(2.0, "cores"), "2\u{a0}cores");
        let interval = with_interval(10.5e9, Some(0.35e9), "bits-per-second");
        assert_eq!(interval, "10.5\u{a0}±0.4\u{a0}Gbit/s");
    }
}
