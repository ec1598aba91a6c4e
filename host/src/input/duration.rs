//! Parses durations in flags and files.

use std::time::Duration;

use kperf_formats::go_duration::{self, Term};

/// Parses a plain number as seconds, as kperf does, or else a duration with units.
pub fn parse_seconds_or_duration(text: &str) -> Result<Duration, String> {
    if let Ok(seconds) = text.parse::<f64>() {
        return checked_duration(text, seconds);
    }
    parse_duration(text)
}

/// Parses a duration such as `100us`, `1.5s`, `2m`, `1h` or `1m30s`. Only `0` needs no unit.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let mut total_seconds = 0.0_f64;
    for (index, term) in go_duration::terms(text).enumerate() {
        let Term { number, unit } = term;
        if unit.is_empty() {
            return Err(format!(
                "`{text}` has no unit; expected a duration such as 100us, 5ms, 90s or 5m"
            ));
        }
        // `1m.5s` is more likely a typo than 60.5 seconds.
        if number.parse::<f64>().is_err() || (index > 0 && number.starts_with('.')) {
            return Err(format!("`{number}` in `{text}` is not a number"));
        }
        total_seconds += term.seconds().ok_or_else(|| {
            format!("unknown unit `{unit}` in `{text}`; use ns, us, ms, s, m or h")
        })?;
    }
    if text.is_empty() {
        return Err(
            "the duration is empty; expected a value such as 100us, 5ms, 90s or 5m".to_owned(),
        );
    }
    checked_duration(text, total_seconds)
}

/// Upper limit of a duration, so that adding it to an instant cannot overflow.
const MAX_YEARS: u64 = 100;

fn checked_duration(text: &str, seconds: f64) -> Result<Duration, String> {
    let max = Duration::from_secs(MAX_YEARS * 365 * 24 * 3600);
    // Also covers values that are too large for a `Duration`.
    if seconds > max.as_secs_f64() {
        return Err(format!("`{text}` exceeds the limit of {MAX_YEARS} years"));
    }
    Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
