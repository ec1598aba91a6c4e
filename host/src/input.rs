//! User input: file format detection, load profiles and durations.

pub mod duration;
pub mod profile;
pub mod recognise;
