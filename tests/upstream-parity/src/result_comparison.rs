//! Reads and compares the result documents that the tools write.

use std::{collections::BTreeMap, fs, path::Path};

use serde_json::Value;

/// Reads the values of all JSON documents in a directory, keyed by document and field. Replaces the server URL, which
/// may appear in fields and has a different port in each run.
pub(crate) fn read(directory: &Path, server: &str) -> anyhow::Result<BTreeMap<String, Vec<Value>>> {
    let mut values = BTreeMap::new();
    for entry in directory.read_dir()? {
        let path = entry?.path();
        let text = fs::read_to_string(&path).unwrap_or_default();
        let text = text.replace(server, "SERVER");
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        if let Ok(document) = serde_json::from_str(&text) {
            // ClusterLoader2 appends a timestamp to its file names.
            let name = name.split("_20").next().unwrap_or_default();
            collect_values(&document, name.to_owned(), &mut values);
        }
    }
    Ok(values)
}

fn collect_values(value: &Value, field: String, values: &mut BTreeMap<String, Vec<Value>>) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                collect_values(value, format!("{field} {key}"), values);
            }
        }
        Value::Array(items) => {
            for item in items {
                collect_values(item, field.clone(), values);
            }
        }
        value => values.entry(field).or_default().push(value.clone()),
    }
}

/// Reports fields that only the original writes, different numbers of values, and medians that are far apart. Extra
/// fields from kperf-host are not differences.
pub(crate) fn differences(
    original: &BTreeMap<String, Vec<Value>>,
    ours: &BTreeMap<String, Vec<Value>>,
) -> Vec<String> {
    let mut lines = Vec::new();
    for (field, values) in original {
        let Some(our_values) = ours.get(field) else {
            lines.push(format!("results: {field} is only written by the original"));
            continue;
        };
        if values.len() != our_values.len() {
            let counts = (values.len(), our_values.len());
            lines.push(format!(
                "results: {field} has {} | {} values",
                counts.0, counts.1
            ));
        } else if let (Some(original_median), Some(our_median)) =
            (median(values), median(our_values))
        {
            // The original reports milliseconds, but its resolution is one second.
            let (low, high) = (
                original_median.min(our_median),
                original_median.max(our_median),
            );
            if high - low > 1000.0 && high > 3.0 * low {
                lines.push(format!(
                    "results: {field} is {original_median} | {our_median}"
                ));
            }
        }
    }
    lines
}

/// The median; `None` if the values are not numbers.
fn median(values: &[Value]) -> Option<f64> {
    let numbers: Option<Vec<f64>> = values.iter().map(Value::as_f64).collect();
    let mut numbers = numbers?;
    numbers.sort_by(f64::total_cmp);
    numbers.get(numbers.len() / 2).copied()
}
