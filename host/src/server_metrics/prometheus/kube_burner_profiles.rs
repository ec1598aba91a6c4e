//! Converts kube-burner's alert profiles and metrics profiles to queries.
//!
//! An alert fires if its expression has a value anywhere in the window, so its threshold is 0 values. A metrics profile
//! has no thresholds: the report contains the mean of each metric over the window, or for an `instant` metric the value
//! at the end.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::queries_file::{Aggregate, OnEmpty, Queries, Query};

/// The step of kube-burner's range queries.
const STEP: Duration = Duration::from_secs(30);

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

pub(super) fn is_profile(value: &Value) -> bool {
    let first = value.as_array().and_then(|entries| entries.first());
    first.is_some_and(|entry| entry.get("expr").or_else(|| entry.get("query")).is_some())
}

pub(super) fn to_queries(profile: Value) -> Result<Queries, String> {
    let entries: Vec<Value> = serde_json::from_value(profile).map_err(|error| error.to_string())?;
    let mut queries = Vec::new();
    for (index, entry) in entries.into_iter().enumerate() {
        let with_entry = |reason: String| format!("kube-burner profile, entry {index}: {reason}");
        let entry: ProfileEntry =
            serde_json::from_value(entry).map_err(|error| with_entry(error.to_string()))?;
        queries.push(match (&entry.expr, &entry.query) {
            (Some(expr), _) => alert_query(index, expr, &entry).map_err(with_entry)?,
            (None, Some(query)) => metric_query(query, &entry),
            (None, None) => return Err(with_entry("expected `expr` or `query`".to_owned())),
        });
    }
    Ok(Queries {
        scrape_interval: STEP,
        settle: STEP,
        queries,
        warnings: Vec::new(),
    })
}

/// Replaces kube-burner's placeholder for the window length with `$window`.
fn convert_placeholders(text: &str) -> String {
    text.replace("{{.elapsed}}", "$window")
        .replace("{{ .elapsed }}", "$window")
}

fn alert_query(index: usize, expr: &str, entry: &ProfileEntry) -> Result<Query, String> {
    let description = without_placeholders(&entry.description);
    let name = match description.as_str() {
        "" => format!("alert {index}"),
        description => description.to_owned(),
    };
    let mut query = Query {
        aggregate: Some(Aggregate::Max),
        empty: OnEmpty::Zero,
        ..Query::new(&name, format!("count({})", convert_placeholders(expr)), "")
    };
    let threshold = query.parse_threshold("<= 0")?;
    match entry.severity.as_str() {
        "error" | "critical" => query.thresholds.push(threshold),
        // As in kube-burner, an alert without a severity is only informational.
        _ => query.warn_only.push(threshold),
    }
    Ok(query)
}

fn metric_query(query: &str, entry: &ProfileEntry) -> Query {
    Query {
        aggregate: (!entry.instant).then_some(Aggregate::Avg),
        empty: OnEmpty::Pass,
        ..Query::new(&entry.metric_name, convert_placeholders(query), "")
    }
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
