//! Builds ClusterLoader2's file names: `<SummaryName>_<test>_<RFC 3339 time>.json`.
//!
//! Input: names from plugins and users. Output: unique names that are a single path component of at most 255 bytes. The
//! timestamp is the end of the run, because ClusterLoader2 creates its summaries after a test.

use std::collections::BTreeSet;

use kperf_formats::rfc3339;
use kperf_sdk::report;

use crate::summaries::Summary;

/// Maximum file name length on common file systems.
const MAX_NAME_BYTES: usize = 255;

/// Formats the end time of the run to the second, clamped to the end of the year 9999 (the limit of RFC 3339).
pub(crate) fn end_timestamp(report: &report::Report) -> String {
    let unix_s = report
        .start_unix_us
        .saturating_add(report.length_ns / 1_000)
        / 1_000_000;
    rfc3339::format_seconds(unix_s.into())
}

/// Returns a unique file name for each summary, in the same order.
pub(crate) fn for_summaries(summaries: &[Summary], timestamp: &str) -> Vec<String> {
    let mut used_names = BTreeSet::new();
    summaries
        .iter()
        .map(|summary| {
            let stem = sanitise(&format!("{}_{}", summary.name, summary.test));
            let mut suffix = format!("_{timestamp}.json");
            let mut number = 1_u32;
            while !used_names.insert(join_truncated(&stem, &suffix)) {
                number = number.saturating_add(1);
                suffix = format!("_{timestamp}_{number}.json");
            }
            join_truncated(&stem, &suffix)
        })
        .collect()
}

/// Replaces path separators and control characters with `_`, as well as a first character that would hide the file or
/// make it look like a flag.
fn sanitise(name: &str) -> String {
    name.char_indices()
        .map(|indexed_char| match indexed_char {
            (_, '/' | '\\') | (0, '.' | '-') => '_',
            (_, c) if c.is_control() => '_',
            (_, c) => c,
        })
        .collect()
}

/// Joins the stem and the suffix, truncating the stem if the name is too long.
fn join_truncated(stem: &str, suffix: &str) -> String {
    let max_stem_bytes = MAX_NAME_BYTES.saturating_sub(suffix.len());
    let end = stem.floor_char_boundary(max_stem_bytes);
    format!("{}{suffix}", stem.get(..end).unwrap_or_default())
}

#[cfg(test)]
mod tests;
