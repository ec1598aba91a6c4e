//! Builds kperf's `errorStats` in either of its two formats.
//!
//! Input: error counts by class (`http/429`, `connection/…`, `http2-protocol/…`, `unknown/…`). Output: the current flat
//! map, or the classic object that kperf wrote until December 2024.
//!
//! The classic object cannot be reproduced exactly: it distinguished HTTP/2 connection errors from stream errors, and
//! our error classes do not. GOAWAY and a lost connection count as connection errors, and a bare error code counts as a
//! stream error.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use kperf_sdk::report;

/// Format of `errorStats`.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ErrorStatsFormat {
    /// A map from error class to count.
    #[default]
    Map,
    /// The object that older kperf versions wrote.
    Classic,
}

/// `errorStats` in either format.
#[derive(Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub(crate) enum ErrorStats {
    Map(BTreeMap<String, u64>),
    Classic(ClassicErrorStats),
}

/// The object that older kperf versions wrote. Its four top-level keys are always present.
#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClassicErrorStats {
    unknown_errors: Vec<String>,
    net_errors: BTreeMap<String, u64>,
    response_codes: BTreeMap<String, u64>,
    http2_errors: Http2Errors,
}

#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Http2Errors {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    connection_errors: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    stream_errors: BTreeMap<String, u64>,
}

/// Maximum length of `unknownErrors`. The classic format lists every occurrence, and more entries would add no
/// information.
const MAX_UNKNOWN_ERRORS: u64 = 1_000;

impl ErrorStats {
    pub(crate) fn is_omitted(&self) -> bool {
        matches!(self, Self::Map(map) if map.is_empty())
    }
}

pub(crate) fn error_stats(classes: &report::Counts, style: ErrorStatsFormat) -> ErrorStats {
    match style {
        ErrorStatsFormat::Map => {
            let mut map = BTreeMap::new();
            for (class, count) in classes.iter().filter(|(_, count)| **count > 0) {
                match class.split_once('/') {
                    Some((name, _)) if !is_kperf_class(name) => {
                        add_count(&mut map, &format!("unknown/{class}"), *count)
                    }
                    _ => add_count(&mut map, class, *count),
                }
            }
            ErrorStats::Map(map)
        }
        ErrorStatsFormat::Classic => ErrorStats::Classic(classic_stats(classes)),
    }
}

/// Returns true for the four error types of kperf's format. Any other class, such as `content-type`, becomes the
/// message prefix of an `unknown` error.
pub(crate) fn is_kperf_class(class: &str) -> bool {
    matches!(class, "http" | "http2-protocol" | "connection" | "unknown")
}

fn classic_stats(classes: &report::Counts) -> ClassicErrorStats {
    let mut stats = ClassicErrorStats::default();
    for (class, &count) in classes.iter().filter(|(_, count)| **count > 0) {
        match class.split_once('/') {
            Some(("http", code)) => add_count(&mut stats.response_codes, code, count),
            Some(("connection", message)) => add_count(&mut stats.net_errors, message, count),
            Some(("http2-protocol", message)) if is_connection_error(message) => {
                add_count(&mut stats.http2_errors.connection_errors, message, count);
            }
            Some(("http2-protocol", message)) => {
                add_count(&mut stats.http2_errors.stream_errors, message, count)
            }
            Some(("unknown", message)) => push_repeated(&mut stats.unknown_errors, message, count),
            _ => push_repeated(&mut stats.unknown_errors, class, count),
        }
    }
    stats
}

fn is_connection_error(message: &str) -> bool {
    message.contains("GOAWAY") || message.contains("connection lost")
}

fn add_count(map: &mut BTreeMap<String, u64>, key: &str, value: u64) {
    let total = map.entry(key.to_owned()).or_default();
    *total = total.saturating_add(value);
}

fn push_repeated(errors: &mut Vec<String>, message: &str, count: u64) {
    let capacity = MAX_UNKNOWN_ERRORS.saturating_sub(errors.len() as u64);
    errors.extend((0..count.min(capacity)).map(|_| message.to_owned()));
}

#[cfg(test)]
mod tests;
