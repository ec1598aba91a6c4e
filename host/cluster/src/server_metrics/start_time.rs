//! Identifies a process by `process_start_time_seconds`.

/// The start time is derived from the boot time, which moves by a whole second when the clock is adjusted.
pub fn is_same_start_time(first: f64, second: f64) -> bool {
    let difference = (first - second).abs();
    difference < 1e-3 || (difference - 1.0).abs() < 1e-3
}
