//! Converts kube-burner's alert profiles and metrics profiles to queries.
//!
//! An alert fires if its expression has a value anywhere in the window, so its threshold is 0 values. A metrics profile
//! has no thresholds: the report contains the mean of each metric over the window, or for an `instant` metric the value
//! at the end.

use kperf_sdk::exporter::prelude::*;

/// The step of kube-burner's range queries.
const STEP: &str = "30s";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProfileEntry {
    #[serde(default)]
    expr: Option<String>,
    #[serde(default)]
    description: String,
    #[serde(default)]
    severity: String,
    #[serde(default)]
    query: Option<String>,
    #[serde(default)]
    metric_name: String,
    #[serde(default)]
    instant: bool,
}

pub(crate) fn from_profile(profile: &Value) -> Result<Value, String> {
    let mut queries = Vec::new();
    for (index, entry) in profile.as_array().into_iter().flatten().enumerate() {
        let with_entry = |reason: String| format!("kube-burner profile, entry {index}: {reason}");
        let entry: ProfileEntry =
            serde_json::from_value(entry.clone()).map_err(|error| with_entry(error.to_string()))?;
        queries.push(match (&entry.expr, &entry.query) {
            (Some(expr), _) => alert_query(index, expr, &entry),
            (None, Some(query)) => metric_query(query, &entry),
            (None, None) => return Err(with_entry("expected `expr` or `query`".to_owned())),
        });
    }
    Ok(json!({"scrapeInterval": STEP, "queries": queries}))
}

/// Replaces kube-burner's placeholder for the window length with `$window`.
fn convert_placeholders(text: &str) -> String {
    text.replace("{{.elapsed}}", "$window")
        .replace("{{ .elapsed }}", "$window")
}

fn alert_query(index: usize, expr: &str, entry: &ProfileEntry) -> Value {
    let description = without_placeholders(&entry.description);
    let name = match description.as_str() {
        "" => format!("alert {index}"),
        description => description.to_owned(),
    };
    // As in kube-burner, an alert without a severity is only informational.
    let is_error = matches!(entry.severity.as_str(), "error" | "critical");
    json!({
        "name": name,
        "expr": format!("count({})", convert_placeholders(expr)),
        "aggregate": "max",
        "empty": "zero",
        "thresholds": ["<= 0"],
        "severity": if is_error { "error" } else { "warning" },
    })
}

fn metric_query(query: &str, entry: &ProfileEntry) -> Value {
    json!({
        "name": entry.metric_name,
        "expr": convert_placeholders(query),
        "aggregate": (!entry.instant).then_some("avg"),
        "empty": "pass",
    })
}

/// Removes the placeholders from a description, because their values are only known when the alert fires.
fn without_placeholders(description: &str) -> String {
    let mut text = String::new();
    let mut rest = description;
    while let Some((before, after)) = rest.split_once("{{") {
        text.push_str(before);
        rest = after.split_once("}}").map_or("", |(_, after)| after);
    }
    text.push_str(rest);
    let text = text.replace('"', "'");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests;
