//! Validates the `x-metrics` of a plugin. Unlike the reader of stored reports, it rejects everything that has no effect.

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{Aggregation, Direction, MetricDescriptor, host_metrics, normalise};
use crate::{compare::Measure, table::ColumnSpec};

const MAX_BYTES: usize = 32 << 10;
const KEYS: &str = "unit, better, merge, summary, per_object, column, load_columns, ungated, role, lowest_failing, row, measure, \
    out_of, min_change, min_factor, floor, part_of, failures, sum_over, median, expected_with, overstated_by, recovery_window";

/// `is_result` tests whether the plugin may report a name. The error quotes the plugin, so it is not safe to print.
pub fn validate(keyword: &Value, is_result: impl Fn(&str) -> bool) -> Result<(), String> {
    let entries = keyword
        .as_object()
        .filter(|_| keyword.to_string().len() <= MAX_BYTES)
        .ok_or_else(|| {
            format!(
                "expected an object of at most {MAX_BYTES} bytes that maps names to descriptors"
            )
        })?;
    for (name, entry) in entries {
        let result = if host_metrics::descriptor(&normalise(name)).is_some() {
            Err("the host reports a metric of this name; choose another name".to_owned())
        } else if !name.contains('*') && !is_result(name) {
            Err("`x-results` does not list this name; add it there, or correct it".to_owned())
        } else {
            validate_entry(entry)
        };
        result.map_err(|problem| format!("metric `{name}`: {problem}"))?;
    }
    Ok(())
}

fn validate_entry(entry: &Value) -> Result<(), String> {
    let keys = entry
        .as_object()
        .ok_or(r#"expected an object, such as {"better": "lower"}"#)?;
    for (key, value) in keys {
        if !KEYS.split(", ").any(|known| known == key) {
            return Err(format!("unknown key `{key}`; the keys are {KEYS}"));
        }
        if value.as_f64().is_some_and(|number| number <= 0.0) {
            return Err(format!("`{key}` must be positive"));
        }
        // The errors of serde do not name the key.
        MetricDescriptor::deserialize(json!({key: value}))
            .map_err(|error| format!("`{key}`: {error}"))?;
    }
    let descriptor = MetricDescriptor::deserialize(entry).map_err(|error| error.to_string())?;
    for column in descriptor.columns_for_load("NAME") {
        ColumnSpec::parse(&column).map_err(|error| format!("`load_columns`: {error}"))?;
    }
    let direction = descriptor
        .measure()
        .map(|measure| match measure.sign() < 0.0 {
            true => Direction::Higher,
            false => Direction::Lower,
        });
    let needs_direction = [
        "lowest_failing",
        "row",
        "measure",
        "min_change",
        "min_factor",
        "floor",
    ]
    .into_iter()
    .find(|key| keys.contains_key(*key));
    if descriptor.merge == Aggregation::Derived {
        Err(
            "`merge`: only the host can derive a metric; use `sum`, `max`, `min` or `per-run`"
                .to_owned(),
        )
    } else if descriptor.out_of.is_some() {
        descriptor
            .row
            .map(drop)
            .ok_or_else(|| "`out_of` needs `row`".to_owned())
    } else if let Some(key) = needs_direction.filter(|_| descriptor.better.is_none()) {
        Err(format!("`{key}` needs `better`"))
    } else if direction != descriptor.better {
        Err("`measure` has the opposite direction of `better`; remove `measure`".to_owned())
    } else if matches!(
        descriptor.measure,
        Some(Measure::OverallLatency | Measure::ErrorRatio)
    ) {
        Err("`measure`: the host computes this measure; remove `measure`, or use `out_of` for an error ratio".to_owned())
    } else {
        Ok(())
    }
}
