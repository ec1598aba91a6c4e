//! Lists of HTTP statuses, for `expect` and `retry.on`.

use std::ops::RangeInclusive;

use kperf_formats::status_pattern::StatusPattern;
use kperf_sdk::generator::prelude::*;

use crate::config::invalid;

/// Returns the items of a list, each with its key. A single value is a list of one item.
pub(crate) fn items<'a>(key: &str, value: &'a Value) -> Result<Vec<(String, &'a Value)>, Failure> {
    match value {
        Value::Array(items) if items.is_empty() => Err(invalid(key, "must not be empty")),
        Value::Array(items) => {
            let items = items.iter().enumerate();
            Ok(items
                .map(|(index, item)| (format!("{key}[{index}]"), item))
                .collect())
        }
        item => Ok(vec![(key.to_owned(), item)]),
    }
}

/// Parses a status such as `409`, or a class such as `4xx`.
pub(crate) fn parse(item: &Value) -> Option<RangeInclusive<u16>> {
    let pattern = kperf_variables::to_text(item.clone()).parse();
    pattern.map(StatusPattern::statuses).ok()
}

pub(crate) fn parse_expect(expect: &Value) -> Result<Vec<u16>, Failure> {
    let mut statuses = Vec::new();
    for (key, item) in items("expect", expect)? {
        let message = "expected a status from 200 to 599, or a class such as `2xx`";
        statuses.extend(parse(item).ok_or_else(|| invalid(&key, message))?);
    }
    statuses.sort_unstable();
    statuses.dedup();
    Ok(statuses)
}
