//! Parses and formats RFC 3339 timestamps. Output matches Go and Kubernetes: UTC, without trailing zeros in the
//! fraction.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The last second of the year 9999, which is the latest time that the format can represent.
const MAX_UNIX_SECONDS: u64 = 253_402_300_799;

/// Parses a timestamp with any UTC offset into nanoseconds since the Unix epoch. Returns `None` if it is invalid or
/// before 1970.
// `replay` parses timestamps in bulk. Inlining compiles this function at the `opt-level` of that plugin.
#[inline]
pub fn parse_unix_ns(text: &str) -> Option<u64> {
    let (timestamp, offset_seconds) = match text
        .len()
        .checked_sub(6)
        .and_then(|index| text.split_at_checked(index))
    {
        Some((local_time, zone)) if zone.starts_with(['+', '-']) => {
            let (hours, minutes) = zone.get(1..)?.split_once(':')?;
            let seconds = hours.parse::<i64>().ok()? * 3600 + minutes.parse::<i64>().ok()? * 60;
            (
                format!("{local_time}Z"),
                if zone.starts_with('-') {
                    -seconds
                } else {
                    seconds
                },
            )
        }
        _ => (text.to_owned(), 0),
    };
    let time = humantime::parse_rfc3339(&timestamp).ok()?;
    let ns = time.duration_since(UNIX_EPOCH).ok()?.as_nanos();
    let ns = i128::try_from(ns).ok()? - i128::from(offset_seconds) * 1_000_000_000;
    u64::try_from(ns).ok()
}

/// Formats a timestamp like Go's `time.RFC3339Nano`. Times after the year 9999 are clamped to its last second.
pub fn format_nanos(unix_ns: u128) -> String {
    let (text, fraction) = (
        format_seconds(unix_ns / 1_000_000_000),
        unix_ns % 1_000_000_000,
    );
    if fraction == 0 {
        return text;
    }
    let fraction = format!("{fraction:09}");
    let seconds = text.trim_end_matches('Z');
    format!("{seconds}.{}Z", fraction.trim_end_matches('0'))
}

/// Formats a timestamp with a precision of one second.
pub fn format_seconds(unix_s: u128) -> String {
    let unix_s = u64::try_from(unix_s)
        .unwrap_or(u64::MAX)
        .min(MAX_UNIX_SECONDS);
    let time: SystemTime = UNIX_EPOCH + Duration::from_secs(unix_s);
    humantime::format_rfc3339_seconds(time).to_string()
}

#[cfg(test)]
mod tests;
