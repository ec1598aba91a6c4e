//! Lengths of time, as flags and files write them.

use std::time::Duration;

/// A plain number is seconds, as kperf has it; else a number with a unit.
pub fn seconds_or_duration(text: &str) -> Result<Duration, String> {
    if let Ok(seconds) = text.parse::<f64>() {
        return bounded(text, seconds);
    }
    duration(text)
}

/// A number with a unit: `100us`, `1.5s`, `2m`, `1h`; parts add up (`1m30s`). A lone 0 needs none.
pub fn duration(text: &str) -> Result<Duration, String> {
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let mut rest = text;
    let mut sum = 0.0_f64;
    while !rest.is_empty() {
        let digits = rest
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .ok_or_else(|| {
                format!("`{text}` has no unit; write for example 100us, 5ms, 90s, 5m")
            })?;
        let (number, after) = rest.split_at(digits);
        let unit_end = after
            .find(|c: char| c.is_ascii_digit())
            .unwrap_or(after.len());
        let (unit, next) = after.split_at(unit_end);
        let value: f64 = number
            .parse()
            .map_err(|_| format!("`{number}` in `{text}` is not a number"))?;
        let seconds = match unit {
            "ns" => 1e-9,
            "us" | "µs" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            _ => {
                return Err(format!(
                    "`{unit}` in `{text}` is not a unit; use ns, us, ms, s, m or h"
                ));
            }
        };
        sum += value * seconds;
        rest = next;
    }
    if text.is_empty() {
        return Err("empty; write for example 100us, 5ms, 90s, 5m".to_owned());
    }
    bounded(text, sum)
}

/// Longest time that can be asked for: clocks can add it up without an end in sight.
const LONGEST_YEARS: u64 = 100;

fn bounded(text: &str, seconds: f64) -> Result<Duration, String> {
    let longest = Duration::from_secs(LONGEST_YEARS * 365 * 24 * 3600);
    // What is too large for a duration is too large as well.
    if seconds > longest.as_secs_f64() {
        return Err(format!(
            "`{text}` is longer than {LONGEST_YEARS} years, the longest time there is here"
        ));
    }
    Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
