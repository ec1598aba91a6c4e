//! Builds ClusterLoader2's file names: `<SummaryName>_<test>_<RFC 3339 time>.json`.
//!
//! Input: names from plugins and users. Output: unique names that are a single path component of at most 255 bytes. The
//! timestamp is the end of the run, because ClusterLoader2 creates its summaries after a test.

use std::collections::BTreeSet;

use kperf_formats::rfc3339;
use kperf_sdk::report;

use crate::summaries::Named;

/// Maximum file name length on common file systems.
const MAX_NAME_BYTES: usize = 255;

/// Formats the end time of the run to the second, clamped to the end of the year 9999 (the limit of RFC 3339).
pub(crate) fn end_of_run(whole: &report::Report) -> String {
    let unix_s = whole.start_unix_us.saturating_add(whole.length_ns / 1_000) / 1_000_000;
    rfc3339::to_the_second(unix_s.into())
}

/// Returns a unique file name for each summary, in the same order.
pub(crate) fn of(all: &[Named], at: &str) -> Vec<String> {
    let mut taken = BTreeSet::new();
    all.iter()
        .map(|one| {
            let stem = one_step(&format!("{}_{}", one.name, one.test));
            let mut ending = format!("_{at}.json");
            let mut number = 1_u32;
            while !taken.insert(joined(&stem, &ending)) {
                number = number.saturating_add(1);
                ending = format!("_{at}_{number}.json");
            }
            joined(&stem, &ending)
        })
        .collect()
}

/// Replaces path separators and control characters with `_`, as well as a first character that would hide the file or
/// make it look like a flag.
fn one_step(name: &str) -> String {
    name.char_indices()
        .map(|at| match at {
            (_, '/' | '\\') | (0, '.' | '-') => '_',
            (_, c) if c.is_control() => '_',
            (_, c) => c,
        })
        .collect()
}

/// Joins the stem and the suffix, truncating the stem if the name is too long.
fn joined(stem: &str, ending: &str) -> String {
    let room = MAX_NAME_BYTES.saturating_sub(ending.len());
    let end = stem.floor_char_boundary(room);
    format!("{}{ending}", stem.get(..end).unwrap_or_default())
}

#[cfg(test)]
mod tests;
