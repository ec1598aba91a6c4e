//! Generates the ID and the seed of a run.

use std::time::{SystemTime, UNIX_EPOCH};

/// Derives a seed from the clock, so that it differs between runs. The seed is printed so that a run can be reproduced.
#[must_use]
pub fn random_seed() -> u64 {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    (now.as_nanos() as u64 ^ u64::from(std::process::id()).rotate_left(32)) & ((1 << 53) - 1)
}

/// Generates the ID of a run that is being prepared.
#[must_use]
pub fn generate() -> String {
    new(SystemTime::now(), random_seed())
}

/// Generates a unique run ID that sorts by time and is a valid label value.
#[must_use]
pub fn new(start: SystemTime, seed: u64) -> String {
    let seconds = start
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs();
    let noise = random_seed() ^ seed.rotate_left(17);
    format!("r{seconds:x}-{:06x}", noise & 0xff_ffff)
}
