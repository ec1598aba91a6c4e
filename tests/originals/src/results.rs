//! Reads and compares the result documents that the tools write.

use std::{collections::BTreeMap, fs, path::Path};

use serde_json::Value;

/// Reads the values of all JSON documents in a directory, keyed by document and field. Replaces the server URL, which
/// may appear in fields and has a different port in each run.
pub(crate) fn read(folder: &Path, server: &str) -> anyhow::Result<BTreeMap<String, Vec<Value>>> {
    let mut values = BTreeMap::new();
    for entry in folder.read_dir()? {
        let path = entry?.path();
        let text = fs::read_to_string(&path).unwrap_or_default();
        let text = text.replace(server, "SERVER");
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        if let Ok(document) = serde_json::from_str(&text) {
            // ClusterLoader2 appends a timestamp to its file names.
            let name = name.split("_20").next().unwrap_or_default();
            add(&document, name.to_owned(), &mut values);
        }
    }
    Ok(values)
}

fn add(value: &Value, field: String, values: &mut BTreeMap<String, Vec<Value>>) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                add(value, format!("{field} {key}"), values);
            }
        }
        Value::Array(items) => {
            for item in items {
                add(item, field.clone(), values);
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
        let Some(others) = ours.get(field) else {
            lines.push(format!("results: {field} is only written by the original"));
            continue;
        };
        if values.len() != others.len() {
            let counts = (values.len(), others.len());
            lines.push(format!(
                "results: {field} has {} | {} values",
                counts.0, counts.1
            ));
        } else if let (Some(one), Some(other)) = (middle(values), middle(others)) {
            // The original reports milliseconds, but its resolution is one second.
            let (low, high) = (one.min(other), one.max(other));
            if high - low > 1000.0 && high > 3.0 * low {
                lines.push(format!("results: {field} is {one} | {other}"));
            }
        }
    }
    lines
}

/// The median; `None` if the values are not numbers.
fn middle(values: &[Value]) -> Option<f64> {
    let numbers: Option<Vec<f64>> = values.iter().map(Value::as_f64).collect();
    let mut numbers = numbers?;
    numbers.sort_by(f64::total_cmp);
    numbers.get(numbers.len() / 2).copied()
}
