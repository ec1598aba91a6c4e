//! User input: file format detection, load profiles and durations.

pub mod duration;
pub mod file_kind;
pub mod profile;
