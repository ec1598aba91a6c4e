//! User input: file format detection, load profiles and durations.

pub mod duration;
pub mod format_detection;
pub mod profile;
