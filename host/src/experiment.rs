//! Experiments: runs every variant of a test repeatedly, and tabulates the reports.

pub mod journal;
pub mod schedule;
pub mod tabulation;
