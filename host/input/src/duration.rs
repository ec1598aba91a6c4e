//! Parses durations in flags and files.

use std::time::Duration;

use kperf_formats::go_duration;

/// Upper limit of a duration, so that adding it to an instant cannot overflow.
const MAX_YEARS: u64 = 100;
const MAX_DURATION: Duration = Duration::from_secs(MAX_YEARS * 365 * 24 * 3600);

/// Parses a plain number as seconds, as kperf does, or else a duration with units.
pub fn parse_seconds_or_duration(text: &str) -> Result<Duration, String> {
    match text.parse() {
        Ok(seconds) => check_range(text, Duration::try_from_secs_f64(seconds).ok()),
        Err(_) => parse_duration(text),
    }
}

/// Parses a duration in Go's syntax, such as `100us`, `1.5s` or `1m30s`. Only `0` needs no unit.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let ns = go_duration::parse(text)
        .map_err(|error| format!("{error}; expected a duration such as 5ms, 90s or 1h30m"))?;
    check_range(text, u64::try_from(ns).ok().map(Duration::from_nanos))
}

fn check_range(text: &str, duration: Option<Duration>) -> Result<Duration, String> {
    duration
        .filter(|duration| *duration <= MAX_DURATION)
        .ok_or_else(|| format!("`{text}` must be between 0 and {MAX_YEARS} years"))
}

#[cfg(test)]
mod tests;
